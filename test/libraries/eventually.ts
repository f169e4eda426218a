import { setTimeout as sleep } from 'node:timers/promises';

/** Repeats a call until it succeeds, since any timeout can expire on a busy machine. Unlike `vi.waitFor`, this works in Bun. */
export async function eventually(call, attempts = 100) {
  try {
    return await call();
  } catch (error) {
    if (attempts === 1) throw error;
    await sleep(200);
    return eventually(call, attempts - 1);
  }
}

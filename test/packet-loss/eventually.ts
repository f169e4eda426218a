import { setTimeout as sleep } from 'node:timers/promises';

const TIMEOUT_MS = 90_000;

/** Repeats `attempt` until it stops throwing. Scenarios run outside Vitest, so they can't use `expect.poll`. */
export async function eventually<T>(attempt: () => T | Promise<T>): Promise<T> {
  const untilMs = performance.now() + TIMEOUT_MS;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > untilMs) throw error;
    }
    await sleep(500);
  }
}

import { expect } from 'vitest';
import { client } from '../server/setup.ts';

/** The error codes that the server may give for invalid input. PAWL_SERVER_FAULT is not allowed, because it means a defect. */
export const CODE = /^PAWL_(?!SERVER_FAULT)[A-Z_]+$/;

/**
 * Starts a normal client, which invalid input of others must not disturb.
 *
 * @returns a function that checks that the client still works
 */
export async function bystander(url: string): Promise<() => Promise<void>> {
  const pawl = await client(url);
  const lease = await pawl.acquire('bystander', { ttlMs: 60_000 });
  let last = lease.token;
  return async () => {
    lease.assertHeld();
    const { token } = await pawl.withLock('again', async (each) => each);
    expect(token).toBeGreaterThan(last);
    last = token;
  };
}

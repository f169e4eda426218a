import { expect } from 'vitest';
import { open } from '../../src/client/open.ts';
import type { Pawl } from '../../src/client/pawl.ts';
import type { Engine } from '../../src/engines/engine.ts';
import type { Lease } from '../../src/leases/lease.ts';

/** Checks that two clients with separate nodes see each other's locks, queues and tokens. Closes both engines at the end. */
export async function seeEachOther(one: Engine, other: Engine): Promise<void> {
  const [a, b] = [open(one), open(other)];
  const first = await a.acquire('x');
  expect(await b.tryAcquire('x')).toBeNull();
  const waiting = b.acquire('x', { waitMs: 10_000 });
  for await (const state of a.watch('x', { everyMs: 10 })) if (state.waiting === 1) break;
  await first.release();
  const second = await waiting;
  expect(second.token).toBeGreaterThan(first.token);
  expect((await a.inspect('x')).holders.map((holder) => holder.token)).toEqual([second.token]);
  for (const each of [a, b, one, other]) await each.close();
}

/**
 * Checks that a lease survives a restart of the store, and can then be released.
 *
 * @param pawl a client on the same store.
 */
export async function survivesRestart(pawl: Pawl, lease: Lease): Promise<void> {
  const patient = { timeout: 30_000 };
  const inspect = () => pawl.inspect(lease.name).catch(() => undefined);
  await expect.poll(inspect, patient).toMatchObject({ holders: [{ token: lease.token }] });
  const release = () =>
    lease.release().then(
      () => 'released',
      () => lease.state,
    );
  await expect.poll(release, patient).toBe('released');
  expect((await pawl.acquire(lease.name)).token).toBeGreaterThan(lease.token);
}

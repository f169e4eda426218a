import type { Pawl } from '../../src/client/pawl.ts';
import { until } from './setup.ts';

/** Lets three callers hold a semaphore of 5, and queues one with a limit of 2 in front of one with 5. */
export async function heldUpSemaphore(pawl: Pawl, name: string): Promise<void> {
  for (let i = 0; i < 3; i += 1) await pawl.semaphore(name, 5).acquire();
  for (const [i, [tenant, limit]] of Object.entries({ small: 2, large: 5 }).entries()) {
    pawl
      .semaphore(name, limit)
      .acquire({ owner: { tenant } })
      .catch(() => {});
    await until(async () => (await pawl.inspect(name)).waiting === i + 1);
  }
}

/** Holds a lock, and queues the tenant `acme` behind `ahead` callers of the tenant `bulk`. */
export async function longQueue(pawl: Pawl, name: string, ahead: number): Promise<void> {
  await pawl.acquire(name);
  const join = (tenant: string) => pawl.acquire(name, { owner: { tenant } }).catch(() => {});
  for (let i = 0; i < ahead; i += 1) join('bulk');
  await until(async () => (await pawl.inspect(name)).waiting === ahead);
  join('acme');
  await until(async () => (await pawl.inspect(name)).waiting === ahead + 1);
}

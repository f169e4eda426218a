import type { Resolved } from '../callbacks/resolved.ts';
import type { LeaseCallback } from '../leases/holds/with-lock.ts';
import type { Lease } from '../leases/lease.ts';
import type { AcquireSettings, LockSettings } from '../leases/options.ts';
import { nullIfHeld } from '../leases/requests/acquisition.ts';
import { checkName, checkPermits } from '../protocol/arguments.ts';

/** A lock that up to `permits` holders can have at the same time. */
export interface Semaphore {
  readonly name: string;
  readonly permits: number;
  /** Waits for a permit and returns its lease, which you must release. It works like `Pawl.acquire`. */
  acquire(settings?: AcquireSettings): Promise<Lease>;
  /** Takes a permit without waiting, or returns `null` if none is available. */
  tryAcquire(settings?: Omit<AcquireSettings, 'waitMs'>): Promise<Lease | null>;
  /** Waits for a permit, runs your callback, and releases the permit. It works like `Pawl.withLock`. */
  withPermit<T>(callback: LeaseCallback<T>): Promise<Resolved<T>>;
  withPermit<T>(settings: LockSettings, callback: LeaseCallback<T>): Promise<Resolved<T>>;
}

/**
 * Makes a semaphore.
 *
 * @throws InvalidArgumentError if the name or the number of permits is not valid
 */
export function semaphoreOf(
  name: string,
  permits: number,
  client: Pick<Semaphore, 'withPermit'> & { acquire(settings: AcquireSettings): Promise<Lease> },
): Semaphore {
  checkName(name);
  checkPermits(permits);
  return {
    name,
    permits,
    acquire: (settings = {}) => client.acquire(settings),
    tryAcquire: async (settings = {}) => nullIfHeld(client.acquire({ ...settings, waitMs: 0 })),
    withPermit: client.withPermit,
  };
}

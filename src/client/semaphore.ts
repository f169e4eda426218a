import type { Resolved } from '../callbacks/resolved.ts';
import type { LeaseCallback, TryResult } from '../leases/holds/with-lock.ts';
import type { Lease } from '../leases/lease.ts';
import type { AcquireSettings, LockSettings } from '../leases/options.ts';
import { nullIfHeld } from '../leases/requests/acquisition.ts';
import { checkName, checkPermits } from '../protocol/arguments.ts';

/** A lock that several holders can have at the same time. Its calls get a permit when fewer than `permits` are held. */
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
  /**
   * Like `withPermit`, but skips your callback if no permit is available. It works like `Pawl.tryWithLock`, so it doesn't wait
   * unless you set `waitMs`.
   */
  tryWithPermit<T>(callback: LeaseCallback<T>): Promise<TryResult<Resolved<T>>>;
  tryWithPermit<T>(settings: LockSettings, callback: LeaseCallback<T>): Promise<TryResult<Resolved<T>>>;
}

/**
 * Makes a semaphore.
 *
 * @throws InvalidArgumentError if the name or the number of permits is not valid
 */
export function semaphoreOf(
  name: string,
  permits: number,
  client: Pick<Semaphore, 'withPermit' | 'tryWithPermit'> & {
    acquire(settings: AcquireSettings): Promise<Lease>;
  },
): Semaphore {
  checkName(name);
  checkPermits(permits);
  return {
    name,
    permits,
    acquire: (settings = {}) => client.acquire(settings),
    tryAcquire: async (settings = {}) => nullIfHeld(client.acquire({ ...settings, waitMs: 0 })),
    withPermit: client.withPermit,
    tryWithPermit: client.tryWithPermit,
  };
}

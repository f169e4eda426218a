import { hasRoom, type Occupancy, type Wanted } from '../core/holders.ts';
import type { Waiter } from '../core/records.ts';

/* Tells an operator what the front of a queue is waiting for, by the rules of `grantToWaiters`. */

/**
 * Explains why a queue doesn't move although its lock could take another holder.
 *
 * @param waiters the front of the queue
 * @returns `undefined` if the waiters are simply waiting for the holders
 */
export function holdUpText(lock: Occupancy, [first, ...others]: readonly Wanted[]): string | undefined {
  if (first === undefined) return undefined;
  if (hasRoom(lock, first))
    return 'The first waiter holds up the queue. This lock has room for it, so it is probably waiting for another lock that it needs too, unless its process has ended.';
  if (!others.some((each) => hasRoom(lock, each))) return undefined;
  return lock.permits === null
    ? 'The first waiter holds up the queue. It needs the lock exclusively, so no further reader can join the holders.'
    : `The first waiter holds up the queue. Its limit is ${first.permits}, so it waits until fewer permits than that are in use.`;
}

/** What the first waiter gets if one holder loses the lock. */
export interface Succession {
  readonly kind: 'granted' | 'noWaiter' | 'noRoom' | 'needsOthers' | 'barging' | 'tick';
  /** How many of the waiters behind it get the lock too. */
  readonly others: number;
}

/** @param waiters the front of the queue */
export function successionOf({ permits, holders }: Occupancy, waiters: readonly Waiter[]): Succession {
  const lock = { permits, holders: holders.slice(1) };
  let granted = 0;
  for (const waiter of waiters) {
    const obstacle = obstacleTo(waiter, lock);
    if (obstacle !== undefined && granted === 0) return { kind: obstacle, others: 0 };
    if (obstacle !== undefined) break;
    lock.holders.push(waiter);
    granted += 1;
  }
  return granted === 0 ? { kind: 'noWaiter', others: 0 } : { kind: 'granted', others: granted - 1 };
}

function obstacleTo(waiter: Waiter, lock: Occupancy): Succession['kind'] | undefined {
  if (!hasRoom(lock, waiter)) return 'noRoom';
  if (waiter.tick !== undefined) return 'tick';
  if (waiter.several && waiter.isRun !== true) return 'needsOthers';
  return waiter.barging ? 'barging' : undefined;
}

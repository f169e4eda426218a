/** Reads records in the first layout. They have no format number, so we recognize them by their fields. */

import { encodeName } from '../names.ts';
import { type Fields, isObject } from '../record-shapes.ts';

/** The first layout has no timestamps. */
const UNKNOWN_SINCE_MS = 0;

/** Converts a lock's holders to the current format. They keep their lock-delay, see `Holder.lockDelayMs`. */
export function upgradeLock(record: Fields): Fields {
  const { holders } = record;
  return Array.isArray(holders) ? { ...record, holders: holders.map(upgradeHolder) } : record;
}

function upgradeHolder(holder: unknown): unknown {
  if (!isObject(holder) || !('ghost' in holder)) return holder;
  const { ghost, lockDelayMs, ...rest } = holder;
  const delay = lockDelayMs === 0 ? {} : { lockDelayMs };
  return { ...rest, ...delay, delaySession: null, lost: ghost, sinceMs: UNKNOWN_SINCE_MS };
}

/** Converts a waiter to the current format. Like a holder, it keeps its lock-delay. */
export function upgradeWaiter(waiter: Fields): Fields {
  if (!isOld(waiter)) return waiter;
  const { lockDelayMs, ...rest } = waiter;
  const delay = lockDelayMs === 0 ? {} : { lockDelayMs };
  return { sinceMs: UNKNOWN_SINCE_MS, ...rest, ...delay, delaySession: null };
}

/** Converts a request to the current format. Its lock-delay can be dropped, because its holders and waiters store it too. */
export function upgradeRequest(request: Fields): Fields {
  if (!isOld(request)) return request;
  const { lockDelayMs: _, ...rest } = request;
  return { ...rest, delaySession: null };
}

function isOld(record: Fields): boolean {
  return 'lockDelayMs' in record && !('delaySession' in record);
}

/** The key under which the first layout keeps the last forced release of a lock. */
export function lastBreakKey(name: string): string {
  return `broken/${encodeName(name)}`;
}

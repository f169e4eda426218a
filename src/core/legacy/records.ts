/** Reads what the release 4c317ed stored. Its records have no format number, so their fields tell them apart. */

import { encodeName } from '../names.ts';
import { type Fields, isObject } from '../record-shapes.ts';

/** 4c317ed stored no times. */
const UNKNOWN_SINCE_MS = 0;

/** Gives the holders in a lock's record today's fields. A holder keeps its lock-delay, see `Holder.lockDelayMs`. */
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

/** Gives a waiter today's fields. It keeps its lock-delay, as a holder does. */
export function upgradeWaiter(waiter: Fields): Fields {
  if (!isOld(waiter)) return waiter;
  const { lockDelayMs, ...rest } = waiter;
  const delay = lockDelayMs === 0 ? {} : { lockDelayMs };
  return { sinceMs: UNKNOWN_SINCE_MS, ...rest, ...delay, delaySession: null };
}

/** Gives a request today's fields. Its holders and waiters have the lock-delay too. */
export function upgradeRequest(request: Fields): Fields {
  if (!isOld(request)) return request;
  const { lockDelayMs: _, ...rest } = request;
  return { ...rest, delaySession: null };
}

function isOld(record: Fields): boolean {
  return 'lockDelayMs' in record && !('delaySession' in record);
}

/** The key under which 4c317ed kept the last forced release of a lock. */
export function lastBreakKey(name: string): string {
  return `broken/${encodeName(name)}`;
}

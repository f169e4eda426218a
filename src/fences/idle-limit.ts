import { FenceUsageError } from '../errors/fence-errors.ts';
import type { Bearer } from './bearer.ts';

/*
 * If a holder stops in the middle of a transaction, its row stays locked, and the next holder waits. So the database ends the
 * transaction if its connection is idle for too long.
 */

export interface IdleOptions {
  /**
   * How long a fenced transaction may be idle before the database terminates it, in milliseconds. This is how long a
   * stalled holder can block the next one. `Infinity` removes the limit. Default: the time left on the lease, or 30
   * seconds if you pass a plain token.
   */
  readonly maxIdleMs?: number | undefined;
}

/** Even if the lease has almost ended, the transaction needs time for its round trips. */
const MIN_MS = 1000;
const MAX_MS = 2 ** 31 - 1;
const DEFAULT_MS = 30_000;

export function idleLimitMs(bearer: Bearer, { maxIdleMs }: IdleOptions): number {
  const wanted = maxIdleMs ?? (typeof bearer === 'object' ? bearer?.remainingMs : undefined);
  const isKnown = typeof wanted === 'number' && !Number.isNaN(wanted);
  return Math.min(Math.max(Math.ceil(isKnown ? wanted : DEFAULT_MS), MIN_MS), MAX_MS);
}

/** @throws FenceUsageError */
export function checkIdleOptions({ maxIdleMs }: IdleOptions): void {
  if (maxIdleMs === undefined || (typeof maxIdleMs === 'number' && maxIdleMs >= MIN_MS)) return;
  throw new FenceUsageError('maxIdleMs', `maxIdleMs must be a number of ms, at least ${MIN_MS}.`);
}

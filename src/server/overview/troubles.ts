import type { Loss } from '../../node/lost-grants.ts';
import type { SurveyedLock } from '../../node/survey.ts';
import type { Trouble } from './answers.ts';

/** How long a lock needs attention after a holder has lost it, in ms. A text in the dashboard also names this time. */
export const RECENT_MS = 15 * 60_000;
/** A lock needs attention if its first waiter has waited for `LONG_WAIT_MS`, or if `LONG_QUEUE` requests wait. */
const LONG_WAIT_MS = 60_000;
const LONG_QUEUE = 100;

const GRAVITY = { late: 3, lost: 2, queue: 1 };

/**
 * Lists the reasons why an operator should look at a lock.
 *
 * @param lost the grants of this lock that holders have lost.
 * @param wallMs the current time, in ms since the epoch.
 * @param agoMs how long ago the lock was read, in ms. Only leases that were late at that time count as late. The others may have
 *   been renewed since then.
 * @returns the worst reason first.
 */
export function troublesOf(
  { holders, waiting, waitingSinceMs }: Pick<SurveyedLock, 'holders' | 'waiting' | 'waitingSinceMs'>,
  lost: readonly Loss[],
  wallMs: number,
  agoMs = 0,
): Trouble[] {
  const troubles: Trouble[] = [];
  for (const { token, owner, ttlMs, leftMs, lockDelay } of holders) {
    if (leftMs === null || lockDelay || !isLate(leftMs, ttlMs)) continue;
    troubles.push({ kind: 'late', token, owner, leftMs: Math.max(0, leftMs - agoMs), ttlMs });
  }
  const recent = lost.filter(({ atMs }) => wallMs - atMs < RECENT_MS).toSorted((a, b) => b.atMs - a.atMs);
  for (const grant of recent) troubles.push({ kind: 'lost', ...grant });
  const isLong = waitingSinceMs !== null && wallMs - waitingSinceMs >= LONG_WAIT_MS;
  if (isLong || waiting >= LONG_QUEUE) troubles.push({ kind: 'queue', waiting, sinceMs: waitingSinceMs });
  return troubles;
}

/**
 * Whether a lease should have been renewed before. Clients renew a lease after a third of its TTL. After half of the TTL without
 * a renewal, they stop their work.
 */
export function isLate(leftMs: number, ttlMs: number): boolean {
  return leftMs < ttlMs / 2;
}

/**
 * How much a lock needs attention, as a number. Only the worst problem of the lock counts. If two locks were lost by a holder,
 * the newer loss is worse.
 */
export function gravityOf([gravest]: readonly Trouble[]): number {
  if (gravest === undefined) return 0;
  return GRAVITY[gravest.kind] + (gravest.kind === 'lost' ? gravest.atMs / 1e14 : 0);
}

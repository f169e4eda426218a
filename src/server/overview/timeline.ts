import type { Owner } from '../../core/records.ts';
import type { LockDetails } from '../../node/survey.ts';
import type { Token } from '../../tokens/token.ts';
import type { ServerEvent } from './recent-events.ts';
import type { LockEvent } from './responses.ts';

/** The maximum number of events in the history of a lock. */
export const MAX_EVENTS = 50;
const ENDS: readonly LockEvent['kind'][] = ['released', 'broken', 'expired'];

/**
 * Makes the history of a lock from the events in the store and from the events that this server remembers. If both know an event,
 * it appears once.
 *
 * @param serverEvents the events that this server remembers.
 * @param bootMs the time of the server's wall clock minus the time of its monotonic clock, in ms.
 */
export function eventsOf(
  { lock, lost, lossVersions }: Pick<LockDetails, 'lock' | 'lost' | 'lossVersions'>,
  serverEvents: readonly ServerEvent[],
  bootMs: number,
): LockEvent[] {
  const notForced = { by: null, reason: null };
  const events: LockEvent[] = [];
  for (const { token, owner, sinceMs, atMs, by, reason } of lost) {
    events.push({ kind: by === null ? 'expired' : 'broken', atMs, token, owner, by, reason });
    events.push({ kind: 'granted', atMs: sinceMs, token, owner, ...notForced });
  }
  for (const { token, owner, sinceMs, lockDelay } of lock.holders)
    if (!lockDelay) events.push({ kind: 'granted', atMs: sinceMs, token, owner, ...notForced });
  const owners = new Map<Token | undefined, Owner | undefined>();
  for (const { token, owner } of [...events, ...serverEvents])
    if (owner) owners.set(token ?? undefined, owner);
  for (const { kind, atMs, token } of serverEvents) {
    const owner = owners.get(token) ?? null;
    // `bootMs` can be up to 1 ms too low, so round the time up. Otherwise, a grant could seem older than the end of the previous
    // lease.
    events.push({ kind, atMs: Math.ceil(bootMs + atMs), token: token ?? null, owner, ...notForced });
  }
  const known = new Set<string>();
  const unique = events.filter(({ kind, token, owner }) => {
    if (kind === 'renewedLate') return true;
    // Shared holders have the same token, so also compare the owner.
    const event = `${kind} ${token} ${JSON.stringify(owner)}`;
    return !known.has(event) && known.add(event);
  });
  const ordered = newestFirst(
    lock.permits === null ? unique.map((event) => notAfterNextGrant(event, unique)) : unique,
  );
  const followsLoss = ({ kind, token }: LockEvent) =>
    kind === 'granted' && lossVersions.includes(token ?? 0n);
  return ordered.map((event) => (followsLoss(event) ? { ...event, followsLoss: true } : event));
}

/**
 * Corrects the time when a lease ended. The server notes this end only after the store has granted the lock again. So without the
 * correction, the end could seem later than the next grant.
 */
function notAfterNextGrant(event: LockEvent, events: readonly LockEvent[]): LockEvent {
  if (!ENDS.includes(event.kind)) return event;
  const later = events.filter(({ kind, token }) => kind === 'granted' && (token ?? 0n) > (event.token ?? 0n));
  return { ...event, atMs: Math.min(event.atMs, ...later.map(({ atMs }) => atMs)) };
}

/**
 * Sorts events, the newest first. If two events happened in the same ms, the one with the higher token is newer. The end of a
 * lease is newer than its grant.
 */
function newestFirst(events: readonly LockEvent[]): LockEvent[] {
  const rank = ({ token, kind }: LockEvent) => 2n * (token ?? 0n) + (kind === 'granted' ? 0n : 1n);
  const sorted = events.toSorted((a, b) => b.atMs - a.atMs || (rank(b) > rank(a) ? 1 : -1));
  return sorted.slice(0, MAX_EVENTS);
}

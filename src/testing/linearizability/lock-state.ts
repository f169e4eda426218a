import type { Mode } from '../../core/records.ts';
import type { Token } from '../../tokens/token.ts';
import type { AcquireOperation } from './operations.ts';

/** A session that holds the lock. */
export interface Hold {
  readonly session: string;
  /**
   * Whether the session has ended. Its lock is not free yet: it must first be cleaned up, and a lock-delay may keep it closed for
   * a while.
   */
  readonly isOver: boolean;
  /**
   * A grant with a low limit can prove that some ended sessions have lost their permits, but not which ones. This is how many of
   * them can still have theirs.
   */
  readonly survivors?: number;
}

/** The tokens and the holders of a lock, or of one slot of a semaphore. */
export interface Sequence {
  /** The number of the slot. A lock has only slot 0. */
  readonly slot: number;
  /** The highest token so far. If the last token is unknown, this is the lowest value that it can have. */
  readonly highest: Token;
  readonly isKnown: boolean;
  /** Values that an unknown last token cannot have, because the holder could not release the lock with them. Sorted. */
  readonly ruledOut?: readonly Token[];
  /** The mode of all current holders. */
  readonly mode: Mode;
  /**
   * The current holders, sorted by session. If there are several, they hold the lock in shared mode. All have the token
   * `highest`.
   */
  readonly holds: readonly Hold[];
}

export interface LockState {
  /** One entry for each slot that has been used, sorted by slot. */
  readonly sequences: readonly Sequence[];
  /** Sessions that have ended, sorted by name. */
  readonly ended: readonly string[];
  /** Acquires that wait in the queue, or that may wait there. */
  readonly queued: ReadonlySet<AcquireOperation>;
  /**
   * Whether the lock may have a shared holder that the history does not show. This can be a shared request that timed out just
   * when it got the lock, and has not released it yet (S6).
   *
   * Until then, a new shared holder can get the same token. Other requests can be refused.
   */
  readonly mayHaveHiddenHolder: boolean;
}

const UNTOUCHED = { highest: 0n, isKnown: true, mode: 'exclusive', holds: [] } as const;

/** Returns the tokens and holders of one slot. */
export function sequenceOf({ sequences }: LockState, slot: number): Sequence {
  return sequences.find((each) => each.slot === slot) ?? { slot, ...UNTOUCHED };
}

/** Returns a copy of the state in which one slot's tokens and holders are replaced. */
export function withSequence(state: LockState, sequence: Sequence): LockState {
  const others = state.sequences.filter(({ slot }) => slot !== sequence.slot);
  const before = sequenceOf(state, sequence.slot);
  const mayHaveHiddenHolder =
    sequence.holds.length === 0 && before.mode === 'shared' && hasTimedOutSharedRequest(state.queued);
  return { ...state, mayHaveHiddenHolder, sequences: [...others, sequence].sort((a, b) => a.slot - b.slot) };
}

/**
 * Whether a shared request in the queue has timed out. It may have got the lock at the last moment, and may be releasing it now.
 */
function hasTimedOutSharedRequest(queued: ReadonlySet<AcquireOperation>): boolean {
  return [...queued].some(({ mode, reply }) => mode === 'shared' && reply === 'refused');
}

/** Returns a copy of the sequence with these holders. If there are none, it keeps only the highest token. */
export function withHolds(sequence: Sequence, holds: readonly Hold[]): Sequence {
  if (holds.length === 0) return { ...UNTOUCHED, slot: sequence.slot, highest: sequence.highest };
  return { ...sequence, holds: holds.toSorted(byName) };
}

/** The highest number of clients that can be holding the lock, or a slot of the semaphore. */
export function holderCount(state: LockState): number {
  const bounds = holdsOf(state).map(({ survivors = Infinity }) => survivors);
  return bounds.sort((a, b) => a - b).reduce((count, bound) => (count < bound ? count + 1 : count), 0);
}

/** Like {@link holderCount}, but without the holders whose sessions have ended, which a grant can replace. */
export function liveHolderCount(state: LockState): number {
  return holdsOf(state).filter(({ isOver }) => !isOver).length;
}

/** Returns the state after a grant has shown that at most `limit` permits are held. */
export function withinLimit(state: LockState, limit: number): LockState {
  if (holderCount(state) <= limit) return state;
  const room = limit - liveHolderCount(state);
  const bounded = (hold: Hold): Hold =>
    hold.isOver ? { ...hold, survivors: Math.min(hold.survivors ?? room, room) } : hold;
  const sequences = state.sequences.map((each) => ({ ...each, holds: each.holds.map(bounded) }));
  return { ...state, sequences };
}

function holdsOf({ sequences }: LockState): Hold[] {
  return sequences.flatMap(({ holds }) => holds);
}

/** Whether the last token is unknown, and may be `token`. */
export function mayBe({ highest, isKnown, ruledOut = [] }: Sequence, token: Token): boolean {
  return !isKnown && token >= highest && !ruledOut.includes(token);
}

/** Returns the sequence after it is clear that its last token is `token`. */
export function withToken({ slot, mode, holds }: Sequence, token: Token): Sequence {
  return { slot, mode, holds, highest: token, isKnown: true };
}

/** Returns the sequence after it is clear that its last token is not `token`. */
export function withoutToken(sequence: Sequence, token: Token): Sequence {
  if (!mayBe(sequence, token)) return sequence;
  const ruledOut = [...(sequence.ruledOut ?? []), token].sort((a, b) => Number(a - b));
  let { highest } = sequence;
  while (ruledOut.includes(highest)) highest += 1n;
  return { ...sequence, highest, ruledOut };
}

function byName(a: Hold, b: Hold): number {
  if (a.session !== b.session) return a.session < b.session ? -1 : 1;
  return Number(a.isOver) - Number(b.isOver);
}

/** Returns the state without this acquire in the queue. */
export function withoutQueued(state: LockState, operation: AcquireOperation): LockState {
  if (!state.queued.has(operation)) return state;
  const queued = new Set(state.queued);
  queued.delete(operation);
  return {
    ...state,
    queued,
    mayHaveHiddenHolder: state.mayHaveHiddenHolder && hasTimedOutSharedRequest(queued),
  };
}

/** Describes the state in words, for messages. */
export function describeState({ sequences, queued }: LockState, permits: number | undefined): string {
  const held = sequences.filter(({ holds }) => holds.length > 0).map((each) => describeHeld(each, permits));
  const highest = sequences.map(
    (each) => `${each.highest}${permits === undefined ? '' : ` (slot ${each.slot})`}`,
  );
  const free =
    permits === undefined
      ? `it is free, and its highest token is ${highest[0] ?? 0n}`
      : `none of its ${permits} slots is held, and the highest tokens are ${highest.join(', ') || 'none'}`;
  const waiting =
    queued.size === 0 ? '' : `, and ${[...queued].map(({ client }) => client).join(', ')} may wait for it`;
  return `${held.length === 0 ? free : held.join(', ')}${waiting}`;
}

function describeHeld(
  { slot, highest, isKnown, mode, holds }: Sequence,
  permits: number | undefined,
): string {
  const names = holds.map(({ session, isOver }) => `"${session}"${isOver ? ', which has ended,' : ''}`);
  const who = `${names.length === 1 ? 'session' : 'sessions'} ${names.join(' and ')}`;
  const what = permits === undefined ? 'it' : `slot ${slot} of ${permits}`;
  const how = mode === 'shared' ? ' in shared mode' : '';
  return `${who} ${names.length === 1 ? 'holds' : 'hold'} ${what}${how} with token ${isKnown ? '' : '≥ '}${highest}`;
}

import { MAX_HOLDERS } from '../../core/holders.ts';
import {
  describeState,
  holderCount,
  type LockState,
  liveHolderCount,
  mayBe,
  type Sequence,
  sequenceOf,
  withHolds,
  withinLimit,
  withoutQueued,
  withoutToken,
  withSequence,
  withToken,
} from './lock-state.ts';
import type { Model } from './model.ts';
import type {
  AcquireOperation,
  EndOperation,
  LockOperation,
  OperationTimes,
  ReleaseOperation,
} from './operations.ts';

/**
 * The moment when all locks of an ended session are free. It is later than the end of the session: the locks must first be
 * cleaned up, and a lock-delay may keep them closed for a while.
 */
export interface CleanUp extends OperationTimes {
  readonly kind: 'cleanUp';
  readonly session: string;
  readonly of: EndOperation;
}

/** The moment when an acquire that timed out has no effect any more. */
export interface Departure extends OperationTimes {
  readonly kind: 'departure';
  readonly of: AcquireOperation;
}

export type LockStep = LockOperation | CleanUp | Departure;

/**
 * How a lock or a semaphore must behave. The model checks these promises:
 *
 * - S1: tokens increase, separately for each slot. Shared holders that hold a lock at the same time have the same token.
 * - S2: a lock has one exclusive holder, or several shared holders. Each slot of a semaphore has one holder.
 * - S3: a session that has ended gets no lock.
 * - S4: only the holder can release the lock.
 * - S6: a request that timed out had to wait before.
 * - S12: a request only gets a permit while fewer than its own limit are held, and its slot is below that limit.
 *
 * A request that does not wait may be refused if there is no room, or if another request waits. A request that waits joins the
 * queue as soon as it cannot be granted. It stays in the queue until it is granted or its time is over.
 *
 * The order of the waiters (L2) is not checked, because clients cannot see it.
 */
export class LockModel implements Model<LockStep, LockState> {
  readonly initial: LockState = { sequences: [], ended: [], queued: new Set(), mayHaveHiddenHolder: false };
  /** The limits that the acquires of a semaphore have asked for, in ascending order. A lock has none. */
  readonly #limits: readonly number[];
  /** The slots that appear in the history. */
  readonly #namedSlots: ReadonlySet<number>;
  /** Each acquire has a number, which `key` uses. */
  readonly #ids: ReadonlyMap<LockStep, number>;
  /**
   * An acquire that timed out may still have an effect for a while. This maps it to a copy that stays in the model's queue
   * meanwhile.
   */
  readonly #leftovers: ReadonlyMap<AcquireOperation, AcquireOperation>;
  /** Sessions with only one acquire. They ask for nothing after the grant, so the model needn't remember that they have ended. */
  readonly #singleAcquireSessions: ReadonlySet<string>;

  /** @param operations all operations of the history. */
  constructor(operations: readonly LockStep[]) {
    const acquires = operations.filter((each) => each.kind === 'acquire');
    this.#limits = [...new Set(acquires.flatMap(({ permits }) => permits ?? []))].sort((a, b) => a - b);
    const slots = operations.map((each) => ('slot' in each ? each.slot : undefined));
    this.#namedSlots = new Set(slots.filter((slot) => slot !== undefined));
    const left = acquires.filter(({ reply, leftAtMs }) => reply === 'refused' && leftAtMs !== undefined);
    this.#leftovers = new Map(left.map((each) => [each, { ...each }]));
    this.#ids = new Map([...acquires, ...this.#leftovers.values()].map((each, i) => [each, i]));
    const bySession = Map.groupBy(acquires, ({ session }) => session);
    this.#singleAcquireSessions = new Set(
      [...bySession].filter(([, own]) => own.length === 1).map(([session]) => session),
    );
  }

  step(state: LockState, operation: LockStep): readonly LockState[] {
    switch (operation.kind) {
      case 'acquire':
        return operation.reply === 'refused' ? this.#refuse(state, operation) : this.#grant(state, operation);
      case 'release':
        return release(state, operation, this.#limits.length > 0);
      case 'end':
        return this.#end(state, operation);
      case 'cleanUp':
        return cleanUp(state, operation);
      case 'departure':
        return this.#depart(state, operation);
    }
  }

  inFlight(state: LockState, operations: readonly LockStep[]): LockState {
    const { queued, ended } = state;
    let left = operations.filter(
      (each): each is AcquireOperation =>
        each.kind === 'acquire' && each.waits === true && !queued.has(each) && !ended.includes(each.session),
    );
    let present = state;
    // If a request joins the queue, other requests may have to wait behind it. So repeat until no request joins any more.
    for (;;) {
      const joining = new Set(left.filter((each) => each.several === true || this.#mayRefuse(present, each)));
      if (joining.size === 0) return present;
      left = left.filter((each) => !joining.has(each));
      present = { ...present, queued: new Set([...present.queued, ...joining]) };
    }
  }

  dropped(state: LockState, operation: LockStep): LockState {
    return operation.kind === 'acquire' ? withoutQueued(state, operation) : state;
  }

  key({ sequences, ended, queued, mayHaveHiddenHolder }: LockState): string {
    const parts = sequences.map(({ slot, highest, isKnown, ruledOut = [], mode, holds }) => [
      slot,
      `${highest}`,
      isKnown,
      `${ruledOut}`,
      mode,
      ...holds.map(({ session, isOver, survivors }) => [session, isOver, survivors]),
    ]);
    const waiting = [...queued].map((each) => this.#ids.get(each) ?? -1).sort((a, b) => a - b);
    return JSON.stringify([parts, ended, waiting, mayHaveHiddenHolder]);
  }

  describe(state: LockState): string {
    return describeState(state, this.#limits.at(-1));
  }

  /**
   * Checks a refusal. If the request could wait, it must have been in the queue. If not, there must be a reason to refuse it now.
   */
  #refuse(state: LockState, operation: AcquireOperation): LockState[] {
    if (operation.waits === true) {
      if (!state.queued.has(operation)) return [];
      const left = this.#leftovers.get(operation);
      if (left === undefined) return [withoutQueued(state, operation)];
      return [withoutQueued({ ...state, queued: new Set([...state.queued, left]) }, operation)];
    }
    return this.#mayRefuse(state, operation) ? [state] : [];
  }

  #depart(state: LockState, { of }: Departure): LockState[] {
    const left = this.#leftovers.get(of);
    return left !== undefined && state.queued.has(left) ? [withoutQueued(state, left)] : [];
  }

  #mayRefuse(state: LockState, operation: AcquireOperation): boolean {
    if (!hasRoom(state, operation)) return true;
    const queued = [...state.queued];
    if (operation.barging !== true) return queued.length > 0;
    return queued.some((waiter) => waiter.barging !== true) || this.#mayBeFilled(state, operation, queued);
  }

  /**
   * Whether requests that timed out can be a reason to refuse a request with barging. Each of them may have got the lock at the
   * last moment, and may not have released it yet (S6).
   */
  #mayBeFilled(state: LockState, asked: AcquireOperation, queued: readonly AcquireOperation[]): boolean {
    const unseen = queued.filter(({ reply }) => reply === 'refused');
    if (asked.permits !== undefined) return holderCount(state) + unseen.length >= asked.permits;
    return unseen.some((each) => hasRoom(state, each) && (each.mode !== 'shared' || asked.mode !== 'shared'));
  }

  #grant(state: LockState, operation: AcquireOperation): LockState[] {
    if (state.ended.includes(operation.session)) return [];
    const { permits = Infinity } = operation;
    if (liveHolderCount(state) >= permits) return [];
    const left = withoutQueued(state, operation);
    return this.#slots(state, operation).flatMap((slot) =>
      enter(sequenceOf(state, slot), operation, state.mayHaveHiddenHolder).map((entered) =>
        withinLimit(withSequence(left, entered), permits),
      ),
    );
  }

  /**
   * The slots that a grant can have. If the slot is unknown, this can be any slot below its limit. Slots that no operation
   * names are alike if the same requests can get them, so one between each limit and the next is enough.
   */
  #slots({ sequences }: LockState, { reply, permits, slot = 0 }: AcquireOperation): readonly number[] {
    if (permits === undefined) return [0];
    if (reply !== 'unknown') return slot < permits ? [slot] : [];
    const known = new Set([...this.#namedSlots, ...sequences.map((each) => each.slot)]);
    const untouchedFrom = (first: number): number => (known.has(first) ? untouchedFrom(first + 1) : first);
    const untouched = [0, ...this.#limits].map(untouchedFrom);
    return [...new Set([...known, ...untouched])].filter((each) => each < permits).sort((a, b) => a - b);
  }

  #end(state: LockState, { session, returnedAtMs }: EndOperation): LockState[] {
    const isOpen = returnedAtMs === Infinity;
    const held = state.sequences.filter(({ holds }) => holds.some((each) => isLive(each, session)));
    // This session holds nothing, so its end only forbids later grants. The end may also never have happened, so the model can
    // ignore it.
    if (held.length === 0 && isOpen) return [];
    const isLast = isOpen && this.#singleAcquireSessions.has(session);
    const ended = isLast ? state.ended : [...new Set([...state.ended, session])].sort();
    const over = held.map((sequence) => {
      const { holds } = sequence;
      return withHolds(
        sequence,
        holds.map((each) => (each.session === session ? { ...each, isOver: true } : each)),
      );
    });
    return [over.reduce(withSequence, { ...state, ended })];
  }
}

function hasRoom(state: LockState, { mode, permits }: AcquireOperation): boolean {
  const count = holderCount(state);
  if (permits !== undefined) return count < permits;
  return count === 0 || (mode === 'shared' && state.sequences[0]?.mode === 'shared' && count < MAX_HOLDERS);
}

function isLive(hold: { readonly session: string; readonly isOver: boolean }, session: string): boolean {
  return hold.session === session && !hold.isOver;
}

/**
 * The possible states of a lock or slot after one more grant. The new holder joins the shared holders, or it is the only holder.
 */
function enter(
  sequence: Sequence,
  { session, mode = 'exclusive', reply }: AcquireOperation,
  mayHaveHiddenHolder: boolean,
): Sequence[] {
  if (reply === 'refused') return [];
  const { slot, highest, isKnown, holds } = sequence;
  const hold = { session, isOver: false };
  const outcomes: Sequence[] = [];
  if (mode === 'shared' && sequence.mode === 'shared' && holds.length > 0) {
    const joined = withHolds(sequence, [...holds, hold]);
    if (reply === 'unknown') outcomes.push(joined);
    else if (reply === highest || mayBe(sequence, reply)) outcomes.push(withToken(joined, reply));
  }
  if (holds.every(({ isOver }) => isOver)) {
    const alone = { slot, mode, holds: [hold] };
    const joinsUnseen =
      mayHaveHiddenHolder && mode === 'shared' && (reply === 'unknown' || reply === highest);
    if (joinsUnseen) outcomes.push({ ...alone, highest, isKnown });
    if (reply === 'unknown') outcomes.push({ ...alone, highest: highest + 1n, isKnown: false });
    else if (reply > highest) outcomes.push({ ...alone, highest: reply, isKnown: true });
  }
  return outcomes;
}

function release(
  state: LockState,
  { session, token, slot, reply }: ReleaseOperation,
  isSemaphore: boolean,
): LockState[] {
  const isMeant = (each: Sequence) => !isSemaphore || slot === undefined || each.slot === slot;
  const held = state.sequences.filter(
    (each) => isMeant(each) && each.holds.some((hold) => isLive(hold, session)),
  );
  const isCertain = ({ highest, isKnown }: Sequence) => token === 'unknown' || (isKnown && token === highest);
  if (reply === 'notHeld') {
    if (held.some(isCertain)) return [];
    if (token === 'unknown') return [state];
    return [held.map((each) => withoutToken(each, token)).reduce(withSequence, state)];
  }
  return held.flatMap((sequence) => {
    const { holds } = sequence;
    const isPossible = token !== 'unknown' && mayBe(sequence, token);
    if (!isCertain(sequence) && !isPossible) return [];
    const left = holds.toSpliced(
      holds.findIndex((each) => isLive(each, session)),
      1,
    );
    const known = isPossible ? withToken(sequence, token) : sequence;
    return [withSequence(state, withHolds(known, left))];
  });
}

function cleanUp(state: LockState, { session }: CleanUp): LockState[] {
  if (!state.ended.includes(session)) return [];
  const own = state.sequences.filter(({ holds }) => holds.some((each) => each.session === session));
  const freed = own.map((sequence) =>
    withHolds(
      sequence,
      sequence.holds.filter((each) => each.session !== session),
    ),
  );
  return [freed.reduce(withSequence, state)];
}

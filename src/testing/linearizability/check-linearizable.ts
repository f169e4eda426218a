import { InvalidArgumentError, PawlError } from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import type { Token } from '../../tokens/token.ts';
import { LockModel, type LockStep } from './lock-model.ts';
import type { Model } from './model.ts';
import {
  checkOperation,
  describeOperation,
  type EndOperation,
  type FencedOperation,
  isCertain,
  type Operation,
} from './operations.ts';
import { Search } from './search.ts';

/** Options for `checkLinearizable`. */
export interface LinearizabilityOptions {
  /**
   * The maximum number of states that the search may remember for one lock or resource. Each state takes about 100 bytes.
   * Default: 500,000.
   */
  readonly maxStates?: number;
}

/** A lock or resource whose history is not linearizable. */
export interface Contradiction {
  /** The name of the lock or resource, such as `lock "a"` or `resource "b"`. */
  readonly of: string;
  /** The operations before the contradiction, in a valid order. */
  readonly placed: readonly Operation[];
  /** One of these operations must come after `placed`, but none of them can. */
  readonly unplaced: readonly Operation[];
  /** A readable description of the contradiction. */
  readonly message: string;
}

/** The search reached its limit on states before it could decide whether the history is linearizable. */
export class HistoryUndecidedError extends PawlError {
  static override readonly name: string = 'HistoryUndecidedError';
  readonly code = 'PAWL_HISTORY_UNDECIDED';
  readonly maxStates: number;

  /** @param of the lock or resource, in words. */
  constructor(of: string, maxStates: number) {
    super(
      `It is undecided whether the history of ${of} is linearizable: the search stopped after ${maxStates} states. Raise maxStates, or record a history with fewer concurrent operations or unknown outcomes.`,
    );
    this.maxStates = maxStates;
  }
}

/**
 * How a fence must behave. S7: the fence accepts a token if it has not accepted a higher one before. S8: a token can also be
 * shown to the fence without a write (`raise`).
 */
const fenceModel: Model<FencedOperation, Token> = {
  initial: 0n,
  step(highest, { token, reply }) {
    if (reply === 'refused') return token < highest ? [highest] : [];
    if (reply === 'unknown') return token > highest ? [token] : [];
    return token >= highest ? [token] : [];
  },
  key: (highest) => `${highest}`,
  describe: (highest) => `the highest token that it has accepted is ${highest}`,
};

/**
 * Checks whether a history is linearizable (Herlihy and Wing, "Linearizability: A Correctness Condition for Concurrent Objects",
 * 1990). A history lists the operations that clients called, with their responses and times.
 *
 * A history is linearizable if you can put its operations in an order in which each one happens at a single moment between its
 * call and its response, and in which a correct lock and a correct fence would have given the same responses.
 *
 * The check covers exclusive and shared locks, semaphores and fences. Checking each lock and each resource separately is
 * sufficient, so that is what it does. Its running time depends on how many operations overlap, not on the length of the history.
 *
 * An acquire may be refused in these cases:
 *
 * - The lock has no room for another holder.
 * - Another request is waiting in the queue, which it joined when there was no room.
 * - A request for several locks is waiting in the queue, possibly for one of its other locks.
 * - A waiter with barging is timing out, and may have got the lock at the last moment. In a semaphore it counts as a holder
 *   whatever its own limit is, because a history doesn't show when it had room.
 *
 * Two things aren't checked:
 *
 * - How long a lock stays free while requests are waiting. Pawl usually hands it to the next waiter immediately, but there is a
 *   short delay for waiters that use barging, ask for several locks, are behind an ended session, or are in a long queue. During
 *   that delay, requests that don't wait are refused.
 * - The order of the waiters (L2), because clients can't observe it.
 *
 * If the outcome of an acquire is unknown, its token and slot may be unknown too.
 *
 * @param operations the history's operations, in any order.
 * @returns the contradictions, or an empty array if the history is linearizable.
 * @throws HistoryUndecidedError if the search needed more than `maxStates` states and found no contradiction elsewhere.
 * @throws InvalidArgumentError if an operation is invalid, or if only some acquires of a lock have `permits`.
 */
export function checkLinearizable(
  operations: readonly Operation[],
  options: LinearizabilityOptions = {},
): Contradiction[] {
  checkOptions(options, { maxStates: 'number' });
  const { maxStates = 500_000 } = options;
  if (!Number.isSafeInteger(maxStates) || maxStates < 1) {
    throw new InvalidArgumentError('maxStates', 'a whole number, at least 1', maxStates);
  }
  for (const operation of operations) checkOperation(operation);
  const undecided: string[] = [];
  const contradictions: Contradiction[] = [];
  const checkObject = <O extends Operation | LockStep, S>(
    of: string,
    own: readonly O[],
    model: Model<O, S>,
  ) => {
    const found = new Search(own, model, happened, maxStates).run();
    if (found.kind === 'undecided') undecided.push(of);
    if (found.kind !== 'stuck') return;
    const placed = found.placed.flatMap((each: Operation | LockStep) => (isRecorded(each) ? [each] : []));
    const unplaced = [
      ...new Set(found.unplaced.map((each: Operation | LockStep) => (isRecorded(each) ? each : each.of))),
    ];
    const message = explain(of, placed, unplaced, model.describe(found.state));
    contradictions.push({ of, placed, unplaced, message });
  };
  for (const [lock, own] of byLock(operations)) checkObject(`lock "${lock}"`, own, new LockModel(own));
  for (const [resource, own] of byResource(operations))
    checkObject(`resource "${resource}"`, own, fenceModel);
  // If there is a contradiction, return it, even if the search has not decided about another lock.
  const first = undecided[0];
  if (first !== undefined && contradictions.length === 0) throw new HistoryUndecidedError(first, maxStates);
  return contradictions;
}

function byLock(operations: readonly Operation[]): Map<string, LockStep[]> {
  const asked = operations.filter((each) => each.kind === 'acquire' || each.kind === 'release');
  const ends = Map.groupBy(
    operations.filter((each) => each.kind === 'end'),
    ({ session }) => session,
  );
  const locks = new Map<string, LockStep[]>();
  for (const [lock, own] of Map.groupBy(asked, (each) => each.lock)) {
    const limits = new Set(own.flatMap((each) => (each.kind === 'acquire' ? [each.permits] : [])));
    if (limits.size > 1 && limits.has(undefined)) {
      throw new InvalidArgumentError(
        'permits',
        `set in all acquires of "${lock}" or in none`,
        [...limits].map(String).join(' and '),
      );
    }
    const sessions = new Set(own.map(({ session }) => session));
    const left = own.flatMap(departureOf);
    locks.set(lock, [
      ...left,
      ...own,
      ...[...sessions].flatMap((session) => (ends.get(session) ?? []).flatMap(withCleanUp)),
    ]);
  }
  return locks;
}

function departureOf(operation: Operation): LockStep[] {
  if (operation.kind !== 'acquire' || operation.reply !== 'refused') return [];
  const { client, returnedAtMs, leftAtMs = Infinity } = operation;
  if (leftAtMs === Infinity) return [];
  return [{ kind: 'departure', of: operation, client, calledAtMs: returnedAtMs, returnedAtMs: leftAtMs }];
}

/** The locks of an ended session must be free at some time. If this time is known, adds a step that checks it. */
function withCleanUp(end: EndOperation): LockStep[] {
  const { client, session, calledAtMs, returnedAtMs } = end;
  if (returnedAtMs === Infinity) return [end];
  return [end, { kind: 'cleanUp', session, of: end, client, calledAtMs, returnedAtMs }];
}

function byResource(operations: readonly Operation[]): Map<string, FencedOperation[]> {
  const fenced = operations.filter(
    (each): each is FencedOperation => each.kind === 'write' || each.kind === 'raise',
  );
  return Map.groupBy(fenced, ({ resource }) => resource);
}

/** Whether the step is an operation that the caller recorded. This module adds the other steps. */
function isRecorded(step: Operation | LockStep): step is Operation {
  return step.kind !== 'cleanUp' && step.kind !== 'departure';
}

function happened(step: Operation | LockStep): boolean {
  return !isRecorded(step) || isCertain(step);
}

/** The message lists at most this number of operations before the contradiction. */
const MAX_LISTED = 6;

function explain(
  of: string,
  placed: readonly Operation[],
  unplaced: readonly Operation[],
  state: string,
): string {
  const listed = placed.slice(-MAX_LISTED).map((each) => `\n  ${describeOperation(each)}`);
  const left = unplaced.map((each) => `\n  ${describeOperation(each)}`);
  const before =
    placed.length > MAX_LISTED ? `${placed.length} operations, the last of which are` : 'these operations';
  const after = placed.length === 0 ? 'At the start' : `After ${before}${listed.join('')}\n`;
  return `The history of ${of} is not linearizable. ${after} ${state}. One of these must be next, but none of them can be:${left.join('')}`;
}

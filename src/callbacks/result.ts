/**
 * Decides when a user's callback has finished, and whether it has done its work. Every call that runs a callback uses this file,
 * so that `items.map(save)` means the same under a lock, in a transaction, in `once` and in a job (H5).
 */

import { isThenable } from '../objects/thenable.ts';
import type { Resolved } from './resolved.ts';
import { type ReturnedFailure, returnedFailure } from './returned-failure.ts';
import { unfinishedWork } from './unfinished-work.ts';

/** How many arrays may surround a part. The limit ends the search in an array that contains itself. */
const MAX_DEPTH = 4;

/** How one kind of call treats a result, and reports what is wrong with it. */
export interface ResultRules {
  /**
   * Gets a result that stands for work that hasn't run, and throws the call's own error for it.
   * @param description follows "has returned", and says what to write instead
   */
  onUnfinished(description: string): void;
  /** Gets a failure that the callback has returned, and may throw. Only calls that repeat or report failed work have this. */
  readonly onFailure?: ((failure: ReturnedFailure) => void) | undefined;
  /** Whether a lazy query waits for the items before it. A transaction needs that, because MongoDB would run them in any order. */
  readonly isOrdered?: boolean;
}

/**
 * Waits for what a callback has returned, including the promises and lazy queries in an array, and then judges the value. Call it
 * in the callback's async context, because a lazy query only starts here.
 *
 * @throws the error of the callback, of the part that failed first, or of a rule's function
 */
export function resultOf<T>(returned: T, rules: ResultRules): Promise<Resolved<T>> {
  const judged = (value: unknown) => judge(value, rules);
  return Promise.resolve(returned).then((value) =>
    findPart(value, isThenable) === undefined
      ? judged(value)
      : awaitParts(value, MAX_DEPTH, rules.isOrdered ? Promise.resolve() : undefined).then(judged),
  ) as Promise<Resolved<T>>;
}

/**
 * Like {@link resultOf}, for a call that can't wait. It starts no lazy query, which would run after that call has ended.
 *
 * @param onPending throws the call's error for a promise or a lazy query
 */
export function syncResultOf<T>(returned: T, rules: ResultRules, onPending: () => never): T {
  if (findPart(returned, isThenable) === undefined) return judge(returned, rules);
  // Node ends the process if a promise rejects and nobody handles that.
  for (const part of [returned].flat(MAX_DEPTH + 1)) if (part instanceof Promise) part.catch(() => {});
  return onPending();
}

function judge<T>(value: T, rules: ResultRules): T {
  const unfinished = findPart(value, unfinishedWork);
  if (unfinished !== undefined) rules.onUnfinished(unfinished);
  const failure = rules.onFailure && returnedFailure(value);
  if (failure !== undefined) rules.onFailure?.(failure);
  return value;
}

/** Applies `test` to the value and to the items of its arrays, and returns the first answer that is truthy. */
function findPart<Found>(
  value: unknown,
  test: (part: unknown) => Found | false | undefined,
  depth = MAX_DEPTH,
): Found | undefined {
  if (!Array.isArray(value)) return test(value) || undefined;
  if (depth === 0) return undefined;
  for (const item of value) {
    const found = findPart(item, test, depth - 1);
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * Unlike `Promise.all`, this waits for the other parts after a failure, so that they can't outlast the lock or overlap a retry.
 *
 * @param earlier if the parts are ordered, resolves when those before this one have ended
 */
async function awaitParts(
  part: unknown,
  depth: number,
  earlier: Promise<unknown> | undefined,
): Promise<unknown> {
  // A promise has already started. The queries of postgres.js are promises too, and it sends them in order without waiting.
  if (earlier !== undefined && isThenable(part) && !(part instanceof Promise)) await earlier;
  const value = await part;
  if (!Array.isArray(value) || findPart(value, isThenable, depth) === undefined) return value;
  let turn = earlier;
  const started = value.map((item) => {
    const ended = awaitParts(item, depth - 1, turn);
    turn &&= Promise.allSettled([turn, ended]);
    return ended;
  });
  // Keep the error that came first. In a Postgres transaction, the later ones only say that something has failed before.
  const all = Promise.all(started);
  await Promise.allSettled([all, ...started]);
  return all;
}

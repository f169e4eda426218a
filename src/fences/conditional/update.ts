import { ContentionError, FenceUsageError } from '../errors.ts';
import { checkFenceOptions } from '../unknown-option.ts';

/** Data with a version. A write succeeds only if the version has not changed since the read. */
export interface Versioned<Value, Change = Value, Version = unknown> {
  /** The name of the data in error messages. */
  readonly name?: string;
  read(): Promise<{ readonly value: Value; readonly version: Version }>;
  /** Writes `change` if the data still has this `version`. @returns `false` if the version has changed, so nothing was written */
  writeIf(change: Change, version: Version): Promise<boolean>;
}

/** Options of `updateIfUnchanged`. */
export interface UpdateOptions {
  /** The maximum number of attempts. Default: 10. */
  readonly attempts?: number | undefined;
  /**
   * Pauses between two attempts. You can pass Node's `setTimeout` that returns a promise. Default: no pause. That is enough for
   * few writers, because one of them always succeeds.
   */
  readonly wait?: ((delayMs: number) => Promise<unknown>) | undefined;
  /**
   * The longest pause after the first attempt, in ms. It doubles after each further attempt. The real pause is a random part of
   * it. Default: 10.
   */
  readonly backoffMs?: number | undefined;
  /** Returns a random number from 0 to less than 1, for the length of a pause. Default: `Math.random`. */
  readonly random?: (() => number) | undefined;
  /** Stops the update between two attempts. */
  readonly signal?: AbortSignal | undefined;
}

/** The result of a successful `updateIfUnchanged`. */
export interface Updated<Value, Change> {
  /** The value before the successful write. */
  readonly value: Value;
  /** What was written. `undefined` if `decide` returned `undefined`, so nothing was written. */
  readonly change: Change | undefined;
  readonly attempts: number;
}

/** Longest pause between two attempts, in ms. */
const LONGEST_WAIT_MS = 5000;

/**
 * Changes data without a lock. It reads the data, calls `decide`, and writes the change if nobody else has written meanwhile.
 * Otherwise it starts again. Use this if you can make the whole change in one conditional write. Without a lock, no lease can end
 * too early.
 *
 * @param decide gets the present value and returns the change, or `undefined` for no change. It may run several times, so it must
 *   have no side effects.
 * @throws ContentionError if other writers came first in every attempt; errors of `read`, `decide` and `writeIf`. There is no
 *   retry after such an error, because the write may have happened although its answer was lost.
 */
export async function updateIfUnchanged<Value, Change, Version>(
  versioned: Versioned<Value, Change, Version>,
  decide: (value: Value) => Change | undefined | Promise<Change | undefined>,
  options: UpdateOptions = {},
): Promise<Updated<Value, Change>> {
  const { attempts = 10, wait, backoffMs = 10, random = Math.random, signal } = options;
  const name = versioned.name ?? 'the resource';
  checkFenceOptions(name, options, { attempts: 1, wait: 1, backoffMs: 1, random: 1, signal: 1 });
  if (!Number.isSafeInteger(attempts) || attempts < 1 || !(backoffMs >= 0)) {
    throw new FenceUsageError(
      name,
      'attempts must be a whole number, at least 1, and backoffMs a number of ms, at least 0.',
    );
  }
  for (let attempt = 1; ; attempt += 1) {
    signal?.throwIfAborted();
    const { value, version } = await versioned.read();
    const change = await decide(value);
    if (change === undefined) return { value, change, attempts: attempt };
    if (await versioned.writeIf(change, version)) return { value, change, attempts: attempt };
    if (attempt === attempts) throw new ContentionError(name, attempts);
    await wait?.(random() * Math.min(backoffMs * 2 ** (attempt - 1), LONGEST_WAIT_MS));
  }
}

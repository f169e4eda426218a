import { errorAsJson } from '../objects/as-json.ts';
import { shareAcrossCopies } from '../objects/same-class.ts';
import { shortened } from '../runtime/printable.ts';

/**
 * Tells you whether a failed operation may have happened anyway. `definite` means that it didn't happen, and `indefinite` means
 * that it may have. The client cleans up after an indefinite acquire or release. An indefinite write may still arrive, so before
 * you repeat it, release the lock, take it again, and read your data through the fence.
 */
export type ErrorOutcome = 'definite' | 'indefinite';

/** Longer than any of Pawl's own texts. A message only reaches this by quoting an input, and its advice is at the end. */
const MAX_MESSAGE_LENGTH = 4000;

const brand = Symbol.for('pawl.error');

/** The base class of every error that Pawl throws. */
export abstract class PawlError extends Error {
  // Each error class declares its name, because a minifier renames classes.
  static override readonly name: string = 'PawlError';
  /** Identifies the kind of error, such as `PAWL_HELD`. It stays the same in later releases, so your code can rely on it. */
  abstract readonly code: string;
  /** Whether the operation may have happened despite the error. */
  readonly outcome: ErrorOutcome = 'definite';
  /**
   * Whether it makes sense to acquire the lock again and repeat what failed. Transactions that you have already committed stay
   * committed, so don't repeat your work after an error from `lease.release()`. Don't use this to repeat `oncePer`, which can
   * hide a lost tick, or `requestFinish`, which can then reach the next holder.
   */
  readonly retryable: boolean = false;
  readonly [brand] = true;

  constructor(message: string, options?: ErrorOptions) {
    super(shortened(message, MAX_MESSAGE_LENGTH), options);
    this.name = new.target.name;
  }

  /**
   * Returns the error as plain data, with tokens as decimal strings. Use it for logging, and before `postMessage`, which would
   * otherwise keep only the message.
   */
  toJSON(): Record<string, unknown> {
    return errorAsJson(this);
  }
}
shareAcrossCopies(PawlError);

/** Returns whether `value` is a Pawl error. It also recognizes errors thrown by another copy of the package. */
export function isPawlError(value: unknown): value is PawlError {
  return typeof value === 'object' && value !== null && brand in value;
}

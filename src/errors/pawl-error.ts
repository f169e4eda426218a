import { errorAsJson } from '../objects/as-json.ts';
import { shareAcrossCopies } from '../objects/same-class.ts';

/**
 * Says whether a failed operation may have happened anyway. `definite`: it did not happen. `indefinite`: it may have happened. To
 * find out about an acquire or a release, repeat the call with the same request id.
 */
export type ErrorOutcome = 'definite' | 'indefinite';

const brand = Symbol.for('pawl.error');

/** The base class of every error that Pawl throws. */
export abstract class PawlError extends Error {
  // Each error class declares its name, because a minifier renames classes.
  static override readonly name: string = 'PawlError';
  /** Identifies the kind of error for programs, such as `PAWL_HELD`. The code stays the same in later versions. */
  abstract readonly code: string;
  /** Whether the operation may have happened although it failed. */
  readonly outcome: ErrorOutcome = 'definite';
  /** Whether you can begin again: acquire the lock, and repeat the work. */
  readonly retryable: boolean = false;
  readonly [brand] = true;

  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
  }

  /**
   * The error as plain data, for logs and for `postMessage`. From an error object, `postMessage` keeps only the message. Tokens
   * become decimal strings.
   */
  toJSON(): Record<string, unknown> {
    return errorAsJson(this);
  }
}
shareAcrossCopies(PawlError);

/** Whether `value` is an error of Pawl. This also works if another copy of the package has thrown the error. */
export function isPawlError(value: unknown): value is PawlError {
  return typeof value === 'object' && value !== null && brand in value;
}

import { printable } from '../runtime/printable.ts';
import type { Token } from '../tokens/token.ts';
import { endedMessage } from './ended-message.ts';
import { messageOf } from './message-of.ts';
import { PawlError } from './pawl-error.ts';

/** Escapes the resource's name, which often comes from a request. The rest of the message may be the application's own text. */
function withPrintable(message: string, resource: unknown): string {
  if (typeof message !== 'string' || typeof resource !== 'string') return message;
  return message.replaceAll(`"${resource}"`, () => `"${printable(resource)}"`);
}

/** The base class of every error that a fence or `once` throws. Nothing was written, unless `outcome` is `indefinite`. */
export abstract class FenceError extends PawlError {
  static override readonly name: string = 'FenceError';
  readonly resource: string;

  constructor(resource: string, message: string, options?: ErrorOptions) {
    super(withPrintable(message, resource), options);
    this.resource = resource;
  }
}

/**
 * The fence rejected your token because it has already accepted a higher one, which means that someone acquired the lock after
 * you.
 */
export class StaleTokenError extends FenceError {
  static override readonly name: string = 'StaleTokenError';
  readonly code = 'PAWL_STALE_TOKEN';
  override readonly retryable = true;
  readonly token: Token;
  readonly highest: Token;

  constructor(resource: string, token: Token, highest: Token) {
    super(
      resource,
      `"${resource}" refused token ${token}: it has accepted the higher token ${highest} of a later holder. ` +
        'This transaction or write changed nothing, but your earlier ones are saved. To retry, acquire the lock again and reread your data.',
    );
    this.token = token;
    this.highest = highest;
  }
}

/** The write was rejected because the fence was given no token, or because a table's guard found no current one. */
export class MissingTokenError extends FenceError {
  static override readonly name: string = 'MissingTokenError';
  readonly code = 'PAWL_MISSING_TOKEN';

  /** @param options `refusal` is the guard's message, if the table itself rejected the write */
  constructor(resource: string, options: ErrorOptions & { readonly refusal?: string } = {}) {
    super(
      resource,
      options.refusal ?? `"${resource}" is fenced, but got no token. Pass the lease or its token.`,
      options,
    );
  }
}

/** The fence was given a value that is not a token. */
export class InvalidTokenError extends FenceError {
  static override readonly name: string = 'InvalidTokenError';
  readonly code = 'PAWL_INVALID_TOKEN';

  constructor(resource: string, received: string) {
    super(
      resource,
      `"${resource}" got ${received} instead of a token. A token is a bigint from 1 to 2^63 - 1. To convert a string, use parseToken.`,
    );
  }
}

/** A fence was used incorrectly, for example outside a transaction, where it couldn't protect your data. */
export class FenceUsageError extends FenceError {
  static override readonly name: string = 'FenceUsageError';
  readonly code = 'PAWL_FENCE_USAGE';
  override readonly outcome: 'definite' | 'indefinite';

  constructor(
    resource: string,
    message: string,
    options: ErrorOptions & { readonly outcome?: 'indefinite' } = {},
  ) {
    super(resource, message, options);
    this.outcome = options.outcome ?? 'definite';
  }
}

/** An unsigned token is more than `maxJump` above the highest token that the fence has accepted, so it may be forged. */
export class TokenJumpError extends FenceError {
  static override readonly name: string = 'TokenJumpError';
  readonly code = 'PAWL_TOKEN_JUMP';
  readonly token: Token;
  /** The highest accepted token, or `undefined` if the fence hasn't accepted any yet. */
  readonly highest: Token | undefined;

  constructor(resource: string, token: Token, highest: Token | undefined) {
    super(
      resource,
      `"${resource}" rejected token ${token}: it is above the highest accepted token (${highest ?? 'none'}) by more than maxJump. ` +
        'Pass a signed sequencer, which has no such limit, or raise maxJump.',
    );
    this.token = token;
    this.highest = highest;
  }
}

/** A sequencer (a signed token) has an invalid signature, has expired, or belongs to another lock. */
export class InvalidSequencerError extends FenceError {
  static override readonly name: string = 'InvalidSequencerError';
  readonly code = 'PAWL_INVALID_SEQUENCER';

  constructor(resource: string, reason: string) {
    super(resource, `The fence of "${resource}" rejected a sequencer (a signed token): ${reason}.`);
  }
}

/**
 * Other writers kept the fence locked for too long, a Redis server can't take the write right now, or a transaction on MariaDB has an
 * outdated snapshot. Nothing was written.
 */
export class FenceBusyError extends FenceError {
  static override readonly name: string = 'FenceBusyError';
  readonly code = 'PAWL_FENCE_BUSY';
  override readonly retryable = true;
}

/**
 * The database connection failed before the commit, so the transaction was rolled back or never began. This happens when the
 * database restarts, for example, or when it terminates the transaction of a paused process. On MongoDB, a write conflict
 * causes it too, and so does `transactionLifetimeLimitSeconds` if it runs out between two statements. During a statement, you
 * get MongoDB's own error 290 instead.
 */
export class TransactionEndedError extends FenceError {
  static override readonly name: string = 'TransactionEndedError';
  readonly code = 'PAWL_TRANSACTION_ENDED';
  override readonly retryable = true;

  constructor(resource: string, cause: unknown) {
    super(resource, endedMessage(resource, cause), { cause });
  }
}

/** The fence's tables were created by a newer release of Pawl, in a format that this release can't use. */
export class FenceVersionError extends FenceError {
  static override readonly name: string = 'FenceVersionError';
  readonly code = 'PAWL_FENCE_VERSION';
  readonly found: number;
  readonly known: number;

  constructor(resource: string, found: number, known: number) {
    super(
      resource,
      `The fence of "${resource}" has state in format ${found}, but this version of Pawl reads only up to ${known}. Upgrade Pawl.`,
    );
    this.found = found;
    this.known = known;
  }
}

/** Redis rejected one command in a fenced batch. The commands before it took effect, and the ones after it didn't run. */
export class FencedCommandError extends FenceError {
  static override readonly name: string = 'FencedCommandError';
  readonly code = 'PAWL_FENCED_COMMAND';
  override readonly outcome: 'definite' | 'indefinite';
  /** The position of the rejected command in the batch, counting from 0. */
  readonly index: number;

  constructor(resource: string, index: number, command: string, message: string) {
    const before = index === 0 ? 'nothing was written' : `the ${index} commands before it took effect`;
    const advice = /same slot|non local key/.test(message)
      ? ' In a cluster, all keys of a batch must be in the slot of the fence. Put the name of the resource, or its hash tag, into each key as {tag}.'
      : '';
    super(
      resource,
      `Redis rejected command ${index} (${command}) of a fenced batch on "${resource}": ${message}; ${before}.${advice}`,
    );
    this.index = index;
    this.outcome = index === 0 ? 'definite' : 'indefinite';
  }
}

/** Nothing was written, because in every attempt another writer changed the data between the read and the write. */
export class ContentionError extends FenceError {
  static override readonly name: string = 'ContentionError';
  readonly code = 'PAWL_CONTENTION';
  override readonly retryable = true;
  readonly attempts: number;

  constructor(resource: string, attempts: number) {
    super(
      resource,
      `"${resource}" was changed by another writer between your read and your write, in all ${attempts} attempts. Try again later, allow more attempts, or use a lock.`,
    );
    this.attempts = attempts;
  }
}

/** A server responded to a read or a conditional write with an unexpected HTTP status. */
export class UnexpectedResponseError extends FenceError {
  static override readonly name: string = 'UnexpectedResponseError';
  readonly code = 'PAWL_UNEXPECTED_RESPONSE';
  override readonly outcome: 'definite' | 'indefinite';
  readonly status: number;

  constructor(resource: string, method: string, status: number) {
    super(
      resource,
      `The server responded to the ${method} of "${resource}" with the unexpected status ${status}.`,
    );
    this.status = status;
    // With a status of 500 or more, the server may have written before it failed.
    this.outcome = method !== 'GET' && status >= 500 ? 'indefinite' : 'definite';
  }
}

/** The response to a write was lost, so the write may or may not have happened. If it did, its token was valid. */
export class WriteUnknownError extends FenceError {
  static override readonly name: string = 'WriteUnknownError';
  readonly code = 'PAWL_WRITE_UNKNOWN';
  override readonly outcome = 'indefinite';

  constructor(resource: string, cause: unknown) {
    super(
      resource,
      `The write to "${resource}" may or may not have been saved, because the response was lost (${messageOf(cause)}). ` +
        'It may also still arrive. If you hold a lock, release it and take it again. Then read the data through the fence before you repeat the write.',
      { cause },
    );
  }
}

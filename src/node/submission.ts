import { type Command, keyOf, namesOf, type Outcome, requestsOf } from '../core/commands.ts';
import type { Version } from '../core/records.ts';
import type { AcquireHints, Reply } from '../protocol/service.ts';

/** The locks and requests that a command may read and write. */
export interface KeySet {
  readonly names: readonly string[];
  readonly requestKeys: readonly string[];
}

export interface Pending {
  readonly command: Command;
  readonly keySet: KeySet;
}

/**
 * Lists the locks and requests that a command uses.
 *
 * @param furtherNames locks that the command also needs. An earlier attempt found them.
 */
export function keySetOf(command: Command, furtherNames: readonly string[] = []): KeySet {
  const named = namesOf(command);
  return {
    names: furtherNames.length === 0 && named.length < 2 ? named : [...new Set([...named, ...furtherNames])],
    requestKeys: requestsOf(command).map(keyOf),
  };
}

/** The outcome of a command, and the version of its commit. The version has no meaning if the command changed nothing. */
export interface Decided<O> {
  readonly outcome: O;
  readonly version: Version;
}

/** A command that waits for its response. */
export class Submission implements Pending {
  readonly command: Command;
  keySet: KeySet;
  /** How often the command has conflicted with writes of other nodes. */
  attempts = 0;
  /** True if the command must have its own write, because a write that it shared with others has failed. */
  unbatched = false;
  /** Set once a suspended store has rejected the command's write, to the end of that suspension on the monotonic clock. */
  suspendedUntilMs: number | undefined = undefined;
  readonly hints: AcquireHints | undefined;
  readonly #reply: Reply<Decided<Outcome>>;
  #isSettled = false;

  /** @param reply if its `answered` throws, its `failed` gets the error */
  constructor(command: Command, reply: Reply<Decided<Outcome>>, hints?: AcquireHints) {
    this.hints = hints;
    this.command = command;
    this.keySet = keySetOf(command);
    this.#reply = reply;
  }

  decided(outcome: Outcome, version: Version): void {
    try {
      this.#reply.answered({ outcome, version });
      this.#isSettled = true;
    } catch (error) {
      this.failed(error);
    }
  }

  /** Reports an error to the caller. Does nothing if the caller already has its response. */
  failed(error: unknown): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#reply.failed(error);
  }
}

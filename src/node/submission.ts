import { type Command, keyOf, namesOf, type Outcome, type OutcomeOf, requestsOf } from '../core/commands.ts';
import type { Version } from '../core/records.ts';

/** The locks and requests that a command may read and write. */
export interface Touch {
  readonly names: readonly string[];
  readonly requestKeys: readonly string[];
}

export interface Pending {
  readonly command: Command;
  readonly touch: Touch;
}

/**
 * Lists the locks and requests that a command uses.
 *
 * @param furtherNames locks that the command also needs. An earlier attempt found them.
 */
export function touchOf(command: Command, furtherNames: readonly string[] = []): Touch {
  const named = namesOf(command);
  return {
    names: furtherNames.length === 0 && named.length < 2 ? named : [...new Set([...named, ...furtherNames])],
    requestKeys: requestsOf(command).map(keyOf),
  };
}

/** Receives the result of a call. Either `answered` or `failed` is called, once. */
export interface Asker {
  answered(answer: unknown): void;
  failed(error: unknown): void;
}

/** Makes the answers for one kind of command, such as all acquires. */
export interface Answering<C extends Command> {
  /** @param version the version of the commit. Has no meaning if the command changed nothing. */
  answer(outcome: OutcomeOf<C>, version: Version, command: C): unknown;
  failed?(command: C): void;
}

/** A command that waits for its answer. */
export class Submission implements Pending {
  readonly command: Command;
  touch: Touch;
  /** How often the command has conflicted with writes of other nodes. */
  attempts = 0;
  /** True if the command must have its own write, because a write that it shared with others has failed. */
  apart = false;
  readonly #answering: Answering<Command>;
  readonly #asker: Asker;
  #hasAnswer = false;

  constructor(command: Command, answering: Answering<never>, asker: Asker) {
    this.command = command;
    this.touch = touchOf(command);
    this.#answering = answering;
    this.#asker = asker;
  }

  decided(outcome: Outcome, version: Version): void {
    try {
      this.#asker.answered(this.#answering.answer(outcome, version, this.command));
      this.#hasAnswer = true;
    } catch (error) {
      this.failed(error);
    }
  }

  /** Reports an error to the caller. Does nothing if the caller already has its answer. */
  failed(error: unknown): void {
    if (this.#hasAnswer) return;
    this.#hasAnswer = true;
    this.#answering.failed?.(this.command);
    this.#asker.failed(error);
  }
}

import { isConnectionError } from '../adapters/errors.ts';
import { commitFailure } from '../database/commit-failure.ts';
import { TransactionEndedError } from '../errors/fence-errors.ts';
import type { Checks } from './bearer.ts';
import { type Ending, usedAfterEnd } from './statement-guard.ts';

type Send = (text: string) => PromiseLike<unknown>;

/** What a dialect sends around the library's COMMIT or ROLLBACK, if the adapter can intercept those. */
export interface CommitSteps {
  /** Runs after the library's hooks, right before the commit. */
  beforeCommit?(send: Send): PromiseLike<unknown>;
  /** Runs after the commit or the rollback, before the library releases the connection. */
  afterEnd?(send: Send): PromiseLike<unknown>;
}

/** Tracks the progress of a fenced transaction's commit, which determines what an error from the library means. */
export class Commit {
  readonly #checks: Checks;
  readonly #resource: string;
  readonly #steps: CommitSteps;
  /** `early` until the callback succeeds, then `due` until the database has confirmed the commit. */
  #state: 'early' | 'due' | 'answered' = 'early';
  /** Whether we intercept the library's COMMIT. If so, the library's other errors come from its hooks. */
  #isIntercepted = false;
  #isLost = false;
  #hasBegun = false;
  #failure: { readonly error: unknown } | undefined;

  constructor(checks: Checks, steps: CommitSteps) {
    this.#checks = checks;
    this.#resource = checks[0].resource;
    this.#steps = steps;
  }

  get hasResponse(): boolean {
    return this.#state === 'answered';
  }

  /** Whether the `COMMIT` may be on its way. From then on, nothing may interrupt the connection. */
  get hasBegun(): boolean {
    return this.#hasBegun;
  }

  /** @throws the reason of the signal, if `maxHoldMs` is over */
  begin(): void {
    this.#checks[0].signal?.throwIfAborted();
    this.#hasBegun = true;
  }

  allow(): void {
    if (this.#state === 'early') this.#state = 'due';
  }

  /** Waits for the response to a commit. @throws the error for the user */
  async awaitResponse<T>(sent: PromiseLike<T>): Promise<T> {
    try {
      const response = await sent;
      this.#state = 'answered';
      return response;
    } catch (error) {
      throw commitFailure(this.#resource, error);
    }
  }

  interceptEnding(sendPast: Send, hasHooks: boolean): Ending {
    this.#isIntercepted = true;
    // If this fails, the connection is broken, and the transaction has ended all the same.
    const ignoreFailure = (sent: PromiseLike<unknown> | undefined) => Promise.resolve(sent).catch(() => {});
    const withCleanup = async <T>(end: () => PromiseLike<T>): Promise<T> => {
      try {
        return await end();
      } finally {
        await ignoreFailure(this.#steps.afterEnd?.(sendPast));
      }
    };
    return {
      hasHooks,
      commit: (send, stopped) =>
        withCleanup(async () => {
          try {
            if (stopped !== undefined || this.#state === 'early')
              throw stopped ?? usedAfterEnd(this.#resource);
            this.begin();
            await this.#steps.beforeCommit?.(sendPast);
          } catch (error) {
            this.#failure = { error: failureBeforeCommit(this.#resource, error) };
            // After a failed commit, some libraries release the connection without rolling back.
            await ignoreFailure(sendPast('ROLLBACK'));
            throw error;
          }
          this.#failure = undefined;
          const sent = Promise.resolve(send());
          await this.awaitResponse(sent).catch((error) => {
            this.#failure = { error };
          });
          // The library gets its own error.
          return sent;
        }),
      rollback: (send) =>
        withCleanup(send).catch((error) => {
          this.#isLost = isConnectionError(error);
          throw error;
        }),
    };
  }

  /** Converts an error from the library's transaction into the one for the user. Returns `undefined` if it has committed anyway. */
  failureFor(error: unknown): { readonly error: unknown } | undefined {
    if (this.#failure !== undefined) return this.#failure;
    if (this.#state === 'early' || this.#isLost) return { error: failureBeforeCommit(this.#resource, error) };
    if (this.#isIntercepted) return { error };
    if (this.#state === 'due') return { error: commitFailure(this.#resource, error) };
    // The fence has committed, and the library's own COMMIT had nothing left to do.
    return isConnectionError(error) ? undefined : { error };
  }
}

function failureBeforeCommit(resource: string, error: unknown): unknown {
  return isConnectionError(error) ? new TransactionEndedError(resource, error) : error;
}

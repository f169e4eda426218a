import type { Driver } from '../../adapters/mongodb.ts';
import { abortOther } from '../../adapters/mongodb-abort.ts';
import { warnOnce } from '../../runtime/warnings.ts';
import type { Stored } from './tokens.ts';

/** Aborts transactions that still lock a fence's document after their holder's lease has ended. */
export class Eviction {
  readonly #client: Driver;
  /** Why the server rejected the last `killSessions`, if it did. */
  #killError: string | undefined;

  constructor(client: Driver) {
    this.#client = client;
  }

  /** Tries to abort the transactions, and never rejects. If they survive, the caller keeps waiting, and calls {@link warn}. */
  async end({ sessions, transactions }: Pick<Stored, 'sessions' | 'transactions'>): Promise<void> {
    // An empty list would kill all sessions of the database user.
    if (sessions.length === 0) return;
    try {
      await this.#client.db('admin').command({ killSessions: sessions }, { readPreference: 'primary' });
      this.#killError = undefined;
    } catch (error) {
      this.#killError = String((error as Error).message);
      // Most of these have ended already.
      await Promise.allSettled(transactions.map((each) => abortOther(this.#client, each)));
    }
  }

  warn(collection: string): void {
    const why =
      this.#killError === undefined
        ? 'It may belong to another database user. Let all holders connect as the same user, or grant them killAnySession'
        : `MongoDB rejected killSessions (${this.#killError}), and the transaction was started with another user or serverApi`;
    warnOnce(
      'PAWL_FENCE_STALLED',
      `The fence in ${collection} cannot end the transaction of an earlier holder, so writes wait until MongoDB ends it, by default for up to 90 s. ${why}.`,
    );
  }
}

import type { Document } from 'mongodb';
import type { Clock } from '../../clock.ts';
import { codeOf, UNAUTHORIZED } from './failures.ts';

/** A transaction that has waited this long for its client, in ms, counts as stalled. The work of a slow server does not count. */
export const STALLED_MS = 500;
/** Shortest pause between two searches for stalled transactions, in ms. */
const PAUSE_MS = 100;

/**
 * Rolls back the transactions of engines that were stopped, killed or cut off. MongoDB does not notice that, and lets such a
 * transaction keep its documents for a minute. A rollback is always safe: an engine that still runs tries again.
 */
export class Eviction {
  readonly #appName: string;
  readonly #clock: Clock;
  readonly #admin: (command: Document) => Promise<Document>;
  /** Every account may see and kill its own sessions. Those of other accounts need the rights `inprog` and `killAnySession`. */
  #allUsers = true;
  #nextMs = Number.NEGATIVE_INFINITY;

  /**
   * @param appName what the engines of this store, and no other clients, call themselves.
   * @param admin sends a command to the database `admin`.
   */
  constructor(appName: string, clock: Clock, admin: (command: Document) => Promise<Document>) {
    this.#appName = appName;
    this.#clock = clock;
    this.#admin = admin;
  }

  /** Call this while a write is blocked. Never rejects: the blocked write reports its own error. */
  async ask(): Promise<void> {
    if (this.#clock.monotonicMs() < this.#nextMs) return;
    this.#nextMs = Number.POSITIVE_INFINITY;
    await this.evict().catch(() => {});
    this.#nextMs = this.#clock.monotonicMs() + PAUSE_MS;
  }

  /** @throws errors of the driver */
  async evict(): Promise<void> {
    const stalled = {
      type: 'idleSession',
      appName: this.#appName,
      'transaction.timeInactiveMicros': { $gte: STALLED_MS * 1000 },
    };
    const pipeline = [
      { $currentOp: { allUsers: this.#allUsers, idleSessions: true } },
      { $match: stalled },
      { $replaceWith: '$lsid' },
    ];
    try {
      const { cursor } = await this.#admin({ aggregate: 1, pipeline, cursor: {} });
      // An empty list would kill all sessions of the account.
      if (cursor.firstBatch.length > 0) await this.#admin({ killSessions: cursor.firstBatch });
    } catch (error) {
      if (codeOf(error) !== UNAUTHORIZED || !this.#allUsers) throw error;
      this.#allUsers = false;
      await this.evict();
    }
  }
}

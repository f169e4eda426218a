import type { Document, MongoClient } from 'mongodb';
import type { Driver } from '../../adapters/mongodb.ts';
import { abortOther } from '../../adapters/mongodb-abort.ts';
import { messageOf } from '../../errors/message-of.ts';
import { type Clock, sleep } from '../../runtime/clock.ts';
import { TaskLimit } from '../../runtime/task-limit.ts';
import { codeOf, UNAUTHORIZED } from './failures.ts';
import { send } from './send.ts';

/** A transaction that has waited this long for its client, in ms, counts as stalled. The work of a slow server does not count. */
export const STALLED_MS = 500;
/** Shortest delay between two searches for stalled transactions, in ms. */
const DELAY_MS = 100;
/** The maximum number of logical sessions that one search probes, in total and concurrently. */
const MAX_PROBES = 100;
const MAX_CONCURRENT_PROBES = 2;

export interface EvictionOptions {
  /** The application name that identifies this store's engines to the server. No other client uses it. */
  readonly appName: string;
  readonly database: string;
  readonly collection: string;
  readonly clock: Clock;
  readonly client: () => Promise<MongoClient>;
}

/**
 * Rolls back the transactions of engines that were stopped, killed or cut off. MongoDB does not notice that, and lets such a
 * transaction keep its documents for a minute. A rollback is always safe: an engine that still runs tries again.
 */
export class Eviction {
  /** Why the server rejected the last attempt to find or kill stalled transactions. */
  rejection: string | undefined;
  readonly #options: EvictionOptions;
  /**
   * Whether to search all users' sessions, which needs `inprog` and `killAnySession`. A user can usually see and kill their
   * own.
   */
  #allUsers = true;
  #nextMs = Number.NEGATIVE_INFINITY;

  constructor(options: EvictionOptions) {
    this.#options = options;
  }

  /**
   * Rolls back stalled transactions. Call it while a write is blocked. It never rejects, because the blocked write reports its
   * own error, along with {@link rejection}.
   */
  async evictStalled(): Promise<void> {
    const { clock } = this.#options;
    if (clock.monotonicMs() < this.#nextMs) return;
    this.#nextMs = Number.POSITIVE_INFINITY;
    try {
      await this.#kill([]);
      this.rejection = undefined;
    } catch (error) {
      this.rejection = messageOf(error).replace(/ to execute command .*/s, '');
      if (!Number.isNaN(codeOf(error))) await this.#abortKnown().catch(() => {});
    }
    this.#nextMs = clock.monotonicMs() + DELAY_MS;
  }

  /** Tries the commands that find and end every stalled transaction. @throws errors of the driver */
  async check(): Promise<void> {
    const session = (await this.#options.client()).startSession();
    await this.#kill([{ ...session.id }]).finally(() => session.endSession());
  }

  /** @param others logical sessions to kill beside the stalled ones. */
  async #kill(others: readonly Document[]): Promise<void> {
    const client = await this.#options.client();
    const stalled = {
      type: 'idleSession',
      appName: this.#options.appName,
      'transaction.timeInactiveMicros': { $gte: STALLED_MS * 1000 },
    };
    const pipeline = [
      { $currentOp: { allUsers: this.#allUsers, idleSessions: true } },
      { $match: stalled },
      { $replaceWith: '$lsid' },
    ];
    try {
      const { cursor } = await send(client, 'admin', { aggregate: 1, pipeline, cursor: {} });
      const killSessions = [...cursor.firstBatch, ...others];
      // An empty list would kill all sessions of the database user.
      if (killSessions.length > 0) await send(client, 'admin', { killSessions });
    } catch (error) {
      if (codeOf(error) !== UNAUTHORIZED || !this.#allUsers) throw error;
      this.#allUsers = false;
      await this.#kill(others);
    }
  }

  /**
   * The fallback for servers without `$currentOp` or `killSessions`, such as small Atlas clusters. Each Pawl session lists its
   * engine's logical sessions. We look up their latest transactions, and abort those that are still open after a while.
   */
  async #abortKnown(): Promise<void> {
    const { database, collection, clock } = this.#options;
    const client = await this.#options.client();
    const pipeline = [
      { $match: { renewedMs: { $gte: 0 } } },
      { $unwind: '$lsids' },
      { $group: { _id: '$lsids' } },
      { $sample: { size: MAX_PROBES } },
    ];
    const { cursor } = await send(client, database, { aggregate: collection, pipeline, cursor: {} });
    const ids: unknown[] = cursor.firstBatch.map(({ _id }: Document) => _id);
    const taskLimit = new TaskLimit(MAX_CONCURRENT_PROBES);
    // No command returns a session's latest transaction number, but the error for aborting a higher number includes it.
    const rejections = await Promise.all(
      ids.map((id) => taskLimit.run(() => abort(client, id, Number.MAX_SAFE_INTEGER))),
    );
    await sleep(clock, STALLED_MS);
    const aborts = ids.map((id, i) => {
      const number = /active transaction number is (\d+)/.exec(rejections[i] ?? '')?.[1];
      return number && taskLimit.run(() => abort(client, id, Number(number)));
    });
    await Promise.all(aborts);
  }
}

/** @returns the server's error message if there is no such open transaction. */
function abort(client: MongoClient, id: unknown, number: number): Promise<string | undefined> {
  return abortOther(client as Driver, { id: { id }, number }).then(() => undefined, messageOf);
}

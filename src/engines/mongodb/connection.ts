import { createHash } from 'node:crypto';
import type { ClientSession, Document, MongoClient } from 'mongodb';
import { ClosedError } from '../../errors/index.ts';
import { messageOf } from '../../errors/message-of.ts';
import { isError } from '../../runtime/builtins.ts';
import { type Clock, disposable, sleep, within } from '../../runtime/clock.ts';
import { TaskLimit } from '../../runtime/task-limit.ts';
import { RESPONSE_TIMEOUT_MS, unavailable, withResponseTimeout } from '../failures.ts';
import { LastResponse } from '../last-response.ts';
import { Reconnection } from '../reconnection.ts';
import { Eviction, STALLED_MS } from './eviction.ts';
import { isAborted, isConflict, isNotPrimary, isRejection, isTransient, toPawlError } from './failures.ts';
import { ownClient } from './own-client.ts';
import { SERVER_TIMEOUT_MS, send, TIMEOUT_MARGIN_MS } from './send.ts';

const MAX_CONCURRENT_TRANSACTIONS = 4;
/** Leaves one connection for commits, one for the change stream and two for renewals, no matter how many transactions wait. */
const POOL_SIZE = MAX_CONCURRENT_TRANSACTIONS + 4;
/** The driver closes a connection that was idle for this long, in ms, before a gateway would drop it. */
const IDLE_MS = 20_000;
/**
 * How many of the driver's pooled logical sessions a transaction might get next. The driver reuses the most recent ones first,
 * and renewals and the change stream take some too.
 */
const NEXT_LSIDS = 4;
/** The maximum number of retries after a broken connection, a new primary or an eviction. */
const RETRIES = 2;
/** A transaction is retried after at least this many conflicts, however long that takes, because the winner is random. */
const MIN_CONFLICT_RETRIES = 100;
const MAX_DELAY_MS = 16;
/** How long `close` waits for an unresponsive server, in ms. */
const CLOSE_TIMEOUT_MS = 500;

/** `j` makes each member flush, whatever `writeConcernMajorityJournalDefault` says. */
export const DURABLY = { w: 'majority', j: true } as const;

/** Sends one command. */
export type Run = (command: Document) => Promise<Document>;

export interface Transaction {
  readonly run: Run;
  /**
   * Skips the commit of a transaction that has written nothing. The result arrives sooner, but may come from a primary that was
   * just replaced.
   */
  abandon(): void;
}

/** One call of the engine, over all its attempts. */
interface Call {
  /** Whether the store may have changed. */
  mayHaveWritten: boolean;
  /** Whether the caller has got an error. Then nothing more is sent. */
  isOver: boolean;
  /** Why the last attempt failed. */
  failure?: unknown;
}

/** The engine's own connections to one database. A call fails if it has no response in time, and throws only errors of Pawl. */
export class Connection {
  readonly database: string;
  readonly eviction: Eviction;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #clients: Reconnection<MongoClient>;
  readonly #taskLimit = new TaskLimit(MAX_CONCURRENT_TRANSACTIONS);
  readonly #commitLimit = new TaskLimit(1);
  readonly #lastResponse: LastResponse;
  readonly #inTransaction = new Set<ClientSession>();
  #client: MongoClient | undefined;
  #hasLoggedIn = false;
  #isClosed = false;

  /**
   * @param appClient the client whose servers and credentials to use.
   * @param timeoutMs how long a {@link command} may take.
   */
  constructor(
    appClient: MongoClient,
    database: string,
    collection: string,
    clock: Clock,
    timeoutMs = RESPONSE_TIMEOUT_MS,
  ) {
    const appName = `pawl ${createHash('sha256').update(`${database}.${collection}`).digest('hex').slice(0, 12)}`;
    this.database = database;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#lastResponse = new LastResponse(clock);
    this.eviction = new Eviction({ appName, database, collection, clock, client: () => this.client() });
    this.#clients = new Reconnection({
      clock,
      isNeeded: () => false,
      open: async () => {
        const client = ownClient(appClient, {
          appName,
          maxPoolSize: POOL_SIZE,
          maxIdleTimeMS: Math.min(appClient.options.maxIdleTimeMS || IDLE_MS, IDLE_MS),
          connectTimeoutMS: RESPONSE_TIMEOUT_MS,
          socketTimeoutMS: timeoutMs,
          serverSelectionTimeoutMS: SERVER_TIMEOUT_MS,
          waitQueueTimeoutMS: SERVER_TIMEOUT_MS,
          minHeartbeatFrequencyMS: 100,
        });
        this.#client = client;
        await client.connect();
        this.#lastResponse.markAlive();
        // The driver goes on connecting after `close`.
        if (this.#isClosed) await client.close();
        return client;
      },
    });
  }

  /** @throws errors of the driver */
  async client(): Promise<MongoClient> {
    if (this.#isClosed) throw new ClosedError('The MongoDB engine');
    const client = await this.#clients.get();
    if (await this.#lastResponse.isAlive(() => send(client, this.database, { ping: 1 }))) return client;
    this.#replace(client);
    return this.client();
  }

  /** The ids of the logical sessions that this engine's transactions use now, and will use next. See `eviction.ts`. */
  lsids(): unknown[] {
    const next = Array.from({ length: NEXT_LSIDS }, () => this.#client?.startSession() ?? []).flat();
    const ids = [...this.#inTransaction, ...next].flatMap((session) => session.id?.id ?? []);
    for (const session of next.reverse()) session.endSession().catch(() => {});
    return ids;
  }

  /** Sends a command outside any transaction, bypassing the concurrency limit. It must be safe to retry. */
  readonly command: Run = (command) => {
    const writes = 'writeConcern' in command;
    return this.#call(async (client, call) => {
      const before = call.mayHaveWritten;
      call.mayHaveWritten = writes;
      // Outside a transaction, a write waits for the transaction that has its document.
      const evict = () => void this.eviction.evictStalled();
      using _timer = disposable(writes ? this.#clock.setTimer(STALLED_MS, evict) : undefined);
      try {
        return await send(client, this.database, {
          ...command,
          maxTimeMS: this.#timeoutMs - TIMEOUT_MARGIN_MS,
        });
      } catch (error) {
        if (isRejection(error)) call.mayHaveWritten = before;
        throw error;
      }
    });
  };

  /**
   * Runs `callback` on one snapshot, and commits it with a majority. Runs it again if another transaction has written one of
   * the same documents since the snapshot. MongoDB also waits for a majority if `callback` has only read, so a replaced primary
   * cannot respond.
   */
  transaction<T>(callback: (transaction: Transaction) => Promise<T>): Promise<T> {
    return this.#untilNoConflict(this.#taskLimit, callback);
  }

  /**
   * A {@link transaction} that never overlaps another commit of this engine, because commits for the same session would
   * conflict.
   */
  commit<T>(callback: (transaction: Transaction) => Promise<T>): Promise<T> {
    return this.#untilNoConflict(this.#commitLimit, callback);
  }

  /** Closes the connections until the next call. */
  disconnect(): void {
    if (this.#client !== undefined) this.#replace(this.#client);
  }

  /** @param last a command that should reach the server first. */
  async close(last: Promise<void> = Promise.resolve()): Promise<void> {
    this.#isClosed = true;
    await within(this.#clock, CLOSE_TIMEOUT_MS, last);
    await within(this.#clock, CLOSE_TIMEOUT_MS, Promise.allSettled([this.#client?.close()]));
  }

  /**
   * Retries a transaction after write conflicts, because MongoDB fails it instead of making it wait. A conflict shows that the
   * server is responding, so each retry gets the full timeout.
   */
  async #untilNoConflict<T>(
    taskLimit: TaskLimit,
    callback: (transaction: Transaction) => Promise<T>,
  ): Promise<T> {
    const fromMs = this.#clock.monotonicMs();
    for (let conflicts = 0; ; conflicts += 1) {
      try {
        return await this.#call((client, call) => taskLimit.run(() => this.#attempt(client, call, callback)));
      } catch (error) {
        const blockedMs = this.#clock.monotonicMs() - fromMs;
        const isHopeless = conflicts >= MIN_CONFLICT_RETRIES && blockedMs >= RESPONSE_TIMEOUT_MS;
        if (!isConflict(error)) throw error;
        if (isHopeless) throw this.#withEvictionFailure(error);
        if (blockedMs >= STALLED_MS) await this.eviction.evictStalled();
        if (conflicts > 0) await sleep(this.#clock, Math.random() * Math.min(2 ** conflicts, MAX_DELAY_MS));
      }
    }
  }

  #withEvictionFailure(conflict: unknown): unknown {
    const { rejection } = this.eviction;
    if (rejection === undefined) return conflict;
    const { cause } = conflict as Error;
    const advice = `Another transaction is blocking the locks, and Pawl could not abort it (${rejection}). MongoDB aborts it within 90 s.`;
    return unavailable('MongoDB', messageOf(cause), 'definite', cause, advice);
  }

  async #attempt<T>(
    client: MongoClient,
    call: Call,
    callback: (transaction: Transaction) => Promise<T>,
  ): Promise<T> {
    const session = client.startSession({ causalConsistency: false });
    this.#inTransaction.add(session);
    let [commits, writes] = [true, false];
    const run: Run = (command) => {
      writes ||= !('aggregate' in command);
      return call.isOver ? Promise.reject(call.failure) : send(client, this.database, command, session);
    };
    const abandon = () => {
      commits = false;
    };
    try {
      session.startTransaction({
        // In a replica set, `local` also reads from one snapshot, but from a newer one than `snapshot`, so it has fewer
        // conflicts.
        readConcern: 'local',
        writeConcern: DURABLY,
        maxCommitTimeMS: SERVER_TIMEOUT_MS,
      });
      const result = await callback({ run, abandon });
      if (!commits || call.isOver) return result;
      call.mayHaveWritten = writes;
      await session.commitTransaction();
      return result;
    } catch (error) {
      call.failure = error;
      if (isAborted(error)) call.mayHaveWritten = false;
      else if (call.mayHaveWritten) call.isOver = true;
      throw error;
    } finally {
      const ending = endQuickly(session).then(() => this.#inTransaction.delete(session));
      if (commits) await ending;
    }
  }

  async #call<T>(attempt: (client: MongoClient, call: Call) => Promise<T>): Promise<T> {
    const call: Call = { mayHaveWritten: false, isOver: false };
    try {
      const lastFailure = (why: string) => (isError(call.failure) ? call.failure : new Error(why));
      return await withResponseTimeout(
        this.#clock,
        this.#withRetries(attempt, call),
        lastFailure,
        this.#timeoutMs,
      );
    } catch (error) {
      call.isOver = true;
      throw toPawlError(error, call.mayHaveWritten ? 'indefinite' : 'definite', this.#hasLoggedIn);
    }
  }

  async #withRetries<T>(attempt: (client: MongoClient, call: Call) => Promise<T>, call: Call): Promise<T> {
    for (let retries = 0; !call.isOver; retries += 1) {
      const client = await this.client();
      if (call.isOver) break;
      try {
        const result = await attempt(client, call);
        this.#lastResponse.markAlive();
        this.#hasLoggedIn = true;
        return result;
      } catch (error) {
        call.failure = error;
        // With `directConnection`, the driver stays with a former primary, although the address may point at the new one.
        if (isNotPrimary(error) && client.options.directConnection) this.#replace(client);
        if (!isTransient(error) || retries === RETRIES) break;
      }
    }
    throw call.failure;
  }

  #replace(client: MongoClient): void {
    if (client !== this.#client) return;
    this.#client = undefined;
    this.#clients.lost();
    client.close().catch(() => {});
  }
}

/** Ends the session and rolls back anything uncommitted. If that fails, the transaction is evicted once it blocks another one. */
function endQuickly(session: ClientSession): Promise<void> {
  // The driver would let the rollback wait for a majority too, and has no option against that.
  Object.assign(Reflect.get(session, 'transaction')?.options ?? {}, { writeConcern: { w: 1 } });
  return session.endSession().catch(() => {});
}

import { createHash } from 'node:crypto';
import type { ClientSession, Document, MongoClient } from 'mongodb';
import { isError } from '../../builtins.ts';
import { type Clock, sleep, within } from '../../clock.ts';
import { ClosedError } from '../../errors.ts';
import { ANSWER_LIMIT_MS, inTime } from '../failures.ts';
import { Reconnection } from '../reconnection.ts';
import { Eviction, STALLED_MS } from './eviction.ts';
import { isAborted, isConflict, isNotPrimary, isRefusal, isTransient, toPawlError } from './failures.ts';
import { ownClient } from './own-client.ts';
import { Turns } from './turns.ts';

const TRANSACTIONS_AT_ONCE = 4;
/** So there is a connection for commits, one for the change stream and two for renewals, however many transactions wait. */
const POOL_SIZE = TRANSACTIONS_AT_ONCE + 4;
/** The server and the driver give up this much earlier than Pawl does, in ms. */
const EARLIER_MS = 500;
const WORK_LIMIT_MS = ANSWER_LIMIT_MS - EARLIER_MS;
/** The maximum number of retries after a broken connection, a new primary or an eviction. */
const RETRIES = 2;
/** However long they take, a transaction has this many retries after conflicts. Which of several wins is a matter of chance. */
const LEAST_CONFLICTS = 100;
const LONGEST_PAUSE_MS = 16;
/** Longest wait for a silent server at the end, in ms. */
const CLOSE_MS = 500;

/** `j` makes each member flush, whatever `writeConcernMajorityJournalDefault` says. */
export const DURABLY = { w: 'majority', j: true } as const;

/** Sends one command. */
export type Run = (command: Document) => Promise<Document>;

export interface Transaction {
  readonly run: Run;
  /** Call this instead of writing. Nothing waits for the transaction's end, so the result comes sooner, but may be from a primary that was just replaced. */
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

/** The engine's own connections to one database. A call fails if it has no answer in time, and throws only errors of Pawl. */
export class Connection {
  readonly database: string;
  readonly eviction: Eviction;
  readonly #clock: Clock;
  readonly #limitMs: number;
  readonly #clients: Reconnection<MongoClient>;
  readonly #turns = new Turns(TRANSACTIONS_AT_ONCE);
  readonly #commitTurn = new Turns(1);
  #client: MongoClient | undefined;
  #isClosed = false;

  /**
   * @param model the client whose servers and account to use.
   * @param limitMs how long a {@link command} may take.
   */
  constructor(
    model: MongoClient,
    database: string,
    collection: string,
    clock: Clock,
    limitMs = ANSWER_LIMIT_MS,
  ) {
    const appName = `pawl ${createHash('sha256').update(`${database}.${collection}`).digest('hex').slice(0, 12)}`;
    this.database = database;
    this.#clock = clock;
    this.#limitMs = limitMs;
    this.eviction = new Eviction(appName, clock, async (command) =>
      send(await this.client(), 'admin', command),
    );
    this.#clients = new Reconnection({
      clock,
      isNeeded: () => false,
      open: async () => {
        const client = ownClient(model, {
          appName,
          maxPoolSize: POOL_SIZE,
          connectTimeoutMS: ANSWER_LIMIT_MS,
          socketTimeoutMS: limitMs,
          serverSelectionTimeoutMS: WORK_LIMIT_MS,
          waitQueueTimeoutMS: WORK_LIMIT_MS,
          minHeartbeatFrequencyMS: 100,
        });
        this.#client = client;
        await client.connect();
        // The driver goes on connecting after `close`.
        if (this.#isClosed) await client.close();
        return client;
      },
    });
  }

  /** @throws errors of the driver */
  async client(): Promise<MongoClient> {
    if (this.#isClosed) throw new ClosedError('The MongoDB engine');
    return this.#clients.get();
  }

  /** Sends a command outside any transaction, and without waiting for a turn. It must be safe to repeat. */
  readonly command: Run = (command) => {
    const writes = 'writeConcern' in command;
    return this.#call(async (client, call) => {
      const before = call.mayHaveWritten;
      call.mayHaveWritten = writes;
      // Outside a transaction, a write waits for the transaction that has its document.
      const timer = writes ? this.#clock.setTimer(STALLED_MS, () => void this.eviction.ask()) : undefined;
      try {
        return await send(client, this.database, { ...command, maxTimeMS: this.#limitMs - EARLIER_MS });
      } catch (error) {
        if (isRefusal(error)) call.mayHaveWritten = before;
        throw error;
      } finally {
        timer?.cancel();
      }
    });
  };

  /**
   * Runs `work` on one snapshot, and commits it with a majority. Runs it again if another transaction has written one of the same
   * documents since the snapshot. MongoDB also waits for a majority if `work` has only read, so a replaced primary cannot answer.
   */
  transaction<T>(work: (transaction: Transaction) => Promise<T>): Promise<T> {
    return this.#untilNoConflict(this.#turns, work);
  }

  /** A {@link transaction} that never runs beside another commit of this engine. Commits for the same session would conflict. */
  commit<T>(work: (transaction: Transaction) => Promise<T>): Promise<T> {
    return this.#untilNoConflict(this.#commitTurn, work);
  }

  /** @param last a command that should reach the server first. */
  async close(last: Promise<void> = Promise.resolve()): Promise<void> {
    this.#isClosed = true;
    await within(this.#clock, CLOSE_MS, last);
    await within(this.#clock, CLOSE_MS, Promise.allSettled([this.#client?.close()]));
  }

  /** In MongoDB, a transaction does not wait for another one, but fails. That is an answer, so each retry has the whole time limit. */
  async #untilNoConflict<T>(turns: Turns, work: (transaction: Transaction) => Promise<T>): Promise<T> {
    const fromMs = this.#clock.monotonicMs();
    for (let conflicts = 0; ; conflicts += 1) {
      try {
        return await this.#call((client, call) => turns.run(() => this.#attempt(client, call, work)));
      } catch (error) {
        const blockedMs = this.#clock.monotonicMs() - fromMs;
        const isHopeless = conflicts >= LEAST_CONFLICTS && blockedMs >= ANSWER_LIMIT_MS;
        if (!isConflict(error) || isHopeless) throw error;
        if (blockedMs >= STALLED_MS) await this.eviction.ask();
        if (conflicts > 0)
          await sleep(this.#clock, Math.random() * Math.min(2 ** conflicts, LONGEST_PAUSE_MS));
      }
    }
  }

  async #attempt<T>(
    client: MongoClient,
    call: Call,
    work: (transaction: Transaction) => Promise<T>,
  ): Promise<T> {
    const session = client.startSession({ causalConsistency: false });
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
        // In a replica set, this is one snapshot too. It is newer than that of `snapshot`, and so has fewer conflicts.
        readConcern: 'local',
        writeConcern: DURABLY,
        maxCommitTimeMS: WORK_LIMIT_MS,
      });
      const result = await work({ run, abandon });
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
      const ending = endQuickly(session);
      if (commits) await ending;
    }
  }

  async #call<T>(attempt: (client: MongoClient, call: Call) => Promise<T>): Promise<T> {
    const call: Call = { mayHaveWritten: false, isOver: false };
    try {
      const lastFailure = (why: string) => (isError(call.failure) ? call.failure : new Error(why));
      return await inTime(this.#clock, this.#repeat(attempt, call), lastFailure, this.#limitMs);
    } catch (error) {
      call.isOver = true;
      throw toPawlError(error, call.mayHaveWritten ? 'indefinite' : 'definite');
    }
  }

  async #repeat<T>(attempt: (client: MongoClient, call: Call) => Promise<T>, call: Call): Promise<T> {
    for (let retries = 0; !call.isOver; retries += 1) {
      const client = await this.client();
      try {
        return await attempt(client, call);
      } catch (error) {
        call.failure = error;
        if (isNotPrimary(error)) this.#leave(client);
        if (!isTransient(error) || retries === RETRIES) break;
      }
    }
    throw call.failure;
  }

  /** With `directConnection`, the driver keeps its connections to a former primary, although the address may point at the new one. */
  #leave(client: MongoClient): void {
    if (!client.options.directConnection || client !== this.#client) return;
    this.#client = undefined;
    this.#clients.lost();
    client.close().catch(() => {});
  }
}

/** Rolls back what is not committed. If that fails, the transaction is evicted when it is in somebody's way. */
function endQuickly(session: ClientSession): Promise<void> {
  // The driver would let the rollback wait for a majority too, and has no option against that.
  Object.assign(Reflect.get(session, 'transaction')?.options ?? {}, { writeConcern: { w: 1 } });
  return session.endSession().catch(() => {});
}

/** Sends a command, which the server ends after {@link WORK_LIMIT_MS} by default. @throws errors of the driver, also for a refused write */
export async function send(
  client: MongoClient,
  database: string,
  command: Document,
  session?: ClientSession,
): Promise<Document> {
  // Not `useBigInt64`: the driver's monitor takes a counter from error replies, and a bigint there ends the process.
  const options = { promoteLongs: false, ...(session && { session }) };
  const answer = await client
    .db(database)
    .command({ ...command, maxTimeMS: command.maxTimeMS ?? WORK_LIMIT_MS }, options);
  const refusal = answer.writeErrors?.[0] ?? answer.writeConcernError;
  if (refusal !== undefined) throw Object.assign(new Error(refusal.errmsg), { code: refusal.code });
  return answer;
}

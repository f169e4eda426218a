import { randomInt } from 'node:crypto';
import { InvalidArgumentError } from '../../errors/index.ts';
import { sleep } from '../../runtime/clock.ts';
import { type CommitResult, type ConditionalWrite, changesNothing, whyRejected } from '../engine.ts';
import { allOrError } from '../failures.ts';
import { errorForCode, unavailable } from './failures.ts';
import { Floor } from './floor.ts';
import type { Folders } from './folders.ts';
import { pathOfKey } from './keys.ts';
import { counterOf, type Layout } from './layout.ts';
import { MAX_REQUEST_BYTES, type MainConnection } from './main-connection.ts';
import { ANY_VERSION, CODE, EMPTY, setOperation } from './protocol.ts';
import {
  cacheCommitted,
  isReady,
  type MissingInboxes,
  rejectionOf,
  type Transaction,
  toTransaction,
} from './transaction.ts';
import { ReadSet, View } from './view.ts';
import type { WriteCounters } from './write-counters.ts';

/** The maximum number of writes that are sent together. */
const MAX_BATCH_SIZE = 512;
/** The maximum number of attempts for one write. A write is tried again if it failed only because another write was faster. */
const MAX_ATTEMPTS = 100;
/** The number of attempts for a write before Pawl begins to pause between them. */
const IMMEDIATE_RETRIES = 3;
/** Error codes that do not report why a write failed. A read must find out the reason. */
const CONFLICT_CODES: ReadonlySet<number> = new Set([CODE.noNode, CODE.nodeExists, CODE.badVersion]);

interface Task {
  readonly write: ConditionalWrite;
  missingInboxes: MissingInboxes | undefined;
  attempts: number;
  settled: boolean;
  resolve(result: CommitResult): void;
  reject(error: unknown): void;
}

export interface CommitsOptions {
  readonly main: MainConnection;
  readonly layout: Layout;
  readonly counters: WriteCounters;
  readonly folders: Folders;
}

/**
 * Commits each write as one ZooKeeper transaction, in rounds.
 *
 * 1. Pick the queued writes that don't depend on each other.
 * 2. If the cache can't confirm a write's conditions, read its keys and their counters (see `write-counters.ts`).
 * 3. Send the transactions together. Each checks the floor, its sessions and its counters, and then applies its changes. Its
 *    version is its zxid plus the floor's offset.
 * 4. If a transaction fails, read to find out why. Report a real conflict or an ended session, and otherwise retry in the next
 *    round.
 */
export class Commits {
  /** The offset between transaction ids and versions, as it was last read from ZooKeeper. */
  floor: Floor | undefined;
  readonly #options: CommitsOptions;
  #queue: Task[] = [];
  #running = false;

  constructor(options: CommitsOptions) {
    this.#options = options;
  }

  /**
   * Commits a batch of writes.
   *
   * @throws InvalidArgumentError if a write is too large. Then nothing has happened.
   * @throws EngineUnavailableError
   */
  async commit(batch: readonly ConditionalWrite[]): Promise<CommitResult[]> {
    for (const write of batch) checkSize(this.#options.layout, write);
    const responses = batch.map((write) => {
      const { promise, resolve, reject } = Promise.withResolvers<CommitResult>();
      this.#queue.push({ write, missingInboxes: undefined, attempts: 0, settled: false, resolve, reject });
      return promise;
    });
    if (!this.#running) {
      this.#running = true;
      void this.#run();
    }
    return allOrError(await Promise.allSettled(responses), []);
  }

  async #run(): Promise<void> {
    while (this.#queue.length > 0) {
      let open = this.#queue.splice(0, MAX_BATCH_SIZE);
      while (open.length > 0) {
        const ready = independent(open);
        try {
          await this.#round(ready);
        } catch (error) {
          for (const task of ready) fail(task, error);
        }
        open = open.filter((task) => !task.settled);
      }
    }
    this.#running = false;
  }

  async #round(tasks: readonly Task[]): Promise<void> {
    const { counters, layout } = this.#options;
    const backoffStep = Math.max(...tasks.map(({ attempts }) => attempts)) - IMMEDIATE_RETRIES;
    if (backoffStep > 0)
      await sleep(this.#options.main.clock, randomInt(1, 2 * Math.min(backoffStep, 10) + 1));
    const needsRead = ({ write }: Task) => changesNothing(write) || !isReady(write, counters);
    const toRead = this.floor === undefined ? tasks : tasks.filter(needsRead);
    if (toRead.length > 0) await this.#readState(toRead);
    const { floor } = this;
    const changing = new Set<number>();
    // These tasks are not sent in this round. So this does not count as an attempt.
    const waiting = new Set<Task>();
    const sent = tasks.map((task) => {
      if (task.settled || floor === undefined || !isReady(task.write, counters)) return undefined;
      const transaction = toTransaction(task.write, {
        layout,
        counters,
        floor,
        changing,
        missingInboxes: task.missingInboxes,
      });
      if (transaction === 'wait') waiting.add(task);
      else if (transaction !== undefined) return this.#send(task, transaction, floor);
      return undefined;
    });
    await Promise.all(sent);
    const open = tasks.filter((task) => !task.settled && !waiting.has(task));
    for (const task of open) task.attempts += 1;
    if (open.length > 0) await this.#readState(open);
    for (const task of open) {
      if (task.attempts < MAX_ATTEMPTS) continue;
      fail(
        task,
        unavailable(`a write failed ${MAX_ATTEMPTS} times, because of too many other writes`, 'definite'),
      );
    }
  }

  /** Sends a transaction. If ZooKeeper rejects it and a read can find out the reason, the task stays open. Never rejects. */
  async #send(task: Task, transaction: Transaction, floor: Floor): Promise<void> {
    const { main, folders, counters } = this.#options;
    try {
      for (const path of transaction.created) folders.prepare(path);
      // After a restore, a counter can reach its cached data version again through other writes. So don't send a transaction
      // that was built before a reconnect. The next round builds it again.
      const reply = await main.multiUnlessReconnected(transaction.operations);
      if (reply === undefined) return;
      const { zxid, results } = reply;
      const rejection = rejectionOf(results);
      if (rejection === undefined) {
        const ownZxid = cacheCommitted(transaction, results, zxid, floor, counters);
        settle(task, { kind: 'committed', version: ownZxid + floor.offset });
        return;
      }
      const purpose = transaction.purposes[rejection.index];
      if (!CONFLICT_CODES.has(rejection.code)) throw errorForCode(rejection.code);
      if (purpose?.kind === 'entry') folders.forget(purpose.path);
    } catch (error) {
      fail(task, error);
    }
  }

  /**
   * Reads everything that these writes depend on. If this shows the result of a write, its task is finished. For the other
   * writes, the caches now have what is needed to send them.
   */
  async #readState(tasks: readonly Task[]): Promise<void> {
    const { main, layout, counters } = this.#options;
    const wanted = new ReadSet();
    wanted.data(layout.floor);
    wanted.data(layout.inboxes);
    for (const { write } of tasks) {
      for (const id of write.alive) wanted.data(layout.session(id));
      for (const { inbox } of write.messages) wanted.data(layout.inbox(inbox));
      for (const key of keysOf(write)) {
        wanted.data(layout.counter(counterOf(key)));
        wanted.data(pathOfKey(layout.keys, key));
      }
    }
    if (tasks.length > 1 && !wanted.fits) {
      const half = Math.ceil(tasks.length / 2);
      await this.#readState(tasks.slice(0, half));
      return this.#readState(tasks.slice(half));
    }
    const { zxid, results } = await main.multiRead(wanted.operations());
    const responses = wanted.matchResults(results);
    const floor = new Floor(layout, responses.get(`d${layout.floor}`));
    this.floor = floor;
    const view = new View();
    view.add(responses, floor);
    const versionAt = (key: string) => view.entry(pathOfKey(layout.keys, key), key)?.version ?? null;
    const isAlive = (id: string) => view.dataVersion(layout.session(id)) != null;
    for (const task of tasks) {
      const rejection = whyRejected(task.write, isAlive, versionAt);
      if (rejection !== undefined) settle(task, rejection);
      else if (changesNothing(task.write)) settle(task, { kind: 'committed', version: zxid + floor.offset });
      const inboxes = task.write.messages.map(({ inbox }) => inbox);
      const missing = new Set(inboxes.filter((inbox) => view.dataVersion(layout.inbox(inbox)) == null));
      const dataVersion = view.dataVersion(layout.inboxes) ?? ANY_VERSION;
      task.missingInboxes = missing.size > 0 ? { dataVersion, inboxes: missing } : undefined;
      for (const key of keysOf(task.write)) {
        const counter = counterOf(key);
        const path = layout.counter(counter);
        const dataVersion = view.dataVersion(path);
        if (dataVersion != null) counters.learn(counter, dataVersion, key, versionAt(key));
        // In a request, this number means "any version". So it cannot be used as a condition. A counter has this data version
        // once in 2^32 writes. Change the counter once more, to get the next number.
        if (dataVersion === ANY_VERSION) await main.operate(setOperation(path, EMPTY, ANY_VERSION));
      }
    }
  }
}

/** Returns the tasks that can be sent at the same time. A task must wait if it uses a key that an earlier task changes. */
function independent(tasks: readonly Task[]): Task[] {
  const written = new Set<string>();
  const read = new Set<string>();
  return tasks.filter(({ write }) => {
    const writes = [...write.puts.map(({ key }) => key), ...write.deletes];
    const reads = write.conditions.map(({ key }) => key);
    const free =
      !writes.some((key) => written.has(key) || read.has(key)) && !reads.some((key) => written.has(key));
    for (const key of writes) written.add(key);
    for (const key of reads) read.add(key);
    return free;
  });
}

function keysOf({ conditions, puts, deletes }: ConditionalWrite): Set<string> {
  return new Set([...conditions.map(({ key }) => key), ...puts.map(({ key }) => key), ...deletes]);
}

function settle(task: Task, result: CommitResult): void {
  task.settled = true;
  task.resolve(result);
}

function fail(task: Task, error: unknown): void {
  if (task.settled) return;
  task.settled = true;
  task.reject(error);
}

/** The maximum number of bytes that an operation needs in addition to its keys and values. */
const OPERATION_OVERHEAD_BYTES = 80;

/**
 * Rejects a write that is too large for ZooKeeper. Call this before any write of the batch is sent.
 *
 * @throws InvalidArgumentError
 */
function checkSize(layout: Layout, { conditions, alive, puts, deletes, messages }: ConditionalWrite): void {
  const overhead = layout.root.length + OPERATION_OVERHEAD_BYTES;
  const createOverhead = layout.create('').body.length + overhead;
  let bytes = (conditions.length + alive.length + puts.length + 2 * deletes.length) * overhead;
  for (const { key, value } of puts) bytes += createOverhead + key.length + Buffer.byteLength(value);
  for (const id of alive) bytes += id.length;
  for (const key of deletes) bytes += key.length;
  for (const { inbox, text } of messages)
    bytes += createOverhead + encodeURIComponent(inbox).length + Buffer.byteLength(text);
  if (bytes <= MAX_REQUEST_BYTES) return;
  const expected = `at most ${MAX_REQUEST_BYTES} bytes for ZooKeeper. Acquire fewer locks in one call, or fewer holders of one lock`;
  throw new InvalidArgumentError('write', expected, `${bytes} bytes`);
}

import { beforeNextEvent, type Clock, systemClock } from '../../runtime/clock.ts';
import type { Lane, StatementQueue } from '../statement-queue.ts';
import { LockedKeys } from './locked-keys.ts';

/** How many writes share a commit at most. They also share a broken connection, so more would fail more calls. */
const MAX_WRITES = 16;

/** A start or a result. */
export interface Write {
  readonly key: string;
  /** Only writes with the same statement share a commit. */
  readonly statement: string;
  /** Set if it can't share one, as when it is too large. */
  readonly isAlone?: boolean;
}

/** How one database commits several writes together. */
export interface WriteSender<W extends Write, Result> {
  /**
   * Sends the writes in this order, in one round trip and one transaction. Unless `mayWait` is set, it must soon give up on a
   * locked row, or that would hold up other calls.
   *
   * @returns a result for each write, after the commit
   */
  send(writes: readonly [W, ...W[]], lane: Lane, mayWait: boolean): Promise<readonly Result[]>;
  /** Whether the error says that it has given up on a lock. */
  isLocked(error: unknown): boolean;
  /** Whether the error proves a rollback, and may concern only one of the writes. */
  mayBeOneWrite(error: unknown): boolean;
}

interface Batch<W, Result> {
  readonly writes: [W, ...W[]];
  readonly results: Promise<readonly Result[]>;
}

/**
 * Lets writes share a commit. A batch has one place in the queue, and accepts further writes until it is sent. So a write never
 * waits for company, and batches only grow large when the connections are busy.
 */
export function sharingCommits<W extends Write, Result>(
  queue: StatementQueue,
  { send, isLocked, mayBeOneWrite }: WriteSender<W, Result>,
  clock: Clock = systemClock,
): (lane: Lane, write: W) => Promise<Result> {
  const open = new Map<string, Batch<W, Result>>();
  const locked = new LockedKeys(clock, isLocked);
  const enqueue = (lane: Lane, first: W): Batch<W, Result> => {
    const writes: [W, ...W[]] = [first];
    const close = () => open.get(first.statement) === batch && open.delete(first.statement);
    const results = queue.run(lane, async () => {
      // The callers of the previous batch all continue in this turn of the event loop.
      await new Promise<void>(beforeNextEvent);
      close();
      // With one order of keys, two batches can't deadlock.
      if (writes.length > 1) writes.sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key));
      return await send(writes, lane, false);
    });
    // The batch may time out in the queue.
    results.catch(close);
    const batch = { writes, results };
    if (first.isAlone !== true) open.set(first.statement, batch);
    return batch;
  };
  /** A result waits for its row, because its operation has happened. */
  const sendAlone = async (lane: Lane, write: W) =>
    (await send([write], lane, lane === 'results'))[0] as Result;
  const share = async (lane: Lane, write: W): Promise<Result> => {
    let batch = write.isAlone === true ? undefined : open.get(write.statement);
    if (batch === undefined || batch.writes.length === MAX_WRITES) batch = enqueue(lane, write);
    else batch.writes.push(write);
    try {
      return (await batch.results)[batch.writes.indexOf(write)] as Result;
    } catch (error) {
      const isLockedStart = lane === 'starts' && isLocked(error);
      if (batch.writes.length === 1 ? isLockedStart || !isLocked(error) : !mayBeOneWrite(error)) throw error;
      // By its turn, another start may have found out that this is the locked key.
      return queue.run(lane, () =>
        isLockedStart && locked.has(write.key) ? Promise.reject(error) : sendAlone(lane, write),
      );
    }
  };
  return (lane, write) =>
    lane === 'results'
      ? share(lane, write)
      : locked.start(
          write.key,
          () => share(lane, write),
          () => queue.run(lane, () => sendAlone(lane, write)),
        );
}

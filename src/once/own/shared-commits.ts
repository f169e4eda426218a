import { beforeNextEvent } from '../../runtime/clock.ts';
import type { Lane, StatementQueue } from '../statement-queue.ts';

/** How many writes share a commit at most. They also share a broken connection, so more would fail more calls. */
const MAX_WRITES = 16;

/** A start or a result. */
export interface Write {
  readonly key: string;
  /** Only writes with the same statement share a commit. */
  readonly statement: string;
}

/** How one database commits several writes together. */
export interface WriteSender<W extends Write, Result> {
  /**
   * Sends the writes in this order, in one round trip and one transaction. If there are several, it must soon give up on a locked
   * row, or that would hold up all the others.
   *
   * @returns a result for each write, after the commit
   */
  send(writes: readonly [W, ...W[]], lane: Lane): Promise<readonly Result[]>;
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
  { send, mayBeOneWrite }: WriteSender<W, Result>,
): (lane: Lane, write: W) => Promise<Result> {
  const open = new Map<string, Batch<W, Result>>();
  const enqueue = (lane: Lane, first: W): Batch<W, Result> => {
    const writes: [W, ...W[]] = [first];
    const close = () => open.get(first.statement) === batch && open.delete(first.statement);
    const results = queue.run(lane, async () => {
      // The callers of the previous batch all continue in this turn of the event loop.
      await new Promise<void>(beforeNextEvent);
      close();
      // With one order of keys, two batches can't deadlock.
      if (writes.length > 1) writes.sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key));
      return await send(writes, lane);
    });
    // The batch may time out in the queue.
    results.catch(close);
    const batch = { writes, results };
    open.set(first.statement, batch);
    return batch;
  };
  return async (lane, write) => {
    let batch = open.get(write.statement);
    if (batch === undefined || batch.writes.length === MAX_WRITES) batch = enqueue(lane, write);
    else batch.writes.push(write);
    try {
      return (await batch.results)[batch.writes.indexOf(write)] as Result;
    } catch (error) {
      if (batch.writes.length === 1 || !mayBeOneWrite(error)) throw error;
      return (await queue.run(lane, () => send([write], lane)))[0] as Result;
    }
  };
}

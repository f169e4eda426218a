/** One client's waiters that would preempt the same holders at the same time, in the order in which they joined. */
interface Line {
  polling: number;
  readonly waiting: Set<() => void>;
}

/**
 * Lets only the first of a client's preempting waiters poll a lock. The others would only repeat its requests, at a cost that
 * grows with the square of their number.
 */
export class Preemptors {
  readonly #lines = new Map<string, Line>();

  /**
   * Runs `poll` once fewer than `limit` earlier waiters with this key are polling. A waiter keeps its turn until `signal` aborts.
   */
  async run(key: string, limit: number, signal: AbortSignal, poll: () => Promise<void>): Promise<void> {
    const line = this.#lines.getOrInsert(key, { polling: 0, waiting: new Set() });
    const turn = Promise.withResolvers<void>();
    const start = () => turn.resolve();
    const leave = () => {
      if (line.waiting.delete(start)) return start();
      const [next] = line.waiting;
      if (next !== undefined && line.waiting.delete(next)) next();
      else if (--line.polling === 0) this.#lines.delete(key);
    };
    signal.addEventListener('abort', leave, { once: true });
    if (line.polling < limit) line.polling += 1;
    else {
      line.waiting.add(start);
      await turn.promise;
    }
    await poll();
  }
}

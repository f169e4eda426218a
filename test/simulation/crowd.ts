import { isPawlError } from '../../src/errors/index.ts';
import type { Lease } from '../../src/leases/lease.ts';
import { sleep } from '../../src/runtime/clock.ts';
import type { SimulatedProcess } from './process.ts';
import { Violation } from './timeline.ts';
import type { WorkloadOptions } from './workload.ts';

export const CROWDED_LOCK = 'crowded';
/** The clients of one process. Three processes keep about 30 waiters in the queue. */
export const CROWD_SIZE = 12;
const TTL_MS = 3000;
const MAX_TRIES = 3;

/**
 * Clients that overload one lock, so that its queue is long, and grants come as waits end. After a failure, most of them try
 * again with the same request ID.
 */
export class Crowd {
  readonly #options: WorkloadOptions;
  #calls = 0;

  constructor(options: WorkloadOptions) {
    this.#options = options;
  }

  /** One step of a client. @throws Violation */
  async step(process: SimulatedProcess, client: string): Promise<void> {
    this.#calls += 1;
    const requestId = this.#options.chance.happens(0.6) ? `crowd-${this.#calls}` : undefined;
    for (let tries = 1; tries <= MAX_TRIES; tries += 1) {
      const lease = await this.#acquire(process, client, requestId);
      if (lease !== undefined) return this.#work(process, client, lease);
    }
  }

  async #acquire(
    { pawl, clock }: SimulatedProcess,
    client: string,
    requestId: string | undefined,
  ): Promise<Lease | undefined> {
    const { chance, timeline } = this.#options;
    const [waitMs, abort] = [chance.from(900, 1100), new AbortController()];
    const timer = chance.happens(0.1)
      ? clock.setTimer(waitMs + chance.from(-20, 100), () => abort.abort())
      : undefined;
    const dueMs = clock.monotonicMs() + waitMs;
    try {
      const lease = await pawl.acquire(CROWDED_LOCK, {
        ttlMs: TTL_MS,
        waitMs,
        requestId,
        signal: abort.signal,
      });
      if (abort.signal.aborted) throw new Violation(`S6: ${client} got a lease although it had aborted`);
      if (clock.monotonicMs() > dueMs) timeline.note('lateGrant', client);
      return lease;
    } catch (error) {
      if (!isPawlError(error)) throw error;
      return undefined;
    } finally {
      timer?.cancel();
    }
  }

  /** C1, S2: while a client believes that it holds the lock, it must hold it in the store too. */
  async #work({ clock }: SimulatedProcess, client: string, lease: Lease): Promise<void> {
    const { chance, time, watcher, store } = this.#options;
    const [{ name: lock, token, slot }, heardAtMs] = [lease, time.nowMs];
    await using _ = lease;
    for (let step = chance.from(1, 4); step > 0 && lease.held; step -= 1) {
      if (
        !watcher.holds(lock, token, time.nowMs) &&
        !store.excuses({ lock, token, slot }, heardAtMs, TTL_MS, time.nowMs)
      )
        throw new Violation(
          `C1: ${client} believes that it holds "${lock}" with token ${token}, and does not`,
        );
      await sleep(clock, chance.from(10, 80));
    }
  }
}

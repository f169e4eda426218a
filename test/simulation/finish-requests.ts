import { isPawlError } from '../../src/errors/index.ts';
import type { Lease } from '../../src/leases/lease.ts';
import { sleep } from '../../src/runtime/clock.ts';
import type { FaultKind } from './fault-kinds.ts';
import type { SimulatedProcess } from './process.ts';
import { Violation } from './timeline.ts';
import type { WorkloadOptions } from './workload.ts';

const TTL_MS = 1000;

/** A call that may ask the holder of its lock to finish. Times are in simulated ms. */
interface Call {
  readonly lock: string;
  readonly token?: bigint;
  untilMs: number;
}

/**
 * Clients that ask each other to finish: on the lock "asked" with `requestFinish`, and on the lock "preempted" with
 * `preemptAfterMs`. Checks that no request is lost, and that none reaches a later grant.
 */
export class FinishRequests {
  readonly #options: WorkloadOptions;
  readonly #faults: ReadonlySet<FaultKind>;
  readonly #calls: Call[] = [];
  /** When a request for each token was confirmed. */
  readonly #confirmed = new Map<bigint, number>();
  /** The tokens of the latest grants of "asked", the newest first. */
  #latest: bigint[] = [];

  constructor(options: WorkloadOptions, faults: ReadonlySet<FaultKind>) {
    this.#options = options;
    this.#faults = faults;
  }

  /** One step of a client. @throws Violation */
  async step(process: SimulatedProcess, client: string): Promise<void> {
    const kind = this.#options.chance.share();
    try {
      if (kind < 0.4) await this.#ask(process);
      else await this.#hold(process, client, kind < 0.7 ? 'asked' : 'preempted');
    } catch (error) {
      if (!isPawlError(error)) throw error;
    }
  }

  async #ask({ pawl }: SimulatedProcess): Promise<void> {
    const { chance, time } = this.#options;
    const token = chance.happens(0.8) ? this.#latest[chance.happens(0.6) ? 0 : 1] : undefined;
    const call = { lock: 'asked', token, untilMs: Infinity };
    this.#calls.push(call);
    try {
      const asked = await pawl.requestFinish('asked', { token });
      if (asked > 0 && token !== undefined && !this.#confirmed.has(token))
        this.#confirmed.set(token, time.nowMs);
    } finally {
      call.untilMs = time.nowMs;
    }
  }

  async #hold(process: SimulatedProcess, client: string, lock: string): Promise<void> {
    const { chance, time } = this.#options;
    const askedAtMs = time.nowMs;
    const own = { lock, untilMs: lock === 'preempted' ? Infinity : -1 };
    this.#calls.push(own);
    const hasFaults = this.#faults.size > 0;
    const settings = {
      ttlMs: TTL_MS,
      waitMs: 1500,
      preemptAfterMs: lock === 'preempted' ? 400 : undefined,
      maxHoldMs: hasFaults && chance.happens(0.2) ? chance.from(100, 2000) : undefined,
    };
    const lease = await process.pawl.acquire(lock, settings).finally(() => {
      own.untilMs = Math.min(own.untilMs, time.nowMs);
    });
    if (lock === 'asked') this.#latest = [lease.token, ...this.#latest.slice(0, 1)];
    // Without faults, nobody may lose a lease.
    const obeys = !hasFaults || chance.happens(0.7);
    try {
      for (let step = chance.from(1, 25); step > 0 && lease.held; step -= 1) {
        this.#check(client, lease, askedAtMs, own);
        if (obeys && lease.finishRequested.aborted) break;
        await sleep(process.clock, 100);
      }
    } finally {
      await lease[Symbol.asyncDispose]();
    }
  }

  #check(client: string, lease: Lease, askedAtMs: number, own: Call): void {
    const { time, timeline } = this.#options;
    // A failover can lose a request, and bring back a waiter.
    if (this.#faults.has('rollbacks')) return;
    const who = `${client} with token ${lease.token} of "${lease.name}"`;
    if (!lease.finishRequested.aborted) {
      // A lease that is still held one TTL after the request was renewed after it.
      const confirmedAtMs = lease.name === 'asked' ? this.#confirmed.get(lease.token) : undefined;
      if (time.nowMs > (confirmedAtMs ?? Infinity) + TTL_MS + 10)
        throw new Violation(`F1: ${who} never heard its request to finish`);
      return;
    }
    timeline.note('askedToFinish', who);
    // After a fault, a waiter can stay in the store for longer than its call lasts.
    if (lease.name === 'preempted' && this.#faults.size > 0) return;
    const isMeant = (call: Call) =>
      call !== own &&
      call.lock === lease.name &&
      call.untilMs >= askedAtMs &&
      (call.token ?? lease.token) === lease.token;
    if (!this.#calls.some(isMeant))
      throw new Violation(`F2: ${who} was asked to finish, but nobody meant it`);
  }
}

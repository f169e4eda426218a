import { type Clock, repeat } from '../runtime/clock.ts';
import type { OnceStore, UnfinishedRun } from './store.ts';

/**
 * How long a run may be silent before it counts as crashed. That outlasts an ordinary pause or failover, and gives a dead process's
 * last request time to end at the provider. It must be well above `TIMEOUT_MS`, because renewals on dead connections are only given up
 * after that time.
 */
export const DEFAULT_RUN_MS = 90_000;
const RENEW_EVERY_MS = 5000;
/** A second renewal gets past a dead connection. More would fill the pool during a stall. */
const MAX_IN_FLIGHT = 2;
/** How many runs one statement names. */
const MAX_RUNS = 500;

/** The renewals of one run. */
export interface Renewing {
  /** @returns a promise for each renewal that may still reach the store */
  stop(): readonly Promise<void>[];
}

/** Renews the long runs of one store together. A renewal only ever moves a deadline later, so a failure needs no handling. */
class Renewals {
  readonly #store: OnceStore;
  readonly #longRuns = new Set<UnfinishedRun>();
  readonly #inFlight = new Set<Promise<void>>();
  #sentMs = Number.NEGATIVE_INFINITY;

  constructor(store: OnceStore) {
    this.#store = store;
  }

  /** Each run has its own timer, because a shared one could be dropped with a test's fake timers, or with its request on Workers. */
  add(clock: Clock, run: UnfinishedRun, ageMs: number): Renewing {
    const renew = () => {
      this.#longRuns.add(run);
      this.#sendIfDue(clock.monotonicMs());
    };
    const timer = repeat(clock, RENEW_EVERY_MS, renew);
    if (ageMs >= RENEW_EVERY_MS) renew();
    return {
      stop: () => {
        timer.cancel();
        return this.#longRuns.delete(run) ? [...this.#inFlight] : [];
      },
    };
  }

  #sendIfDue(nowMs: number): void {
    // Fake timers can set the clock back.
    if (Math.abs(nowMs - this.#sentMs) < RENEW_EVERY_MS / 2 || this.#inFlight.size >= MAX_IN_FLIGHT) return;
    this.#sentMs = nowMs;
    const sent: Promise<void> = this.#send([...this.#longRuns])
      .catch(() => {})
      .finally(() => this.#inFlight.delete(sent));
    this.#inFlight.add(sent);
  }

  async #send(runs: readonly UnfinishedRun[]): Promise<void> {
    for (let start = 0; start < runs.length; start += MAX_RUNS)
      await this.#store.renew?.(runs.slice(start, start + MAX_RUNS), DEFAULT_RUN_MS);
  }
}

const renewalsOf = new WeakMap<OnceStore, Renewals>();

/**
 * Keeps a run from counting as crashed while this process is alive. There is no limit, because an operation that hangs does less
 * harm than two that run at the same time.
 *
 * @param ageMs how long it took to record the start
 */
export function keepRenewing(
  clock: Clock,
  store: OnceStore,
  run: UnfinishedRun,
  ageMs: number,
): Renewing | undefined {
  if (typeof store.renew !== 'function') return undefined;
  const renewals = renewalsOf.get(store) ?? new Renewals(store);
  renewalsOf.set(store, renewals);
  return renewals.add(clock, run, ageMs);
}

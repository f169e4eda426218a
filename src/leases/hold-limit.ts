import type { Clock, Timer } from '../runtime/clock.ts';
import { type Moment, now } from './deadline.ts';

/** Timers stand still while the machine sleeps, so the clocks are read this often, in ms. */
const LOOK_EVERY_MS = 1000;

/** One `maxHoldMs`, counted from now. It does not keep the process running. */
class HoldLimit {
  readonly maxHoldMs: number;
  readonly #clock: Clock;
  readonly #from: Moment;
  readonly #onOver: () => void;
  #timer: Timer;

  constructor(clock: Clock, maxHoldMs: number, onOver: () => void) {
    this.maxHoldMs = maxHoldMs;
    this.#clock = clock;
    this.#from = now(clock);
    this.#onOver = onOver;
    this.#timer = this.#arm();
  }

  get leftMs(): number {
    const [from, to] = [this.#from, now(this.#clock)];
    // Both of these clocks count sleep. One can be set, and the other is not exact, so neither may end the hold alone.
    const withSleepMs = Math.min(to.wallMs - from.wallMs, to.sinceBootMs - from.sinceBootMs);
    return Math.max(0, this.maxHoldMs - Math.max(to.monotonicMs - from.monotonicMs, withSleepMs));
  }

  cancel(): void {
    this.#timer.cancel();
  }

  #arm(): Timer {
    const look = () => {
      if (this.leftMs === 0) this.#onOver();
      else this.#timer = this.#arm();
    };
    return this.#clock.setTimer(Math.ceil(Math.min(this.leftMs, LOOK_EVERY_MS)), look, {
      keepProcess: false,
    });
  }
}

/** The limits on the hold of one lease. There can be several, because a nested call can add its own. */
export class HoldLimits {
  readonly #clock: Clock;
  readonly #onOver: (maxHoldMs: number) => void;
  readonly #limits = new Set<HoldLimit>();

  /** @param onOver called once, when the first limit is over */
  constructor(clock: Clock, onOver: (maxHoldMs: number) => void) {
    this.#clock = clock;
    this.#onOver = onOver;
  }

  /** `Infinity` if there is no limit. */
  get leftMs(): number {
    return Math.min(...[...this.#limits].map(({ leftMs }) => leftMs));
  }

  add(maxHoldMs: number): Timer {
    const limit = new HoldLimit(this.#clock, maxHoldMs, () => this.check());
    this.#limits.add(limit);
    return {
      cancel: () => {
        limit.cancel();
        this.#limits.delete(limit);
      },
    };
  }

  /** Does not wait for the timer, which is late if other code blocks the event loop. */
  check(): void {
    const over = [...this.#limits].find(({ leftMs }) => leftMs === 0);
    if (over === undefined) return;
    this.clear();
    this.#onOver(over.maxHoldMs);
  }

  clear(): void {
    for (const limit of this.#limits) limit.cancel();
    this.#limits.clear();
  }
}

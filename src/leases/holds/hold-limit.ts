import type { Clock, Timer } from '../../runtime/clock.ts';
import { type Moment, now } from '../sessions/deadline.ts';

/** Timers stand still while the machine sleeps, so the clocks are read this often, in ms. */
const POLL_INTERVAL_MS = 1000;

/** The key of the limit that belongs to the lease itself, and not to a nested call. */
export const LEASE_LIMIT_KEY: object = {};

export function maxHoldReason(maxHoldMs: number): string {
  return `it was held for its maxHoldMs of ${maxHoldMs} ms. If the work needs more time, raise that limit`;
}

/** One `maxHoldMs`, counted from now. It does not keep the process running. */
class HoldLimit {
  readonly reason: string;
  readonly #maxHoldMs: number;
  readonly #clock: Clock;
  readonly #from: Moment;
  readonly #onOver: () => void;
  #timer: Timer;

  constructor(clock: Clock, maxHoldMs: number, reason: string, onOver: () => void) {
    this.reason = reason;
    this.#maxHoldMs = maxHoldMs;
    this.#clock = clock;
    this.#from = now(clock);
    this.#onOver = onOver;
    this.#timer = this.#arm();
  }

  get leftMs(): number {
    const [from, to] = [this.#from, now(this.#clock)];
    // Both of these clocks include system sleep. The wall clock can jump and the uptime is imprecise, so trust the smaller
    // value.
    const withSleepMs = Math.min(to.wallMs - from.wallMs, to.sinceBootMs - from.sinceBootMs);
    return Math.max(0, this.#maxHoldMs - Math.max(to.monotonicMs - from.monotonicMs, withSleepMs));
  }

  cancel(): void {
    this.#timer.cancel();
  }

  #arm(): Timer {
    const poll = () => {
      if (this.leftMs === 0) this.#onOver();
      else this.#timer = this.#arm();
    };
    return this.#clock.setTimer(Math.ceil(Math.min(this.leftMs, POLL_INTERVAL_MS)), poll, {
      keepProcess: false,
    });
  }
}

/** The limits on the hold of one lease. There can be several, because a nested call can add its own. */
export class HoldLimits {
  /** Called whenever the lease's own limit is set, with its length in ms. */
  onLeaseLimit: ((ms: number) => void) | undefined;
  readonly #clock: Clock;
  readonly #onOver: (reason: string) => void;
  readonly #limits = new Map<object, HoldLimit>();

  /** @param onOver called once, when the first limit is over */
  constructor(clock: Clock, onOver: (reason: string) => void) {
    this.#clock = clock;
    this.#onOver = onOver;
  }

  /** `Infinity` if there is no limit. */
  get leftMs(): number {
    return Math.min(...[...this.#limits.values()].map(({ leftMs }) => leftMs));
  }

  /**
   * Replaces the limit with this key.
   * @param ms counted from now. `Infinity` removes the limit.
   * @param reason explains the loss of the lease if the limit runs out
   */
  set(key: object, ms: number, reason: string): void {
    this.delete(key);
    if (Number.isFinite(ms))
      this.#limits.set(key, new HoldLimit(this.#clock, ms, reason, () => this.check()));
    if (key === LEASE_LIMIT_KEY) this.onLeaseLimit?.(ms);
  }

  /** Like {@link set}, but only for a limit that would end earlier. */
  postpone(key: object, ms: number, reason: string): void {
    if ((this.#limits.get(key)?.leftMs ?? ms) < ms) this.set(key, ms, reason);
  }

  delete(key: object): void {
    this.#limits.get(key)?.cancel();
    this.#limits.delete(key);
  }

  /** Enforces an expired limit immediately, because its timer is late if other code blocks the event loop. */
  check(): void {
    const over = [...this.#limits.values()].find(({ leftMs }) => leftMs === 0);
    if (over === undefined) return;
    this.clear();
    this.#onOver(over.reason);
  }

  clear(): void {
    for (const limit of this.#limits.values()) limit.cancel();
    this.#limits.clear();
  }
}

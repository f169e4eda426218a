import type { Clock, Timer } from '../../runtime/clock.ts';

/**
 * If the store hasn't responded when `waitMs` runs out, the acquire waits for this many more steps. Otherwise a `waitMs` shorter
 * than one round trip would report a healthy store as unavailable. We count timer steps and don't measure the time, because a
 * process whose event loop was blocked has had no chance to read the response.
 */
const GRACE_STEPS = 12;
const STEP_MS = 50;
/** How long an acquire waits for a session or for the store's first response, in ms (L5). */
export const FIRST_RESPONSE_TIMEOUT_MS = 10_000;

/** The time that one acquire has for all its steps. */
export class WaitLimit {
  readonly #clock: Clock;
  readonly #startedAtMs: number;
  readonly #untilMs: number;
  /** When the store last showed that it responds, although the acquire has no response yet. */
  #extendedAtMs = Number.NEGATIVE_INFINITY;
  #stepsLeft = GRACE_STEPS;
  #hasWaitedForLateGrant = false;

  /** @param waitMs 0 and `undefined` set no limit: a single attempt may take as long as the store needs */
  constructor(clock: Clock, waitMs: number | undefined) {
    this.#clock = clock;
    this.#startedAtMs = clock.monotonicMs();
    this.#untilMs = waitMs ? this.#startedAtMs + waitMs : Number.POSITIVE_INFINITY;
  }

  get waitedMs(): number {
    return this.#clock.monotonicMs() - this.#startedAtMs;
  }

  /** What is left of `waitMs`. */
  get leftMs(): number {
    return Math.max(0, this.#untilMs - this.#clock.monotonicMs());
  }

  /** How much of the grace period after `waitMs` the acquire has used, in ms. */
  get graceMs(): number {
    if (!this.#hasWaitedForLateGrant) return (GRACE_STEPS - this.#stepsLeft) * STEP_MS;
    return Math.min(GRACE_STEPS * STEP_MS, Math.max(0, this.#clock.monotonicMs() - this.#untilMs));
  }

  /** Calls `giveUp` at the end of the grace period. It is one timer, because on a busy event loop every step would be late (L5). */
  forLateGrant(giveUp: () => void): Timer {
    this.#hasWaitedForLateGrant = true;
    return this.#clock.setTimer(GRACE_STEPS * STEP_MS - this.graceMs, giveUp);
  }

  /** Gives the store its full time for a response again, as far as `waitMs` allows. */
  extend(): void {
    this.#extendedAtMs = this.#clock.monotonicMs();
  }

  /**
   * Calls `giveUp` when the store's response is overdue.
   * @param maxMs how long the response may take if `waitMs` is longer
   */
  forResponse(giveUp: () => void, maxMs = FIRST_RESPONSE_TIMEOUT_MS): Timer {
    const step = () => {
      if (this.#stepsLeft === 0) return giveUp();
      this.#stepsLeft -= 1;
      timer = this.#clock.setTimer(STEP_MS, step);
    };
    const stepUnlessExtended = () => {
      const restMs = Math.min(this.leftMs, this.#extendedAtMs + maxMs - this.#clock.monotonicMs());
      if (restMs >= 1) timer = this.#clock.setTimer(restMs, stepUnlessExtended);
      else step();
    };
    let timer = this.#clock.setTimer(Math.min(this.leftMs, maxMs), stepUnlessExtended);
    return { cancel: () => timer.cancel() };
  }
}

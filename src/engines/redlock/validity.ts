import type { Clock } from '../../runtime/clock.ts';

/**
 * How far two clocks may drift apart during a TTL, in ms. As in the Redlock algorithm, this is 1 % of the TTL, plus 2 ms because
 * Redis rounds expiry times.
 */
export function driftMs(ttlMs: number): number {
  return ttlMs * 0.01 + 2;
}

/**
 * How long a client can rely on its lock: the TTL minus a margin for clock drift. The time starts before the client sends the
 * request. The monotonic clock and the wall clock both measure it, and the longer time counts (C1).
 */
export class Validity {
  readonly #clock: Clock;
  readonly #sinceMonotonicMs: number;
  readonly #sinceWallMs: number;
  readonly #lastsMs: number;

  /** The time starts when this object is created. So create it before you send the request. */
  constructor(clock: Clock, ttlMs: number) {
    this.#clock = clock;
    this.#sinceMonotonicMs = clock.monotonicMs();
    this.#sinceWallMs = clock.wallMs();
    this.#lastsMs = ttlMs - driftMs(ttlMs);
  }

  /** The remaining time in ms, or 0 if the time is over. */
  get remainingMs(): number {
    const elapsedMs = Math.max(
      this.#clock.monotonicMs() - this.#sinceMonotonicMs,
      this.#clock.wallMs() - this.#sinceWallMs,
    );
    return Math.max(0, this.#lastsMs - elapsedMs);
  }
}

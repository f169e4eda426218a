import { type Clock, within } from '../runtime/clock.ts';

/** A connection that has been silent for longer than this may be dead, in ms. With the default TTL, renewals are more frequent. */
export const MAX_SILENCE_MS = 4000;
/** How long a possibly dead connection has to respond to a ping, in ms. Giving up on a slow one only costs a new login. */
const PING_TIMEOUT_MS = 750;

/**
 * Tracks when a long-lived connection last responded. A gateway can silently drop an idle connection, even while the process is
 * frozen. A call on it would time out with an unknown outcome, so check before each call.
 */
export class LastResponse {
  readonly #clock: Clock;
  #monotonicMs = 0;
  #wallMs = 0;
  #ping: Promise<boolean> | undefined;

  /** Create the tracker right after the connection opens. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.markAlive();
  }

  /** Call this after each response. */
  markAlive(): void {
    this.#monotonicMs = this.#clock.monotonicMs();
    this.#wallMs = this.#clock.wallMs();
  }

  /** Whether the connection has responded at or after this time of the monotonic clock. */
  isSince(monotonicMs: number): boolean {
    return this.#monotonicMs >= monotonicMs;
  }

  /** Whether the connection has been silent for so long that it may be dead. If so, replace it or call {@link isAlive}. */
  get isOld(): boolean {
    // The monotonic clock stands still while a machine sleeps, and the wall clock can be set back.
    const clock = this.#clock;
    return (
      clock.monotonicMs() - this.#monotonicMs > MAX_SILENCE_MS ||
      clock.wallMs() - this.#wallMs > MAX_SILENCE_MS
    );
  }

  /**
   * Whether the connection can be used. Sends `ping` only if {@link isOld}, and concurrent callers share one ping. Never
   * rejects. If the result is `false`, destroy the connection without waiting for it.
   */
  async isAlive(ping: () => Promise<unknown>): Promise<boolean> {
    if (!this.isOld) return true;
    this.#ping ??= this.respondsTo(ping).finally(() => {
      this.#ping = undefined;
    });
    return this.#ping;
  }

  /** Like {@link isAlive}, but always sends `ping`. */
  async respondsTo(ping: () => Promise<unknown>): Promise<boolean> {
    try {
      if ((await within(this.#clock, PING_TIMEOUT_MS, ping())) === undefined) return false;
    } catch {
      return false;
    }
    this.markAlive();
    return true;
  }
}

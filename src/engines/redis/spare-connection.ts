import type { OwnConnection } from '../../adapters/redis.ts';
import type { Clock } from '../../runtime/clock.ts';

/** How long the first spare may take to respond, in ms. This doubles each time that it wasn't enough. */
const FIRST_TIMEOUT_MS = 60_000;

/**
 * A connection that gets enough time to find the primary through a list of Sentinels.
 *
 * If a Sentinel's machine is gone, ioredis waits 10 seconds before it tries the next one, and node-redis waits 5. The engine
 * replaces a silent connection sooner than that, and each replacement starts at the first Sentinel again, so none would ever get
 * through. Giving every replacement more time would slow down other failovers, so one spare connects alongside them instead.
 */
export class SpareConnection {
  readonly #clock: Clock;
  readonly #connect: () => OwnConnection | undefined;
  #connection: OwnConnection | undefined;
  #openedAtMs = 0;
  #timeoutMs = FIRST_TIMEOUT_MS;

  constructor(clock: Clock, connect: () => OwnConnection | undefined) {
    this.#clock = clock;
    this.#connect = connect;
  }

  /**
   * Opens a spare, unless the previous one still has time to respond.
   *
   * @param isUseful tries the spare. If it rejects or resolves to `false`, the spare is closed.
   * @param adopt otherwise receives the spare, and becomes responsible for closing it.
   */
  open(isUseful: (spare: OwnConnection) => Promise<boolean>, adopt: (spare: OwnConnection) => void): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#connection !== undefined) {
      if (nowMs - this.#openedAtMs < this.#timeoutMs) return;
      this.#connection.close();
      this.#timeoutMs *= 2;
    }
    const spare = this.#connect();
    this.#connection = spare;
    this.#openedAtMs = nowMs;
    if (spare === undefined) return;
    const settle = (shouldAdopt: boolean) => {
      if (spare !== this.#connection) return;
      this.#connection = undefined;
      if (shouldAdopt) adopt(spare);
      else spare.close();
    };
    isUseful(spare).then(settle, () => settle(false));
  }

  /** Closes the spare, if there is one. The next outage can open another. */
  close(): void {
    this.#connection?.close();
    this.#connection = undefined;
    this.#timeoutMs = FIRST_TIMEOUT_MS;
  }
}

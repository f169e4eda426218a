import { EngineUnavailableError } from '../../errors/index.ts';
import { type Clock, sleep, within } from '../../runtime/clock.ts';
import { TIMEOUT_MS } from '../statement-queue.ts';

/** The delay before the next attempt, in case the server doesn't wait for the row at all. */
const DELAY_MS = 50;

/**
 * The starts that have met a locked row. Only a few starts are sent at a time, so if they waited for their rows on the server, three
 * retries of one key would hold up all other keys. They wait here instead. For each key, one of them keeps trying, and those take
 * turns on a single connection.
 */
export class LockedKeys {
  readonly #clock: Clock;
  readonly #isLocked: (error: unknown) => boolean;
  /** For each key, resolves when the start that keeps trying has ended. */
  readonly #tries = new Map<string, Promise<void>>();
  #lastTurn: Promise<unknown> = Promise.resolve();

  /** @param isLocked whether a write has given up on a lock, and so has changed nothing */
  constructor(clock: Clock, isLocked: (error: unknown) => boolean) {
    this.#clock = clock;
    this.#isLocked = isLocked;
  }

  has(key: string): boolean {
    return this.#tries.has(key);
  }

  /**
   * Sends a start, and repeats it while its row is locked, for up to {@link TIMEOUT_MS}.
   *
   * @param sendAlone like `send`, but shares no commit, because the other writes would have to wait too
   * @throws EngineUnavailableError if the row stays locked
   */
  start<T>(key: string, send: () => Promise<T>, sendAlone: () => Promise<T>): Promise<T> {
    if (this.has(key)) return this.#startLater(key, send, sendAlone);
    return send().catch((error) => {
      if (!this.#isLocked(error)) throw error;
      return this.#startLater(key, send, sendAlone);
    });
  }

  async #startLater<T>(key: string, send: () => Promise<T>, sendAlone: () => Promise<T>): Promise<T> {
    const endMs = this.#clock.monotonicMs() + TIMEOUT_MS;
    for (let other = this.#tries.get(key); other !== undefined; other = this.#tries.get(key)) {
      await this.#waitFor(other, key, endMs);
      const sent = this.has(key) ? undefined : await this.#unlessLocked(send);
      if (sent !== undefined) return sent.value;
    }
    return this.#keepTrying(key, sendAlone, endMs);
  }

  async #keepTrying<T>(key: string, send: () => Promise<T>, endMs: number): Promise<T> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#tries.set(key, promise);
    try {
      for (;;) {
        const [before, turn] = [this.#lastTurn, Promise.withResolvers<void>()];
        this.#lastTurn = before.then(() => turn.promise);
        const sent = await this.#waitFor(before, key, endMs)
          .then(() => this.#unlessLocked(send))
          .finally(turn.resolve);
        if (sent !== undefined) return sent.value;
        await sleep(this.#clock, DELAY_MS);
      }
    } finally {
      this.#tries.delete(key);
      resolve();
    }
  }

  async #unlessLocked<T>(send: () => Promise<T>): Promise<{ value: T } | undefined> {
    try {
      return { value: await send() };
    } catch (error) {
      if (this.#isLocked(error)) return undefined;
      throw error;
    }
  }

  async #waitFor(event: Promise<unknown>, key: string, endMs: number): Promise<void> {
    const leftMs = endMs - this.#clock.monotonicMs();
    if (leftMs > 0 && (await within(this.#clock, leftMs, event)) !== undefined) return;
    throw new EngineUnavailableError(
      `Another transaction has kept the record of "${key}" or its table locked for ${TIMEOUT_MS} ms, so this call of once has not run it. Try again when that transaction has ended.`,
      'definite',
    );
  }
}

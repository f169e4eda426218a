import type { Clock } from '../runtime/clock.ts';

/** Long enough for a command to be decided again after the store has reported the session, in ms. */
const REMEMBER_MS = 5000;

/**
 * The sessions that a node treats as ended, without asking the store again.
 *
 * It forgets them soon, because a former primary can report a session that lives on at the new one. A node that went on believing
 * that would take every lock of that session. Forgetting costs at most a commit, in which the store reports the session again.
 */
export class EndedSessions {
  readonly #clock: Clock;
  readonly #all = new Set<string>();
  /** When to forget each reported session, on the monotonic clock. The earliest comes first. */
  readonly #untilMs = new Map<string, number>();
  readonly #inCleanup = new Set<string>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get all(): ReadonlySet<string> {
    return this.#all;
  }

  /** Call this when the store has reported that a session has ended. */
  add(session: string): void {
    this.forgetOld();
    this.#all.add(session);
    this.#untilMs.getOrInsert(session, this.#clock.monotonicMs() + REMEMBER_MS);
  }

  /**
   * Keeps a session until its requests are removed. Those of a living one would go without a lock-delay or a record of the loss.
   *
   * @returns the function to call afterwards
   */
  keepForCleanup(session: string): () => void {
    this.#all.add(session);
    this.#inCleanup.add(session);
    return () => {
      this.#inCleanup.delete(session);
      if (!this.#untilMs.has(session)) this.#all.delete(session);
    };
  }

  forgetOld(): void {
    for (const [session, untilMs] of this.#untilMs) {
      if (untilMs > this.#clock.monotonicMs()) return;
      this.#untilMs.delete(session);
      if (!this.#inCleanup.has(session)) this.#all.delete(session);
    }
  }
}

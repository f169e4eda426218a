import { remember } from '../collections/caches.ts';
import type { Clock } from '../runtime/clock.ts';
import { quoted } from '../runtime/warnings.ts';

/**
 * A lock counts as overloaded once grants were discarded in this many of the last {@link WINDOW_SECONDS}. We count seconds rather
 * than grants, because when a stuck holder finally releases a lock, it can pass through many expiring waiters in one burst.
 */
const MIN_SECONDS = 4;
const WINDOW_SECONDS = 20;
const REPORT_INTERVAL_MS = 60_000;
const MAX_LOCKS = 1000;

interface History {
  /** The recent seconds of the monotonic clock in which a grant was discarded. */
  seconds: readonly number[];
  reportedAtMs: number;
}

/**
 * Notices locks that get more calls than they can serve. The queue of such a lock grows until its first waiter is always about
 * to time out, so grants keep going to callers that have just given up. Timeouts alone would be the wrong signal, because a
 * stuck holder causes them too.
 */
export class OverloadDetector {
  readonly #clock: Clock;
  readonly #report: (name: string, message: string) => void;
  readonly #locks = new Map<string, History>();

  /** @param report called at most once a minute for each lock */
  constructor(clock: Clock, report: (name: string, message: string) => void) {
    this.#clock = clock;
    this.#report = report;
  }

  /**
   * Call this when a waiter has timed out or was aborted, and its cancel found that it had been granted the lock.
   *
   * @param gaveUpAtMs when the cancel was sent
   */
  grantDiscarded(name: string, gaveUpAtMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const history = this.#locks.get(name) ?? { seconds: [], reportedAtMs: Number.NEGATIVE_INFINITY };
    remember(this.#locks, name, history, MAX_LOCKS);
    // With many clients, a process's cancels can conflict for seconds, and then all succeed in one commit. So that this doesn't
    // look like a harmless burst, a grant may count for any one of the seconds that its cancel took.
    const nowSecond = Math.floor(nowMs / 1000);
    let second = Math.floor(gaveUpAtMs / 1000);
    while (history.seconds.includes(second)) second += 1;
    if (second > nowSecond) return;
    history.seconds = [...history.seconds, second].filter((each) => each > nowSecond - WINDOW_SECONDS);
    if (history.seconds.length < MIN_SECONDS || nowMs - history.reportedAtMs < REPORT_INTERVAL_MS) return;
    history.reportedAtMs = nowMs;
    this.#report(
      name,
      `The lock ${quoted(name)} is overloaded: it keeps going to callers that have just stopped waiting, so little work gets done. Pass a small maxWaiters, such as 10, to every call for this lock, so that the excess calls fail immediately and the rest succeed. See docs/reference/scaling.md.`,
    );
  }
}

import { remember } from '../collections/caches.ts';
import type { Clock } from '../runtime/clock.ts';
import { quoted } from '../runtime/warnings.ts';

/** A lock counts as overloaded after this many bursts of discarded grants within {@link WINDOW_MS}. */
const MIN_BURSTS = 4;
const WINDOW_MS = 20_000;
/**
 * Discarded grants count as one burst for this long, in ms. When a stuck holder finally releases a lock, it can pass through
 * many waiters that are just timing out, but that is over quickly.
 */
const BURST_MS = 1000;
const REPORT_INTERVAL_MS = 60_000;
const MAX_LOCKS = 1000;

interface History {
  /** When the latest bursts began. */
  burstsAtMs: readonly number[];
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
   * @param gaveUpAtMs when the cancel was sent. With many clients, the cancels of several seconds keep conflicting, and then
   *   all succeed in one commit, so by the time of their responses they would look like a single burst.
   */
  grantDiscarded(name: string, gaveUpAtMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const history = this.#locks.get(name) ?? { burstsAtMs: [], reportedAtMs: Number.NEGATIVE_INFINITY };
    remember(this.#locks, name, history, MAX_LOCKS);
    if (history.burstsAtMs.some((atMs) => Math.abs(gaveUpAtMs - atMs) < BURST_MS)) return;
    history.burstsAtMs = [...history.burstsAtMs.filter((atMs) => gaveUpAtMs - atMs < WINDOW_MS), gaveUpAtMs];
    if (history.burstsAtMs.length < MIN_BURSTS || nowMs - history.reportedAtMs < REPORT_INTERVAL_MS) return;
    history.reportedAtMs = nowMs;
    this.#report(
      name,
      `The lock ${quoted(name)} is overloaded: it keeps going to callers that have just stopped waiting, so little work gets done. Pass a small maxWaiters, such as 10, to every call for this lock, so that the excess calls fail immediately and the rest succeed. See docs/reference/scaling.md.`,
    );
  }
}

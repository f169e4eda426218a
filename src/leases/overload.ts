import { remember } from '../collections/caches.ts';
import type { Clock } from '../runtime/clock.ts';
import { quoted } from '../runtime/warnings.ts';

/**
 * A lock counts as overloaded once grants were discarded in this many of the last {@link WINDOW_SECONDS}. We count seconds rather
 * than grants, because when a stuck holder finally releases a lock, it can pass through many expiring waiters in one burst.
 */
const MIN_SECONDS = 4;
const WINDOW_SECONDS = 20;
/** The count starts over after this many grants in a row were used, because callers abort on a healthy lock too. */
const HEALTHY_STREAK = 10;
const REPORT_INTERVAL_MS = 60_000;
const MAX_LOCKS = 1000;

interface History {
  /** The recent seconds of the monotonic clock in which a grant was discarded. */
  seconds: readonly number[];
  usedInARow: number;
  reportedAtMs: number;
}

/**
 * Notices locks that get more calls than they can serve. The queue of such a lock grows until its first waiter is always about
 * to time out, so grants keep coming just as a wait ends. Timeouts alone would be the wrong signal, because a
 * stuck holder causes them too.
 */
export class OverloadDetector {
  readonly #clock: Clock;
  readonly #report: (names: readonly string[], message: string) => void;
  readonly #locks = new Map<string, History>();

  /** @param report called at most once a minute for each lock */
  constructor(clock: Clock, report: (names: readonly string[], message: string) => void) {
    this.#clock = clock;
    this.#report = report;
  }

  /**
   * Call this when a waiter has timed out or was aborted, and its cancel found that it had been granted its locks.
   *
   * @param gaveUpAtMs when the cancel was sent
   */
  grantDiscarded(names: readonly string[], gaveUpAtMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    // We can't tell which lock of a list was busy, but it reaches the threshold no later than the others.
    const suspects = names
      .map((name) => ({ name, history: this.#count(name, gaveUpAtMs, nowMs) }))
      .filter(({ history }) => history.seconds.length >= MIN_SECONDS);
    this.#reportOnce(
      suspects,
      'callers only get it as their wait ends, and many not at all. Give every call for this lock a small maxWaiters, or lower the limit that it has, so that the excess calls fail immediately and the rest succeed. To choose the limit, see docs/reference/scaling.md.',
    );
  }

  /** Call this when a grant has reached its caller just as the wait ended. It counts like one that was discarded. */
  grantCameLate(names: readonly string[]): void {
    this.grantDiscarded(names, this.#clock.monotonicMs());
  }

  /** Call this when a call has been losing the races to join a queue for a long time, and keeps trying. */
  cannotJoin(names: readonly string[]): void {
    this.#reportOnce(
      names.map((name) => ({ name, history: this.#historyOf(name) })),
      "so many processes are changing it at the same time that a call hasn't been able to join its queue. The call keeps trying for as long as it may wait. Start fewer processes at once, or connect them to a lock server instead of directly to the store. See docs/reference/scaling.md.",
    );
  }

  /** Call this when a grant has reached its caller in good time. */
  grantUsed(name: string): void {
    const history = this.#locks.get(name);
    if (history === undefined) return;
    history.usedInARow += 1;
    if (history.usedInARow === HEALTHY_STREAK) history.seconds = [];
  }

  #reportOnce(suspects: readonly { name: string; history: History }[], why: string): void {
    const nowMs = this.#clock.monotonicMs();
    const wasReported = suspects.some(({ history }) => nowMs - history.reportedAtMs < REPORT_INTERVAL_MS);
    if (suspects.length === 0 || wasReported) return;
    for (const { history } of suspects) history.reportedAtMs = nowMs;
    const locks = suspects.map(({ name }) => name);
    this.#report(locks, `The lock ${locks.map(quoted).join(' or ')} is overloaded: ${why}`);
  }

  #historyOf(name: string): History {
    const history = this.#locks.get(name) ?? {
      seconds: [],
      usedInARow: 0,
      reportedAtMs: Number.NEGATIVE_INFINITY,
    };
    remember(this.#locks, name, history, MAX_LOCKS);
    return history;
  }

  #count(name: string, gaveUpAtMs: number, nowMs: number): History {
    const history = this.#historyOf(name);
    history.usedInARow = 0;
    // With many clients, a process's cancels can conflict for seconds, and then all succeed in one commit. So that this doesn't
    // look like a harmless burst, a grant may count for any one of the seconds that its cancel took.
    const nowSecond = Math.floor(nowMs / 1000);
    let second = Math.floor(gaveUpAtMs / 1000);
    while (history.seconds.includes(second)) second += 1;
    history.seconds = [...history.seconds, second].filter(
      (each) => each <= nowSecond && each > nowSecond - WINDOW_SECONDS,
    );
    return history;
  }
}

import type { Clock, Timer } from '../runtime/clock.ts';

const CHECK_EVERY_MS = 250;
/** A timer that is this late, in ms, shows that the process was paused or its event loop was blocked. */
const MIN_PAUSE_MS = 1000;
/** The timeouts that ran out during a pause have failed their calls within this time after it, in ms. */
const AFTERMATH_MS = 1000;

/**
 * Recognizes calls that failed because this process was paused. When it resumes, its overdue timeouts fire before it reads the
 * responses that have arrived, so a healthy store looks unresponsive.
 */
export class PauseDetector {
  readonly #clock: Clock;
  #inFlight = 0;
  #timer: Timer | undefined;
  #isClosed = false;
  #dueMs = 0;
  #resumedAtMs = Number.NEGATIVE_INFINITY;
  /** When a failure was first blamed on a pause, unless the store has responded since. */
  #blamedAtMs: number | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  callStarted(): void {
    this.#inFlight += 1;
    if (this.#timer === undefined && !this.#isClosed) this.#checkLater();
  }

  callSucceeded(): void {
    this.#inFlight -= 1;
    this.#blamedAtMs = undefined;
  }

  /** @returns whether a pause explains the failure */
  callFailed(): boolean {
    this.#inFlight -= 1;
    const nowMs = this.#check();
    if (nowMs - this.#resumedAtMs > AFTERMATH_MS) return false;
    // Blame only one pause, or a process that keeps blocking its event loop would never report a real outage.
    this.#blamedAtMs ??= nowMs;
    return nowMs - this.#blamedAtMs <= AFTERMATH_MS;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #checkLater(): void {
    const fire = () => {
      this.#check();
      this.#timer = undefined;
      if (this.#inFlight > 0) this.#checkLater();
    };
    this.#dueMs = this.#clock.monotonicMs() + CHECK_EVERY_MS;
    this.#timer = this.#clock.setTimer(CHECK_EVERY_MS, fire, { keepProcess: false });
  }

  /** Notes a pause if the timer is overdue. @returns the current time */
  #check(): number {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#dueMs >= MIN_PAUSE_MS) this.#resumedAtMs = nowMs;
    return nowMs;
  }
}

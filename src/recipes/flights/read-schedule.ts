import { type Clock, soon, type Timer } from '../../runtime/clock.ts';

/** The pause between two reads of callers that wait, in ms (G2). */
const POLL_MS = 1000;
/** A new caller waits for the read that is under way, and then shares the next. After this time in ms, it does not wait. */
const SLOW_MS = 1000;
/** After this time in ms, the callers that share a read try another. Its connection may be dead. */
const STALLED_MS = 5000;

/** Says when the callers of one flight read. */
export class ReadSchedule {
  readonly #clock: Clock;
  readonly #read: () => void;
  #latest: { atMs: number; isOver: boolean } | undefined;
  #wantedAtMs = Number.POSITIVE_INFINITY;
  #timer: Timer | undefined;
  #isStopped = false;

  /** @param read must call {@link begin} or {@link skip} */
  constructor(clock: Clock, read: () => void) {
    this.#clock = clock;
    this.#read = read;
  }

  /** Asks for a read that begins later than now. The calls of one turn of the event loop share it. */
  want(afterMs = 0): void {
    const atMs = this.#clock.monotonicMs() + afterMs;
    if (atMs >= this.#wantedAtMs && !this.#isStopped) return;
    this.#wantedAtMs = atMs;
    this.#isStopped = false;
    this.#plan();
  }

  /** @returns call this when the read has ended */
  begin(): () => void {
    const read = { atMs: this.#clock.monotonicMs(), isOver: false };
    this.#latest = read;
    this.#wantedAtMs = Number.POSITIVE_INFINITY;
    this.#plan();
    return () => {
      Object.assign(read, { atMs: this.#clock.monotonicMs(), isOver: true });
      if (this.#latest === read) this.#plan();
    };
  }

  /** No caller can read now, so they try again later. */
  skip(): void {
    this.begin()();
  }

  /** Until the next {@link want}. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  get #dueMs(): number {
    const [latest, wantedAtMs] = [this.#latest, this.#wantedAtMs];
    if (latest === undefined) return wantedAtMs;
    if (latest.isOver) return Math.min(wantedAtMs, latest.atMs + POLL_MS);
    return Math.min(Math.max(wantedAtMs, latest.atMs + SLOW_MS), latest.atMs + STALLED_MS);
  }

  #plan(): void {
    this.#timer?.cancel();
    if (this.#isStopped) return;
    const leftMs = this.#dueMs - this.#clock.monotonicMs();
    // Between two attempts, nothing else keeps the process running. A poll has the lock or `compute` for that.
    const keepProcess = Number.isFinite(this.#wantedAtMs);
    this.#timer = leftMs > 0 ? this.#clock.setTimer(leftMs, this.#read, { keepProcess }) : atOnce(this.#read);
  }
}

function atOnce(run: () => void): Timer {
  let isCancelled = false;
  soon(() => isCancelled || run());
  return {
    cancel: () => {
      isCancelled = true;
    },
  };
}

import type { ActivityView } from './responses.ts';

/** The time that one point of the dashboard's graphs covers, in ms. */
const EVERY_MS = 5000;
/** The number of points in each graph. Together, they cover 15 minutes. */
const POINTS = 180;

interface Totals {
  readonly grants: number;
  /** For each bucket of the histogram: how many acquires took that long until their grant. */
  readonly waits: readonly number[];
}

interface Snapshot extends Totals {
  /** The number of the interval that began right after these totals were saved. */
  readonly step: number;
  readonly storeErrors: number;
  /** The longest wait in that interval. A bucket of the histogram can reach far beyond it. */
  longestWaitMs: number;
}

/**
 * Counts grants, waits and store errors in intervals of 5 s, for the dashboard. At the first event of an interval, this class
 * saves the totals so far. So it needs no timer, and the other events cost nothing more.
 */
export class Activity {
  readonly #count: () => Totals;
  readonly #bounds: readonly number[];
  readonly #firstStep: number;
  #storeErrors = 0;
  /** The saved totals, the oldest first. */
  #totals: Snapshot[] = [];
  #step = -1;

  /**
   * @param count returns the totals since the server started.
   * @param bounds the upper bounds of the buckets in the histogram of waits, in seconds.
   * @param nowMs the current time of the monotonic clock, in ms. The methods use the same clock.
   */
  constructor(count: () => Totals, bounds: readonly number[], nowMs: number) {
    this.#count = count;
    this.#bounds = bounds;
    this.#firstStep = stepAt(nowMs);
  }

  /** Saves the totals if a new interval has begun. Call this before each event is counted. */
  #before(nowMs: number): void {
    const step = stepAt(nowMs);
    if (step === this.#step) return;
    this.#step = step;
    this.#totals.push(this.#snapshot(step));
    if (this.#totals.length > 2 * POINTS) this.#totals = this.#totals.slice(-POINTS - 1);
  }

  /** Call this before a grant is counted. */
  beforeGrant(nowMs: number, waitedMs: number): void {
    this.#before(nowMs);
    const current = this.#totals.at(-1) as Snapshot;
    current.longestWaitMs = Math.max(current.longestWaitMs, waitedMs);
  }

  storeFailed(nowMs: number): void {
    this.#before(nowMs);
    this.#storeErrors += 1;
  }

  /**
   * What was counted in the last 15 minutes. The current interval is left out: it is not complete, and would look like a drop in
   * the graph.
   */
  view(nowMs: number, wallMs: number): ActivityView {
    const current = stepAt(nowMs);
    const grants: (number | null)[] = [];
    const waitP99Ms: (number | null)[] = [];
    const storeErrors: (number | null)[] = [];
    const latest = this.#snapshot(current + 1);
    let next = 0;
    /** The totals at the beginning of the interval with the number `step`. */
    const at = (step: number): Snapshot => {
      while ((this.#totals[next]?.step ?? step) < step) next += 1;
      return this.#totals[next] ?? latest;
    };
    let from = at(current - POINTS);
    for (let step = current - POINTS; step < current; step += 1) {
      const to = at(step + 1);
      const wasRunning = step >= this.#firstStep;
      const waits = to.waits.map((count, i) => count - (from.waits[i] ?? 0));
      grants.push(wasRunning ? to.grants - from.grants : null);
      storeErrors.push(wasRunning ? to.storeErrors - from.storeErrors : null);
      const estimateMs = quantileMs(this.#bounds, waits, 0.99);
      waitP99Ms.push(estimateMs === null ? null : Math.min(estimateMs, from.longestWaitMs));
      from = to;
    }
    const endedAtMs = Math.round(wallMs - (nowMs - current * EVERY_MS));
    return { everyMs: EVERY_MS, endedAtMs, grants, waitP99Ms, storeErrors };
  }

  #snapshot(step: number): Snapshot {
    return { step, ...this.#count(), storeErrors: this.#storeErrors, longestWaitMs: 0 };
  }
}

function stepAt(nowMs: number): number {
  return Math.floor(nowMs / EVERY_MS);
}

/**
 * Estimates a quantile of a histogram, in ms. With `q` = 0.99, for example, 99 % of the values are lower than the result. This
 * assumes that the values in a bucket are spread evenly, as Prometheus does.
 *
 * @param bounds the upper bounds of the buckets, in seconds.
 * @returns `null` if nothing was counted; the last bound if the quantile is above all bounds.
 */
export function quantileMs(bounds: readonly number[], counts: readonly number[], q: number): number | null {
  const rank = counts.reduce((sum, count) => sum + count, 0) * q;
  if (rank === 0) return null;
  let [below, before] = [0, 0];
  for (const [i, bound] of bounds.entries()) {
    const count = counts[i] ?? 0;
    if (before + count >= rank) return (below + ((bound - below) * (rank - before)) / count) * 1000;
    [below, before] = [bound, before + count];
  }
  return below * 1000;
}

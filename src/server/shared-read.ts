import type { Clock } from '../runtime/clock.ts';

/** The shortest time for which a result is used again, in ms. */
const GOOD_FOR_MS = 500;
/** The cost of a read is the shortest of this many. A large store makes all reads slow, and a stall only a few. */
const READS_COMPARED = 3;

/** One expensive read of the store. */
export interface SharedRead<T> {
  (): Promise<T>;
  /** Makes the next call read again, unless a read is under way. */
  expire(): void;
}

/**
 * Lets all callers share one expensive read of the store. A failure is not kept.
 *
 * @param times a result is used for this many times the cost of a read, so that reads cannot overload a large store
 */
export function sharedRead<T>(clock: Clock, times: number, read: () => Promise<T>): SharedRead<T> {
  const tookMs: number[] = Array(READS_COMPARED).fill(0);
  let reading: Promise<T> | undefined;
  let goodUntilMs = 0;
  const expire = () => {
    if (Number.isFinite(goodUntilMs)) goodUntilMs = Number.NEGATIVE_INFINITY;
  };
  const shared = () => {
    const fromMs = clock.monotonicMs();
    if (reading !== undefined && fromMs < goodUntilMs) return reading;
    goodUntilMs = Number.POSITIVE_INFINITY;
    reading = read();
    reading.then(
      () => {
        const nowMs = clock.monotonicMs();
        tookMs.shift();
        tookMs.push(nowMs - fromMs);
        goodUntilMs = nowMs + Math.max(GOOD_FOR_MS, times * Math.min(...tookMs));
      },
      () => {
        goodUntilMs = Number.NEGATIVE_INFINITY;
      },
    );
    return reading;
  };
  return Object.assign(shared, { expire });
}

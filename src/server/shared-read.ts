import type { Clock } from '../clock.ts';

/** The shortest time for which a result is used again, in ms. */
const GOOD_FOR_MS = 500;

/**
 * Lets all callers share one expensive read of the store. A failure is not kept.
 *
 * @param times a result is used for this many times as long as the read took, so that reads cannot overload a large store
 */
export function sharedRead<T>(clock: Clock, times: number, read: () => Promise<T>): () => Promise<T> {
  let reading: Promise<T> | undefined;
  const forget = () => {
    reading = undefined;
  };
  return () => {
    if (reading !== undefined) return reading;
    const fromMs = clock.monotonicMs();
    reading = read();
    reading.then(() => {
      const goodForMs = Math.max(GOOD_FOR_MS, times * (clock.monotonicMs() - fromMs));
      clock.setTimer(goodForMs, forget, { keepProcess: false });
    }, forget);
    return reading;
  };
}

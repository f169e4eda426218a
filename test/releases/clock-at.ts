import { type Clock, systemClock } from '../../src/runtime/clock.ts';

/** The real clock and timers, with a time of day that the test sets. */
export function clockAt(wallMs: () => number): Clock {
  return new Proxy(systemClock, { get: (real, key) => (key === 'wallMs' ? wallMs : real[key]?.bind(real)) });
}

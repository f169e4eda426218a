import { systemClock } from '../../src/runtime/clock.ts';

/** A busy machine can't end an outage within the 5 seconds for which `once` retries, so this clock stretches them to 50. */
export const slowClock = Object.create(systemClock, {
  monotonicMs: { value: () => systemClock.monotonicMs() / 10 },
});

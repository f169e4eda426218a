import { onTestFinished, vi } from 'vitest';
import { systemClock } from '../../src/runtime/clock.ts';

/** Makes the process seem `ms` older until the test ends, without firing any timer. */
export function skipAhead(ms: number): void {
  const spy = vi.spyOn(systemClock, 'monotonicMs').mockImplementation(() => performance.now() + ms);
  onTestFinished(() => spy.mockRestore());
}

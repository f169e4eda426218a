import { MAX_RETRY_MS } from '../../../core/jobs/ticks.ts';
import type { Locks } from '../../../leases/locks.ts';
import { askedLock, NO_LIMITS } from '../../../leases/options.ts';
import { linkedTo } from '../../../runtime/linked-signal.ts';
import type { Plan } from './schedule-settings.ts';
import { backOff, sleep } from './schedule-waits.ts';

/**
 * Holds the lock for a callback that has outlasted its `maxHoldMs`, so that no instance repeats its tick next to it. That ends
 * when the callback does, when the schedule stops, or at `untilMs`.
 */
export async function holdDuring(
  locks: Locks,
  plan: Plan,
  callback: Promise<unknown>,
  untilMs: number,
): Promise<void> {
  const { clock } = locks;
  const { controller: over, unlink } = linkedTo(plan.stopped);
  const ends = [callback, sleep(clock, { untilMs }, over.signal)];
  void Promise.race(ends.map((end) => Promise.allSettled([end]))).then(() => over.abort());
  const { ttlMs, owner } = plan.settings;
  const acquire = async () => {
    // It has to outwait a lock-delay, and callers of `withLock`.
    const checked = locks.check({ ...NO_LIMITS, ttlMs, owner, waitMs: MAX_RETRY_MS, signal: over.signal });
    return locks.acquire(askedLock(plan.name, null, checked), checked);
  };
  while (!over.signal.aborted) {
    const held = await acquire().catch(() => undefined);
    // Keep trying through an outage, which can also end this lease.
    do await sleep(clock, { delayMs: backOff(0) }, over.signal);
    while (held?.lease.held && !over.signal.aborted);
    await held?.lease.release().catch(() => {});
  }
  unlink();
}

/** The cases in which a schedule takes its job's lock without running a tick. */

import { AFTER_LABEL, NEXT_LABEL, NO_NEXT } from '../../../core/jobs/labels.ts';
import type { HeldLock, Locks } from '../../../leases/locks.ts';
import { askedLock, NO_LIMITS } from '../../../leases/options.ts';
import { linkedTo } from '../once-per/ask-for-tick.ts';
import type { Registration } from './agreement.ts';
import type { Plan } from './schedule-settings.ts';
import { backOff, MAX_RETRY_MS, sleep } from './schedule-waits.ts';
import { NEVER } from './timetable.ts';

/** Records a new or changed schedule, which the store does together with the grant. @throws the errors of an acquire */
export function register(locks: Locks, plan: Plan, { afterMs, nextMs }: Registration): Promise<void> {
  return note(locks, plan, { [AFTER_LABEL]: String(afterMs), [NEXT_LABEL]: String(nextMs) });
}

/** Stores the schedule's description in the job's record, and what these labels say. @throws the errors of an acquire */
export async function note(locks: Locks, plan: Plan, labels: Record<string, string> = {}): Promise<void> {
  const held = await acquire(locks, plan, labels);
  await held.run({ demand: 'alone' }, () => {});
}

/** The value of a label that names a following tick, which may be {@link NEVER}. */
export function tickLabel(tickMs: number): string {
  return tickMs === NEVER ? NO_NEXT : String(tickMs);
}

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
  while (!over.signal.aborted) {
    const held = await acquire(locks, plan, {}, over.signal).catch(() => undefined);
    // Keep trying through an outage, which can also end this lease.
    do await sleep(clock, { delayMs: backOff(0) }, over.signal);
    while (held?.lease.held && !over.signal.aborted);
    await held?.lease.release().catch(() => {});
  }
  unlink();
}

async function acquire(
  locks: Locks,
  plan: Plan,
  labels: Record<string, string>,
  signal = plan.stopped,
): Promise<HeldLock> {
  const { ttlMs, owner } = plan.settings;
  // It has to outwait a lock-delay, and callers of `withLock`.
  const checked = locks.check({
    ...NO_LIMITS,
    ttlMs,
    owner: { ...owner, ...labels },
    waitMs: MAX_RETRY_MS,
    signal,
  });
  return locks.acquire(askedLock(plan.name, null, checked), checked);
}

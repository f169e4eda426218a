/** How long a schedule waits between two steps. */

import { randomInt } from 'node:crypto';
import { NEVER } from '../../../core/jobs/known-ticks.ts';
import { RETRY_MS, retryDelayMs } from '../../../core/jobs/ticks.ts';
import { type Clock, pause } from '../../../runtime/clock.ts';

/** Timers stop while a machine sleeps, and ignore changes of the clock. So a schedule reads the clock this often, in ms. */
const MAX_SLEEP_MS = 60_000;
/** The time between two reads of another instance's run, in ms. Its maximum stays below the 5 seconds of J4. */
const POLL_MS = 1125;
const MAX_POLL_MS = 4 * POLL_MS;
/** The delay between those reads doubles whenever the run has lasted this much longer, in ms. */
const SLOWER_POLL_AFTER_MS = 120_000;

/** While a job owes a tick, its instances read the record this often, so that they notice an operator's command, in ms. */
export const OWED_POLL_MS = 10_000;

/** A wait ends at a time of day or after a delay, whichever comes first. */
export interface Wait {
  readonly untilMs?: number;
  readonly delayMs?: number;
  /** Set if the job has stopped with its cursor here. The wait also ends once an operator has moved that. */
  readonly stoppedAtMs?: number | undefined;
}

export function nowOf(clock: Clock): number {
  return Math.floor(clock.wallMs());
}

export function backOff(failures: number, maxMs?: number): number {
  const ms = retryDelayMs(failures, maxMs);
  return randomInt(ms, 1.25 * ms);
}

/** Shortens a delay to half of the time that is left, so that Pawl's own waiting doesn't take a job past its `catchUpMs`. */
export function delayWithin(leftMs: number, delayMs: number): number {
  return Math.min(delayMs, Math.max(RETRY_MS, Math.floor(leftMs / 2)));
}

/**
 * All schedules of a process poll at the same moments, so that they share their reads. Other processes poll at other moments,
 * because each has a monotonic clock of its own.
 */
export function pollDelay(clock: Clock, runningForMs: number): number {
  const doublings = Math.floor(Math.max(0, runningForMs) / SLOWER_POLL_AFTER_MS);
  const periodMs = Math.min(POLL_MS * 2 ** doublings, MAX_POLL_MS);
  return periodMs - (Math.floor(clock.monotonicMs()) % periodMs);
}

/** Also ends if `signal` aborts, the clock is set back before `sinceMs`, or `isOutdated` returns true. */
export async function sleep(
  clock: Clock,
  { untilMs = NEVER, delayMs = NEVER }: Wait,
  signal: AbortSignal,
  sinceMs = -NEVER,
  isOutdated = () => false,
): Promise<void> {
  const endMs = clock.monotonicMs() + delayMs;
  while (!signal.aborted && nowOf(clock) >= sinceMs && !isOutdated()) {
    const leftMs = Math.min(untilMs - nowOf(clock), endMs - clock.monotonicMs());
    if (leftMs <= 0) return;
    await pause(clock, Math.min(Math.ceil(leftMs), MAX_SLEEP_MS), signal);
  }
}

/** How long a schedule waits between two steps. */

import { randomInt } from 'node:crypto';
import { NEVER } from '../../../core/jobs/known-ticks.ts';
import { RETRY_MS, retryDelayMs } from '../../../core/jobs/ticks.ts';
import { type Clock, pause } from '../../../runtime/clock.ts';

/** Timers stop while a machine sleeps, and ignore changes of the clock. So a schedule reads the clock this often, in ms. */
const MAX_SLEEP_MS = 60_000;
/** With its jitter, this keeps two reads of another instance's run within 5 seconds. */
const MAX_POLL_MS = 4000;
/** The delay between those reads doubles whenever the run has lasted this much longer, in ms. */
const SLOWER_POLL_AFTER_MS = 120_000;

/** While a job owes a tick, its instances read the record this often, so that they notice an operator's command, in ms. */
export const OWED_POLL_MS = 10_000;

/** A wait ends at a time of day or after a delay, whichever comes first. */
export interface Wait {
  readonly untilMs?: number;
  readonly delayMs?: number;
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

export function pollDelay(runningForMs: number): number {
  return backOff(Math.floor(Math.max(0, runningForMs) / SLOWER_POLL_AFTER_MS), MAX_POLL_MS);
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

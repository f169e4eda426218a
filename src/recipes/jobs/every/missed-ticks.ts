/** Reads from a job's record which of its ticks were never completed (J5). */

import { tickText } from '../../../core/jobs/ticks.ts';
import type { LockState } from '../../../protocol/service.ts';
import { NEVER } from './timetable.ts';

/**
 * Describes the earlier ticks that a run for `tickMs` leaves behind.
 *
 * @param state the job before that run
 * @param fromMs the first of those ticks that isn't done
 */
export function describeMissedTicks(
  { name, job }: LockState,
  tickMs: number,
  fromMs: number | undefined,
): string | undefined {
  const sentences: string[] = [];
  const { lastRun, lastSuccessMs = null } = job ?? {};
  const isLost = lastRun?.outcome === 'lost';
  if (lastRun && !lastRun.repaired && lastRun.tickMs < tickMs && (isLost || lastRun.outcome === 'failed')) {
    const run = `The previous run of the job "${name}" for ${tickText(lastRun.tickMs)}`;
    sentences.push(`${run} ${isLost ? 'was cut off' : 'failed'}, and won't be repeated.`);
    // Its instance may have died before it could report the ticks before its own.
    if (isLost)
      sentences.push(
        lastSuccessMs === null
          ? 'No run has succeeded yet.'
          : `The last successful run ended at ${tickText(lastSuccessMs)}.`,
      );
  }
  if (fromMs !== undefined) sentences.push(`${missedTicksText(name, fromMs, tickMs)}.`);
  return sentences.length === 0 ? undefined : sentences.join(' ');
}

export function missedTicksText(name: string, fromMs: number, nextMs: number): string {
  const rest = nextMs === NEVER ? '' : `, and continues with ${tickText(nextMs)}`;
  return `The job "${name}" has missed its ticks from ${tickText(fromMs)} on${rest}`;
}

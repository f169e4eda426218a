/** Reads from a job's record which of its ticks were never completed (J5). */

import type { Gap, Move } from '../../../core/jobs/job.ts';
import { NEVER } from '../../../core/jobs/known-ticks.ts';
import type { JobState } from '../../../core/jobs/state.ts';
import { tickText } from '../../../core/jobs/ticks.ts';
import type { LockState } from '../../../protocol/service.ts';

/**
 * Describes the earlier ticks that a run for `tickMs` leaves behind.
 *
 * @param state the job before that run
 * @param gaps the ticks that the run gives up
 */
export function describeMissedTicks(
  { name, job }: LockState,
  tickMs: number,
  gaps: readonly Gap[] = [],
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
  const fromMs = job?.missedFromMs ?? gaps.find(({ outcome }) => outcome === 'missed')?.tickMs;
  if (fromMs !== undefined) sentences.push(`The job "${name}" ${missedText(fromMs, tickMs)}.`);
  return sentences.length === 0 ? undefined : sentences.join(' ');
}

/** Says why a move without a run gives up the job's latest tick. It completes "The job … ". */
export function describeLastGap(
  { gaps, cursor, firstTickMs }: Move,
  job: JobState | undefined,
): string | undefined {
  const { outcome, tickMs = 0, untilMs = 0 } = gaps.at(-1) ?? {};
  const { nextMs = NEVER } = cursor;
  const { pause, lastRun } = job ?? {};
  if (outcome === 'paused')
    return `has skipped a tick, because ${pause?.by} has paused it${pause?.reason ? ` (${pause.reason})` : ''}.`;
  const before =
    lastRun?.tickMs === tickMs && lastRun.error ? ` Its last attempt failed: ${lastRun.error}` : '';
  if (outcome === 'dropped')
    return `drops its tick ${tickText(tickMs)}, which would have started later than maxLateMs allows.${before}`;
  if (outcome === undefined) return undefined;
  return firstTickMs === undefined
    ? `skips its tick ${tickText(untilMs)}, because the store has come back from a snapshot since, and may have forgotten that it ran.`
    : `${missedText(tickMs, nextMs)}, because its schedule has changed.`;
}

function missedText(fromMs: number, nextMs: number): string {
  return `has missed its ticks from ${tickText(fromMs)} on${nextMs === NEVER ? '' : `, and continues with ${tickText(nextMs)}`}`;
}

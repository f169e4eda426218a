/** Decides what an instance of `every` does next, from the job's record and the time. Nothing here has a side effect. */

import type { Move } from '../../../core/jobs/job.ts';
import { NEVER } from '../../../core/jobs/known-ticks.ts';
import { isBlank, type Owed, owed, type Position } from '../../../core/jobs/owed.ts';
import { MAX_SKEW_MS, tickText } from '../../../core/jobs/ticks.ts';
import type { Inspection } from '../../../protocol/service.ts';
import type { Plan } from './schedule-settings.ts';

/** The job as an instance has last seen it. That is all it needs to notice that the store has gone back, or has lost the job. */
export interface Seen extends Position {
  readonly isRunning?: boolean;
  /** A later tick that another instance has probably used up. It only counts if the record is gone. */
  readonly takenMs?: number | undefined;
}

export interface Step {
  /** Nobody queues behind a run, because by its end the tick may be outdated. So they `poll`. */
  readonly kind: 'run' | 'sleep' | 'poll' | 'paused' | 'stop' | 'restore';
  /** The tick to run, or the end of a sleep, which is `NEVER` if the schedule has ended. */
  readonly tickMs: number;
  readonly nextMs?: number | undefined;
  /** A run sends it with its request for the lock. Any other step only sends it if the record differs. */
  readonly move?: Move;
  /** Entries for the log, which complete "The job … ". */
  readonly reports: readonly (readonly ['jobFailed' | 'jobMissed', string])[];
}

const DISAGREEMENT =
  'Unless you are changing the schedule, give all instances the same times and time zone, or give each schedule its own name.';

/** @param sinceMs when this instance got its schedule. @throws the errors of the schedule's function */
export function nextStep(
  state: Inspection,
  plan: Plan,
  seen: Seen | undefined,
  sinceMs: number,
  nowMs: number,
): Step {
  const { timetable, facts, repeats } = plan;
  const { job, doneTickMs = -1, restoredAgoMs = NEVER } = state;
  const reports: Step['reports'][number][] = [];
  const sleepUntil = (tickMs: number): Step => ({ kind: 'sleep', tickMs, reports });
  if (job?.running || job?.extraRun) {
    const { tickMs = NEVER, nextMs = 0 } = job.running ?? {};
    const isDone = tickMs <= doneTickMs && nextMs > nowMs && timetable.next(tickMs) === nextMs;
    return isDone ? sleepUntil(nextMs) : { kind: 'poll', tickMs, reports };
  }
  if (job?.pause?.renamedTo !== undefined) {
    const to = job.pause.renamedTo;
    reports.push([
      'jobFailed',
      `doesn't run here, because it has been renamed to "${to}". If you have rolled that back, pass { renamedFrom: '${to}' } to every, or the job runs nowhere. If "${to}" has been removed, remove this name too with "pawl reset-job", and restart.`,
    ]);
    return sleepUntil(NEVER);
  }

  const stored = job?.cursor && { ...job, cursor: job.cursor };
  const forgotten = seen && forgottenIn(stored, seen, repeats);
  if (forgotten)
    reports.push(['jobMissed', 'has been reset, or the store has lost its record. A tick may run twice.']);
  const isNew = !stored || (isBlank(stored) && stored.cursor.doneMs > nowMs + MAX_SKEW_MS);
  const position: Position = {
    ...(forgotten || (isNew ? { cursor: { doneMs: sinceMs } } : stored)),
    pause: job?.pause,
  };
  // An instance that was running at a tick knows whether it has run. One that has started since can only ask the store.
  const doubtMs = repeats ? -1 : Math.min(sinceMs, nowMs - restoredAgoMs);
  const due = owed(position, facts, timetable, nowMs, sinceMs, doubtMs);
  const { tickMs = NEVER, nextMs, cursor, gaps, stop } = due;
  if (stop === 'ahead') {
    reports.push([
      'jobMissed',
      `skips its ticks until ${tickText(position.cursor.doneMs)}, which lies in the future. Check the clocks of all instances. Then wait for that time, or start over with "pawl reset-job".`,
    ]);
    return sleepUntil(timetable.next(nowMs));
  }
  const other = otherSchedule(position, due, plan, sinceMs, nowMs);
  if (other !== undefined) {
    reports.push(['jobFailed', other.what]);
    if (other.givesWay) return sleepUntil(timetable.next(nowMs));
  }

  const hasMoved = due.firstTickMs !== undefined && position.schedule !== undefined && other === undefined;
  const coveredMs =
    hasMoved && !facts.catchUpMs && gaps.length === 0
      ? timetable.next(Math.max(sinceMs, cursor.doneMs))
      : NEVER;
  if (coveredMs < tickMs)
    reports.push([
      'jobMissed',
      `skips its tick ${tickText(coveredMs)}, because its previous schedule has already had that period's.`,
    ]);

  // Instances that disagree, and restart between their ticks, would otherwise pass for a series of changes.
  if (seen === undefined && hasUnusedSchedule(position, due, plan))
    reports.push(['jobFailed', `replaces another schedule that has not run yet. ${DISAGREEMENT}`]);

  const firstTickMs = isNew ? tickMs : due.firstTickMs;
  const move = {
    from: stored?.cursor,
    lastMs: job?.lastRun?.tickMs,
    pauseEndMs: job?.pause?.untilMs,
    schedule: facts,
    cursor,
    gaps,
    firstTickMs,
  };
  const step = { tickMs, nextMs, move, reports };
  if (tickMs > nowMs) return { ...step, kind: 'sleep' };
  if (forgotten) return { ...step, kind: 'restore' };
  // The store's clock decides when a pause ends. With skew, sleeping until then by our own would be a busy loop.
  if (job?.status === 'paused') return { ...step, kind: 'paused' };
  // An instance whose run has reached `maxHoldMs` needs a moment to take the lock back.
  if (seen?.isRunning && job?.lastRun?.outcome === 'lost' && job.lastRun.tickMs > cursor.doneMs)
    return { kind: 'poll', tickMs, reports };
  if (stop === undefined) return { ...step, kind: 'run' };
  reports.push([
    'jobFailed',
    `has stopped, because it owes every tick from ${tickText(tickMs)} on, which is more than catchUpMs allows. Check this instance's clock. Then raise catchUpMs to run those ticks, or skip them with "pawl skip-job".`,
  ]);
  return { ...step, kind: 'stop' };
}

/** Whether the cursor's next tick is neither this schedule's, nor the one that follows the last run. */
function hasUnusedSchedule({ schedule, cursor, lastRun }: Position, due: Owed, { timetable }: Plan): boolean {
  const { tickMs, nextMs = NEVER } = cursor;
  const isUnused = tickMs === lastRun?.tickMs && nextMs !== lastRun?.nextMs && nextMs !== NEVER;
  return schedule !== undefined && isUnused && (due.firstTickMs !== undefined || !timetable.has(nextMs));
}

/** @returns where the job continues, if the store has gone back. No event does that, so it is a restore or a removal. */
function forgottenIn(stored: Position | undefined, seen: Seen, repeats: boolean): Position | undefined {
  const { schedule, takenMs } = seen;
  if (!stored || (isBlank(stored) && (seen.lastRun || seen.cursor.tickMs !== undefined)))
    return takenMs === undefined ? seen : { schedule, cursor: { doneMs: takenMs } };
  if (isBlank(stored) || stored.cursor.doneMs >= seen.cursor.doneMs) return undefined;
  // With `'repeat'`, a forgotten tick runs again, because its own writes may have been lost with it.
  return repeats ? stored : seen;
}

/**
 * J8. The mapping of the cursor already keeps two schedules from both running a period. Three could still take turns, so an
 * instance also gives way to a schedule that has lived for a whole period next to it, unless that is much less frequent.
 */
function otherSchedule(
  { lastRun }: Position,
  { tickMs: owedMs = NEVER }: Owed,
  { timetable }: Plan,
  sinceMs: number,
  nowMs: number,
) {
  const { tickMs = 0, nextMs = 0 } = lastRun ?? {};
  if (tickMs <= sinceMs || nextMs <= nowMs || owedMs === tickMs || timetable.next(tickMs) === nextMs)
    return undefined;
  const gapMs = nextMs - tickMs;
  const givesWay =
    owedMs <= nowMs && tickMs - gapMs > sinceMs && gapMs < 2 * (timetable.next(owedMs) - owedMs);
  if (!givesWay && (owedMs <= nowMs || timetable.next(tickMs - 1) > nowMs)) return undefined;
  const what = `skips a tick here, because an instance with another schedule has run it at ${tickText(tickMs)}, and will again at ${tickText(nextMs)}. ${DISAGREEMENT}`;
  return { what, givesWay };
}

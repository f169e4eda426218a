/** Decides whether a job's record belongs to an instance's schedule, and what a new or changed schedule owes. */

import { type LatestRun, latestRun } from '../../../core/jobs/labels.ts';
import { marginOf } from '../../../core/jobs/ticks.ts';
import type { LockState } from '../../../protocol/service.ts';
import { NEVER, type Timetable } from './timetable.ts';

/** How far a scheduler's call of `oncePer` with `everyMs` may be from the time that it was scheduled for, in ms. */
const MAX_JITTER_MS = 60_000;

export const DISAGREEMENT =
  'Unless you are changing the schedule, give all instances the same times and time zone, or give each schedule its own name.';

export interface Rules {
  readonly timetable: Timetable;
  readonly catchUpMs: number | undefined;
  readonly maxLateMs?: number | undefined;
  readonly repeats: boolean;
}

/** Records that a new or changed schedule owes its ticks after a time, so that a restart can't hide the first one. */
export interface Registration {
  readonly kind: 'register';
  readonly afterMs: number;
  readonly nextMs: number;
  /** The first tick of the previous schedule that is due, and that nobody will run. */
  readonly missedFromMs: number | undefined;
  /** Whether the record has the registration of another schedule. */
  readonly replacesOther: boolean;
}

/** Whether a run belongs to this schedule. Without its next tick, that is a guess. */
export function isOwnRun(
  { tickMs, nextMs, isLast }: Pick<LatestRun, 'tickMs' | 'nextMs' | 'isLast'>,
  timetable: Timetable,
): boolean {
  if (isLast && timetable.next(tickMs) !== NEVER) return false;
  return nextMs === undefined ? timetable.has(tickMs) : timetable.next(tickMs) === nextMs;
}

/** @returns the time after which the record's ticks are owed, or `undefined` if its newest entry isn't of this schedule */
export function floorIn(
  { job, doneTickMs }: LockState,
  timetable: Timetable,
  startMs: number,
): number | undefined {
  const afterMs = job?.ticksAfterMs;
  // An instance that has started earlier also owes the ticks in between.
  if (afterMs !== undefined)
    return afterMs <= startMs && !hasOtherRegistration(job, timetable) ? afterMs : undefined;
  const { tickMs = doneTickMs, nextMs, isLast } = latestRun(job, doneTickMs) ?? {};
  if (tickMs === undefined) return undefined;
  const isOwn = job?.everyMs
    ? isCloseToTick(tickMs, job.everyMs, timetable)
    : isOwnRun({ tickMs, nextMs, isLast }, timetable);
  return isOwn ? -NEVER : undefined;
}

/** Whether the record's newest entry is the registration of another schedule. */
function hasOtherRegistration(job: LockState['job'], timetable: Timetable): boolean {
  const { ticksAfterMs, nextTickMs, pause } = job ?? {};
  if (ticksAfterMs === undefined || timetable.next(ticksAfterMs) === nextTickMs) return false;
  // A pause may have skipped the registered tick. Then only the tick that an instance has noted since can show another schedule.
  const { nextMs, notedMs = NEVER } = pause ?? {};
  return nextMs === undefined
    ? nextTickMs !== undefined
    : timetable.next(Math.min(notedMs, nextMs - 1)) !== nextMs;
}

/** Whether a run of `oncePer` with `everyMs` stands for exactly one of this schedule's ticks. */
function isCloseToTick(atMs: number, everyMs: number, timetable: Timetable): boolean {
  const marginMs = marginOf(everyMs);
  const jitterMs = Math.min(marginMs, MAX_JITTER_MS);
  const tickMs = timetable.next(atMs - jitterMs - 1);
  return tickMs <= atMs + jitterMs && timetable.next(tickMs) > atMs + marginMs;
}

/**
 * A job with `catchUpMs` must neither gain nor lose a run when its time of day moves. So a tick of another schedule stands for
 * the closest tick of this one.
 *
 * @returns the later tick that such a run has already done, or `-NEVER`
 */
export function coveredBy(run: LatestRun | undefined, { timetable, catchUpMs }: Rules): number {
  if (catchUpMs === undefined || run?.nextMs === undefined || run.isOpen || isOwnRun(run, timetable))
    return -NEVER;
  const tickMs = timetable.closestTo(run.tickMs);
  return tickMs > run.tickMs && tickMs - run.tickMs <= run.nextMs - tickMs ? tickMs : -NEVER;
}

/** Call this if the record's newest entry isn't of this schedule, and no run is in progress. */
export function registrationFor({ job, doneTickMs }: LockState, rules: Rules, startMs: number): Registration {
  const { timetable, catchUpMs } = rules;
  const run = latestRun(job, doneTickMs);
  const undoneMs = Math.min((run?.isOpen ? run.tickMs : run?.nextMs) ?? NEVER, job?.nextTickMs ?? NEVER);
  const owedMs = Math.max(undoneMs, job?.pause?.nextMs ?? -NEVER);
  const isRollback = run?.nextMs !== undefined && isOwnRun(run, timetable);
  let afterMs = startMs;
  // A rollback continues from its own last run. With catchUpMs, any schedule takes over the time that the old one still owes.
  if (isRollback || catchUpMs !== undefined) {
    const doneMs = run === undefined || (isRollback && !run.isOpen) ? doneTickMs : undefined;
    // If the job has moved to an earlier hour, the tick that it owes has too.
    const movedMs = catchUpMs === undefined || owedMs === NEVER ? NEVER : timetable.closestTo(owedMs);
    const settledMs = Math.max(doneTickMs ?? job?.ticksAfterMs ?? -NEVER, coveredBy(run, rules));
    const firstMs = movedMs > settledMs ? Math.min(movedMs, owedMs) : owedMs;
    if (doneMs !== undefined) afterMs = Math.min(startMs, doneMs);
    else if (firstMs <= startMs) afterMs = timetable.justBefore(firstMs) ?? firstMs - 1;
  }
  const missedFromMs = Math.min(owedMs, run?.isOpen ? (run.missedFromMs ?? NEVER) : NEVER);
  return {
    kind: 'register',
    afterMs,
    nextMs: timetable.next(afterMs),
    missedFromMs: missedFromMs <= afterMs ? missedFromMs : undefined,
    replacesOther: hasOtherRegistration(job, timetable),
  };
}

/**
 * What a job's record says about the schedule of `every`. An instance states its schedule in the owner labels of its request,
 * which the store keeps with the run. Times are in ms since 1970.
 */

import type { Owner } from '../records.ts';
import type { EndedRun, JobRecord, ScheduleFacts, StartedRun } from './job.ts';
import { isScheduleFacts } from './shapes.ts';

/** The schedule's next tick. It follows the run's own tick, or the time in {@link AFTER_LABEL}. */
export const NEXT_LABEL = 'pawl.nextTickMs';
/** The value of {@link NEXT_LABEL} for a schedule's last tick. Earlier releases read it as a missing label. */
export const NO_NEXT = 'none';
/** Set by a request that registers a new or changed schedule, which owes the ticks after this time. */
export const AFTER_LABEL = 'pawl.ticksAfterMs';
/** Set by a run that leaves earlier ticks behind, to the first of them. Its instance may die before it has logged them. */
export const MISSED_LABEL = 'pawl.missedFromMs';
/** Set by a run with `catchUpMs`, to the tick of the latest run that its instance has read, or to 0 if there was none. */
export const FOLLOWS_LABEL = 'pawl.followsMs';
/** Set by a request that reports a job as stopped, to the tick that is further behind than `catchUpMs` allows. */
export const STOPPED_LABEL = 'pawl.stoppedAtMs';
/** The instance's `ScheduleFacts`, as JSON. */
export const SCHEDULE_LABEL = 'pawl.schedule';
/** Set by a request that notes a tick as skipped by a pause, to the tick that follows it, or to {@link NO_NEXT}. */
export const SKIPPED_LABEL = 'pawl.afterPauseMs';
/** Set by a run that only uses up its tick, because that is older than `maxLateMs`. */
export const DROPPED_LABEL = 'pawl.dropped';
/** Set by a request that takes an operator's request for an extra run, to the ID of that and to the run's tick. */
export const REQUEST_LABEL = 'pawl.request';
export const EXTRA_LABEL = 'pawl.extraTickMs';

/** The run in progress, or else the last one. */
export interface LatestRun {
  readonly tickMs: number;
  readonly startMs: number;
  readonly outcome: EndedRun['outcome'] | 'running';
  /** Whether its tick isn't done. */
  readonly isOpen: boolean;
  /** Unknown for a run without {@link NEXT_LABEL}, such as one of `oncePer`, or the last tick of a schedule. */
  readonly nextMs: number | undefined;
  /** Whether its schedule has no further tick. */
  readonly isLast?: boolean | undefined;
  readonly missedFromMs: number | undefined;
}

interface Runs {
  readonly running?: StartedRun | null | undefined;
  readonly lastRun?: EndedRun | null | undefined;
}

/** @returns `undefined` if the job has never run, or if its done tick has been replaced since, as by a reset */
export function latestRun({ running, lastRun }: Runs = {}, doneTickMs = -1): LatestRun | undefined {
  const run = running ? { ...running, outcome: 'running' as const } : lastRun;
  if (!run) return undefined;
  const { tickMs, startMs, outcome, owner } = run;
  const isOpen = tickMs > doneTickMs && outcome !== 'succeeded';
  if (!isOpen && tickMs !== doneTickMs) return undefined;
  const [nextMs, missedFromMs] = [timeIn(owner, NEXT_LABEL), timeIn(owner, MISSED_LABEL)];
  return { tickMs, startMs, outcome, isOpen, nextMs, isLast: owner[NEXT_LABEL] === NO_NEXT, missedFromMs };
}

/**
 * Whether another tick has started since the instance chose this one. While a deployment moves a job from 03:00 to 04:00, both
 * schedules can choose their tick from the same record, and the job would bill that day under both times.
 */
export function isOvertaken({ running, lastRun }: Runs = {}, owner: Owner, tickMs: number): boolean {
  const followsMs = timeIn(owner, FOLLOWS_LABEL);
  const latestMs = (running ?? lastRun)?.tickMs ?? 0;
  return followsMs !== undefined && latestMs !== followsMs && latestMs !== tickMs;
}

/** Whether a request with these labels may write to the job's record, although it has no tick. */
export function notesSchedule(owner: Owner): boolean {
  return AFTER_LABEL in owner || STOPPED_LABEL in owner || SCHEDULE_LABEL in owner;
}

/** Whether the job is one of `every`, in any release since 0.11.0. */
export function isScheduled({ schedule, registered, running, lastRun }: JobRecord): boolean {
  const run = running ?? lastRun;
  return schedule !== undefined || (run === undefined ? registered !== undefined : NEXT_LABEL in run.owner);
}

export function lastStartOf({ running, lastRun }: JobRecord): number | undefined {
  return (running ?? lastRun)?.startMs;
}

export function timeIn(owner: Owner, label: string): number | undefined {
  const text = owner[label];
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

/** Reads the value of {@link SCHEDULE_LABEL}. */
export function scheduleIn(text: string): ScheduleFacts | undefined {
  try {
    const facts: unknown = JSON.parse(text);
    return isScheduleFacts(facts) ? (facts as ScheduleFacts) : undefined;
  } catch {
    return undefined;
  }
}

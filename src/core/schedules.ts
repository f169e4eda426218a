/**
 * What a job's record says about the schedule of `every`. An instance states its schedule in the owner labels of its request,
 * which the store keeps with the run. Each label is a time in ms since 1970.
 */

import type { DraftLock } from './draft.ts';
import type { EndedRun, JobRecord, OwedTick, StartedRun } from './job-record.ts';
import type { Owner } from './records.ts';

/** The schedule's next tick. It follows the run's own tick, or the time in {@link AFTER_LABEL}. */
export const NEXT_LABEL = 'pawl.nextTickMs';
/** Set by a request that registers a new or changed schedule, which owes the ticks after this time. */
export const AFTER_LABEL = 'pawl.ticksAfterMs';
/** Set by a run that leaves earlier ticks behind, to the first of them. Its instance may die before it has logged them. */
export const MISSED_LABEL = 'pawl.missedFromMs';
/** Set by a request that reports a job as stopped, to the tick that is further behind than `catchUpMs` allows. */
export const STOPPED_LABEL = 'pawl.stoppedAtMs';

/** The run in progress, or else the last one. */
export interface LatestRun {
  readonly tickMs: number;
  readonly startMs: number;
  readonly outcome: EndedRun['outcome'] | 'running';
  /** Whether its tick isn't done. */
  readonly isOpen: boolean;
  /** Unknown for a run without {@link NEXT_LABEL}, such as one of `oncePer`, or the last tick of a schedule. */
  readonly nextMs: number | undefined;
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
  return { tickMs, startMs, outcome, isOpen, nextMs, missedFromMs };
}

/** Whether a request with these labels may write to the job's record, although it has no tick. */
export function notesSchedule(owner: Owner): boolean {
  return AFTER_LABEL in owner || STOPPED_LABEL in owner;
}

/** Stores what a new holder's labels say about its schedule. That marks no tick as done, so it takes none from anybody. */
export function noteSchedule(lock: DraftLock, owner: Owner, nowMs: number): void {
  if (!notesSchedule(owner)) return;
  const job = lock.job ?? { firstMs: nowMs, takeOver: false };
  const lastStartMs = lastStartOf(job);
  const [afterMs, nextMs, stoppedMs] = [AFTER_LABEL, NEXT_LABEL, STOPPED_LABEL].map((label) =>
    timeIn(owner, label),
  );
  if (stoppedMs !== undefined) lock.job = { ...job, stopped: { nextMs: stoppedMs, lastStartMs } };
  else if (afterMs !== undefined && nextMs !== undefined)
    lock.job = { ...job, registered: { afterMs, nextMs, lastStartMs }, stopped: undefined };
}

/** The fields of `JobState` that only a job of `every` has. */
export function owedTicks(
  job: JobRecord,
  doneTickMs: number | undefined,
): { nextTickMs?: number; ticksAfterMs?: number } {
  const registered = ifCurrent(job.registered, job, doneTickMs);
  const run = latestRun(job, doneTickMs);
  const ofRun = run?.nextMs === undefined ? undefined : run.isOpen ? run.tickMs : run.nextMs;
  const nextTickMs = (ifCurrent(job.stopped, job, doneTickMs) ?? registered)?.nextMs ?? ofRun;
  return {
    ...(nextTickMs !== undefined && { nextTickMs }),
    ...(registered && { ticksAfterMs: registered.afterMs }),
  };
}

/** Whether an instance has found the job further behind than its `catchUpMs`, and nothing has run since. */
export function hasStopped(job: JobRecord, doneTickMs: number | undefined): boolean {
  return ifCurrent(job.stopped, job, doneTickMs) !== undefined;
}

export function lastStartOf({ running, lastRun }: JobRecord): number | undefined {
  return (running ?? lastRun)?.startMs;
}

/**
 * A run replaces what was noted before it. This is derived when reading, because the run may be undone. A note that
 * was delayed until its tick was done never counts.
 */
function ifCurrent<Note extends OwedTick>(
  note: Note | undefined,
  job: JobRecord,
  doneTickMs = -1,
): Note | undefined {
  return note !== undefined && note.lastStartMs === lastStartOf(job) && note.nextMs > doneTickMs
    ? note
    : undefined;
}

function timeIn(owner: Owner, label: string): number | undefined {
  const text = owner[label];
  return text !== undefined && /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}

/** Records the runs of scheduled jobs. `ticks.ts` decides whether a run may start. */

import { withoutSecrets } from '../errors/secrets.ts';
import type { ResetJobCommand, ResetJobOutcome, RunReport } from './commands.ts';
import type { Draft, DraftLock } from './draft.ts';
import type { EndedRun, JobRecord, StartedRun } from './job-record.ts';
import type { Holder, MarkedTick, Tick } from './records.ts';
import { lastStartOf, owedTicks } from './schedules.ts';
import { finishTick, lastDoneTick, unitOf } from './ticks.ts';

/** How much of an error's text the store keeps, in UTF-16 units. */
export const MAX_ERROR_LENGTH = 500;

/** The state of a scheduled job. Times are in ms since 1970. */
export interface JobState {
  readonly name: string;
  /** The run in progress. */
  readonly running: StartedRun | null;
  /** The most recent run that has ended. */
  readonly lastRun: EndedRun | null;
  /** When the last successful run ended. A run is treated as successful if it neither failed nor was lost. */
  readonly lastSuccessMs: number | null;
  readonly everyMs: number | null;
  readonly overdueAfterMs: number | null;
  /** True if no run has succeeded within `overdueAfterMs`. */
  readonly overdue: boolean;
  /** For a job of `every`, the first tick that it owes. If that is in the past, the job is running or behind. */
  readonly nextTickMs?: number | undefined;
  /** For a new or changed schedule that has not run yet, the time after which it owes its ticks. */
  readonly ticksAfterMs?: number | undefined;
}

/** Cuts the text of an error to {@link MAX_ERROR_LENGTH}. */
export function cutError(text: string): string {
  const cut = text.length > MAX_ERROR_LENGTH ? `${text.slice(0, MAX_ERROR_LENGTH - 1)}…` : text;
  return cut.toWellFormed();
}

/** Notes that the newest holder of the lock starts a run. */
export function startRun(lock: DraftLock, { atMs, takeOver, everyMs, overdueAfterMs }: Tick): void {
  const holder = lock.holders.at(-1);
  if (holder === undefined) return;
  const { owner, slot, sinceMs: startMs } = holder;
  // Counting from a registration would make the first run look overdue.
  const before =
    lock.job === undefined || lastStartOf(lock.job) === undefined
      ? { ...lock.job, firstMs: startMs }
      : withLostRunEnded(lock.job, lock.holders.slice(0, -1));
  const running = { tickMs: atMs, owner, startMs, slot };
  lock.job = { ...before, takeOver, everyMs, overdueAfterMs, running };
}

/** Captures what {@link undoRun} needs to reopen a tick. Call it before a grant marks the tick as done. */
export function markOf(lock: DraftLock, { atMs }: Tick): MarkedTick {
  const [tickMs, untilMs] = [lastDoneTick(lock), lock.doneTickMs];
  return tickMs === undefined || untilMs === undefined ? { atMs } : { atMs, before: { tickMs, untilMs } };
}

/** Undoes a run whose callback never started. Its tick is reopened, unless somebody has reset the job since the grant. */
export function undoRun(lock: DraftLock, holder: Holder | undefined): void {
  if (holder === undefined) return;
  if (lock.job?.running !== undefined && isRunOf(lock.job.running, holder))
    lock.job = { ...lock.job, running: undefined };
  const { markedTick } = holder;
  if (markedTick === undefined || markedTick.atMs !== lastDoneTick(lock)) return;
  lock.doneTickMs = markedTick.before?.untilMs;
  if (lock.job !== undefined) lock.job = { ...lock.job, covered: markedTick.before };
}

/** Records the result that `holder` reported with its release, and marks the tick as done if the run completed it. */
export function endRun(lock: DraftLock, holder: Holder, report: RunReport, nowMs: number): void {
  const { job } = lock;
  const { doneTickMs, result } = report;
  if (job?.running === undefined || !isRunOf(job.running, holder)) {
    if (doneTickMs !== undefined) finishTick(lock, { atMs: doneTickMs });
    return;
  }
  const { tickMs, owner, startMs } = job.running;
  const outcome =
    result?.outcome ?? (doneTickMs !== undefined ? 'succeeded' : job.takeOver ? 'failed' : 'unknown');
  // Clients over HTTP send their errors as they are.
  const error = result?.error === undefined ? undefined : cutError(withoutSecrets(result.error));
  const lastRun: EndedRun = {
    tickMs,
    owner,
    startMs,
    outcome,
    durationMs: Math.max(0, nowMs - startMs),
    error,
  };
  const lastSuccessMs = outcome === 'failed' ? job.lastSuccessMs : nowMs;
  lock.job = { ...job, running: undefined, lastRun, lastSuccessMs };
  if (doneTickMs !== undefined || (job.takeOver && outcome === 'succeeded'))
    finishTick(lock, { atMs: doneTickMs ?? tickMs, everyMs: job.everyMs });
}

/** Whether the last run that ended was for this tick, and lost its lease instead of releasing it. */
export function isTickLost({ job, holders }: DraftLock, { atMs }: Tick): boolean {
  const run = job && withLostRunEnded(job, holders).lastRun;
  return run?.outcome === 'lost' && run.tickMs === atMs;
}

/** Replaces the last done tick of a job. Without a new tick, an idle job is forgotten. Its holders and waiters stay. */
export function resetJob(draft: Draft, { name, doneTickMs }: ResetJobCommand): ResetJobOutcome {
  const lock = draft.lock(name);
  const { job } = lock;
  const previousTickMs = lastDoneTick(lock);
  lock.changed ||= doneTickMs !== lock.doneTickMs || job !== undefined;
  lock.doneTickMs = doneTickMs;
  if (job !== undefined) {
    const isKept = doneTickMs !== undefined || withLostRunEnded(job, lock.holders).running !== undefined;
    lock.job = isKept ? { ...job, covered: undefined, registered: undefined, stopped: undefined } : undefined;
  }
  return { kind: 'reset', previousTickMs };
}

/** @param lock the lock, with its expired holders already removed or replaced by their lock-delays */
export function jobState(
  lock: Pick<DraftLock, 'name' | 'holders' | 'doneTickMs'>,
  job: JobRecord,
  nowMs: number,
): JobState {
  const { firstMs, running, lastRun = null, ...rest } = withLostRunEnded(job, lock.holders);
  const { lastSuccessMs = null, everyMs = null, overdueAfterMs = null } = rest;
  // If an operator has marked a later tick as done, no run is expected before it.
  const doneMs = lastDoneTick({ doneTickMs: lock.doneTickMs, job }) ?? 0;
  const isUnrecorded = unitOf(doneMs) === 'ms' && doneMs > ((running ?? lastRun)?.tickMs ?? 0);
  const sinceMs = Math.max(lastSuccessMs ?? firstMs, isUnrecorded ? doneMs : 0);
  return {
    name: lock.name,
    running: running === undefined ? null : withoutSlot(running),
    lastRun,
    lastSuccessMs,
    everyMs,
    overdueAfterMs,
    overdue: overdueAfterMs !== null && nowMs - sinceMs > overdueAfterMs,
    ...owedTicks(job, lastDoneTick({ doneTickMs: lock.doneTickMs, job })),
  };
}

/**
 * Returns the job with its current run marked as lost if the holder is gone. This is derived when reading, so that removing an
 * expired or force-released holder doesn't have to update the job.
 */
function withLostRunEnded(job: JobRecord, holders: readonly Holder[]): JobRecord {
  const { running } = job;
  if (running === undefined || holders.some((holder) => isRunOf(running, holder))) return job;
  return {
    ...job,
    running: undefined,
    lastRun: { ...withoutSlot(running), outcome: 'lost', durationMs: null },
  };
}

/** Matches by start time and slot, because exporting a lease changes the holder's IDs and token. */
function isRunOf(run: NonNullable<JobRecord['running']>, holder: Holder): boolean {
  return !holder.lost && holder.sinceMs === run.startMs && holder.slot === run.slot;
}

function withoutSlot({ tickMs, owner, startMs }: StartedRun): StartedRun {
  return { tickMs, owner, startMs };
}

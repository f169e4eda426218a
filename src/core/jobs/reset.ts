import type { ResetJobCommand, ResetJobOutcome } from '../commands.ts';
import type { Draft, DraftLock } from '../draft.ts';
import { gapsAfterReset } from './gaps.ts';
import { deleteHistory } from './history.ts';
import type { JobRecord } from './job.ts';
import { knownTicks } from './known-ticks.ts';
import { isScheduled } from './labels.ts';
import { isPaused } from './pauses.ts';
import { withLostRunEnded } from './runs.ts';
import { lastDoneTick, tickText } from './ticks.ts';

const UNNOTICED =
  "Its instances wouldn't notice an earlier tick until they restart, and would then run old ticks.";

/** Replaces the last done tick of a job. Without a new tick, an idle job is forgotten. Its holders and waiters stay. */
export function resetJob(draft: Draft, { name, doneTickMs }: ResetJobCommand): ResetJobOutcome {
  const lock = draft.lock(name);
  const { job } = lock;
  const { wallMs } = draft.context;
  const problem = resetProblem(lock, doneTickMs, wallMs);
  if (problem !== undefined) return { kind: 'refused', problem };
  const previousTickMs = lastDoneTick(lock);
  lock.changed ||= doneTickMs !== lock.doneTickMs || job !== undefined;
  lock.doneTickMs = doneTickMs;
  if (job === undefined) return { kind: 'reset', previousTickMs };
  if (doneTickMs === undefined && withLostRunEnded(job, lock.holders).running === undefined) {
    deleteHistory(draft, name);
    lock.job = undefined;
  } else {
    const gaps = gapsAfterReset(job, previousTickMs, doneTickMs, wallMs);
    // No run has started at 0, so the registration no longer counts. It still tells `runJob` when the schedule began.
    const registered = job.registered && { ...job.registered, lastStartMs: 0 };
    lock.job = { ...job, covered: undefined, stopped: undefined, registered, gaps };
  }
  return { kind: 'reset', previousTickMs };
}

/** Why a reset would do harm; `undefined` if it wouldn't. */
function resetProblem(lock: DraftLock, doneTickMs: number | undefined, nowMs: number): string | undefined {
  const { job } = lock;
  if (job === undefined) return undefined;
  if (doneTickMs === undefined)
    return isPaused(job.pause, nowMs)
      ? 'is paused, and forgetting it would end the pause. Resume it first.'
      : undefined;
  if (!isScheduled(job)) return undefined;
  return (
    rerunProblem(lock, job, doneTickMs, nowMs) ?? lateUndoProblem(job, lastDoneTick(lock), doneTickMs, nowMs)
  );
}

function rerunProblem(
  lock: DraftLock,
  job: JobRecord,
  doneTickMs: number,
  nowMs: number,
): string | undefined {
  const run = job.running ?? job.lastRun;
  if (run === undefined) return backfillProblem(job, doneTickMs);
  // A tick that is still being retried may become the next one again, which undoes a wrong reset.
  const isRetried =
    job.takeOver && run.tickMs !== lastDoneTick(lock) && !('outcome' in run && run.outcome === 'succeeded');
  const beforeMs = knownTicks(job.schedule)?.latest(run.tickMs - 1) ?? run.tickMs - 1;
  const earliestMs = Math.min(isRetried ? beforeMs : run.tickMs, lastDoneTick(lock) ?? -1);
  // A tick in the future comes from a wrong clock, which is what a reset is for.
  if (doneTickMs >= earliestMs || earliestMs > nowMs) return undefined;
  return `can't go back further than ${tickText(earliestMs)}, because it has run its ticks up to then. ${UNNOTICED} To run a tick again, use "pawl run-job --tick".`;
}

/**
 * Once a reset's time has passed, the instances may sleep until their next tick, and an operator may have run a skipped tick by hand.
 * A job without `catchUpMs` would then either never run the reopened tick, or run it a second time.
 */
function lateUndoProblem(
  { schedule }: JobRecord,
  previousMs: number | undefined,
  doneTickMs: number,
  nowMs: number,
): string | undefined {
  if (schedule === undefined || schedule.catchUpMs !== undefined) return undefined;
  if (previousMs === undefined || previousMs > nowMs) return undefined;
  const reopenedMs = knownTicks(schedule)?.next(doneTickMs) ?? doneTickMs + 1;
  if (reopenedMs > previousMs) return undefined;
  const polling = schedule.pollMs === undefined ? ' For that, first pass { pollMs: 10_000 } to every.' : '';
  return `has already skipped its ticks up to ${tickText(previousMs)}, and continues with the next one. To make up for one of them, use "pawl run-job --tick".${polling}`;
}

/** A job that hasn't run yet would owe the ticks from before it was scheduled. */
function backfillProblem({ schedule, registered }: JobRecord, doneTickMs: number): string | undefined {
  const owedMs = knownTicks(schedule)?.next(doneTickMs) ?? Infinity;
  if (registered === undefined || owedMs > registered.afterMs) return undefined;
  return `was only scheduled at ${tickText(registered.afterMs)}, but would owe its ticks from ${tickText(owedMs)} on. ${UNNOTICED} If you want those ticks, stop its instances, remove it with "pawl reset-job", and then set the tick.`;
}

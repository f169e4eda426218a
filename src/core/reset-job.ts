import type { ResetJobCommand, ResetJobOutcome } from './commands.ts';
import type { Draft, DraftLock } from './draft.ts';
import { gapsAfterReset } from './job-gaps.ts';
import { deleteHistory } from './job-history.ts';
import { withLostRunEnded } from './job-runs.ts';
import { isPaused } from './pauses.ts';
import { isScheduled } from './schedules.ts';
import { lastDoneTick, tickText } from './ticks.ts';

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
  const ranMs = Math.min((job.running ?? job.lastRun)?.tickMs ?? -1, lastDoneTick(lock) ?? -1);
  // A tick in the future comes from a wrong clock, which is what a reset is for.
  if (!isScheduled(job) || doneTickMs >= ranMs || ranMs > nowMs) return undefined;
  return `has already run its tick ${tickText(ranMs)}. Its instances wouldn't notice an earlier one until they restart, and would then run old ticks. To run a tick again, use "pawl run-job --tick".`;
}

/** What the commands and the dashboard say about a job, so that they agree. */

import type { EndedRun } from '../core/jobs/job.ts';
import { endOf } from '../core/jobs/requests.ts';
import type { JobState } from '../core/jobs/state.ts';
import { MAX_OWED_TICKS } from '../core/jobs/tick-count.ts';
import { retryDelayMs, tickText } from '../core/jobs/ticks.ts';
import { printable } from '../runtime/printable.ts';

export function statusText({ status }: JobState): string {
  return status === 'catchingUp' ? 'catching up' : printable(status);
}

/** Says what an operator should do about a job, if anything. The reader adds a button or a command for `advisedStep`. */
export function adviceFor(job: JobState): string | undefined {
  const { status, overdue, schedule, running, lastRun, nextTickMs, owedTicks, pause } = job;
  switch (status) {
    case 'retrying':
      return `Its tick will be retried. Fix the cause, and then run it now or wait for the next attempt${attemptText(job)}.`;
    case 'unknown':
      return "A later release of Pawl has stored it, so this one can't read or run it. Upgrade Pawl.";
    case 'failed':
      return schedule === undefined
        ? "Pawl won't retry it. Fix the cause, and then call the job again, or wait for its scheduler to."
        : "Its tick won't be retried. Fix the cause, and run that tick again if that is safe.";
    case 'late':
      if (schedule === undefined && running === null)
        return 'Check that its scheduler still runs. If you have retired the job, remove it.';
      return running === null
        ? 'Check that an instance has this job, and that its runs are shorter than its period. If you have retired the job, remove it.'
        : 'Its current run hangs, or its runs are too slow to keep up. Check the instance that runs it.';
    case 'stopped':
      return owedTicks === 0
        ? 'Its last tick lies in the future. Correct the clocks, and then wait for that time, or remove the job so that it starts over.'
        : 'It is further behind than its catchUpMs allows. Raise catchUpMs to run the missed ticks, or skip them.';
    case 'paused':
      if (pause?.renamedTo !== undefined)
        return 'It has been renamed. Once no instance has this name, remove it.';
      return overdue
        ? 'Its pause may have been forgotten. Ask whoever paused it, because a resume starts the ticks that it owes.'
        : undefined;
    default:
      // After a skip, only an instance can tell the next tick of a schedule that is a function.
      return status === 'waiting' && schedule !== undefined && lastRun !== null && nextTickMs === undefined
        ? 'Its next tick is unknown. Unless its schedule has ended, check that an instance has this job.'
        : undefined;
  }
}

/** Each instance counts its own attempts, so the record only gives the latest time. */
function attemptText({ running, lastRun, schedule }: JobState): string {
  if (running !== null || schedule === undefined || lastRun?.outcome !== 'failed') return '';
  const latestMs = endOf(lastRun) + 1.25 * retryDelayMs((lastRun.attempt ?? 1) - 1);
  return `, which is due by ${tickText(1000 * Math.ceil(latestMs / 1000))}`;
}

/** The run that a list of jobs shows as the last. An extra run only takes that place if it hides no failure. */
export function latestEndedRun({ lastRun, lastExtraRun, status }: JobState): EndedRun | null {
  const isLatest = lastRun?.repaired || (lastExtraRun?.outcome === 'succeeded' && status !== 'failed');
  return (isLatest && lastExtraRun) || lastRun;
}

/** The number of ticks that a job owes. It is empty if there are none, and `?` if the record can't count them. */
export function owedText(job: JobState): string {
  const { owedTicks } = job;
  if (owedTicks === undefined) return mayOweUncounted(job) ? '?' : '';
  return owedTicks === 0 ? '' : `${owedTicks}${owedTicks < MAX_OWED_TICKS ? '' : '+'}`;
}

/** Says what a job will do, after an operator has resumed it or skipped ticks. */
export function outlook(job: JobState): string {
  const { status, schedule, owedTicks = 0 } = job;
  if (status === 'stopped') return 'The job stays stopped.';
  const when = status === 'paused' ? 'After its pause, the job' : 'The job now';
  if (owedTicks > 0)
    return `${when} runs the ${owedTicks === 1 ? 'tick' : `${owedText(job)} ticks`} that it owes.`;
  if (mayOweUncounted(job))
    return `${when} runs every due tick after its last completed one. Its schedule is a function, so pawl can't count them.`;
  if (status === 'paused') return 'The job stays paused.';
  return `The job waits for its next ${schedule === undefined ? 'call' : 'tick'}.`;
}

function mayOweUncounted({ schedule, owedTicks, nextTickMs }: JobState): boolean {
  if (owedTicks !== undefined || schedule?.catchUpMs === undefined) return false;
  // A period or a cron expression only lacks a next tick if it has ended.
  return nextTickMs !== undefined || (schedule.cron ?? schedule.periodMs) === undefined;
}

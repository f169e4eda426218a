import { hasFailed } from '../core/jobs/owed.ts';
import type { JobState } from '../core/jobs/state.ts';
import { choicesInListing, type Verb } from './job-choices.ts';

/** The action that `adviceFor` recommends. */
export interface Step {
  readonly verb: Exclude<Verb, 'pause'>;
  /** For a run, the tick that has failed, and whether an instance has to restart to take the request. */
  readonly tickMs?: number | undefined;
  readonly asleep?: boolean | undefined;
}

/** @returns `undefined` if the advice names no action of Pawl's, or if the store would refuse it right now */
export function advisedStep(job: JobState, nowMs: number): Step | undefined {
  const verb = advisedVerb(job);
  if (verb === undefined) return undefined;
  const { refusals, ticks, asleep } = choicesInListing(job, nowMs);
  if (refusals[verb] !== undefined) return undefined;
  if (verb !== 'run') return { verb };
  if (!hasFailed(job)) return { verb, tickMs: job.cursor?.tickMs, asleep };
  // The job may owe a later tick by now, which has to run first.
  const failed = ticks.find(({ tickMs }) => tickMs === job.lastRun?.tickMs);
  return failed && { verb, tickMs: failed.tickMs, asleep };
}

function advisedVerb({ status, overdue, owedTicks, pause }: JobState): Step['verb'] | undefined {
  switch (status) {
    case 'retrying':
    case 'failed':
      return 'run';
    case 'late':
      return 'remove';
    case 'stopped':
      return owedTicks === 0 ? 'remove' : 'skip';
    case 'paused':
      return pause?.renamedTo !== undefined ? 'remove' : overdue ? 'resume' : undefined;
    default:
      return undefined;
  }
}

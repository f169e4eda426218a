/** Matches the runs in a job's record with the holders of its lock, and ends them. */

import { withoutSecrets } from '../../errors/secrets.ts';
import type { Holder } from '../records.ts';
import type { EndedRun, JobRecord, RunOutcome, Runs } from './job.ts';

/** How much of an error's text the store keeps, in UTF-16 units. */
export const MAX_ERROR_LENGTH = 500;

type Running = NonNullable<Runs['running']>;

/** Cuts the text of an error to {@link MAX_ERROR_LENGTH}. */
export function cutError(text: string): string {
  const cut = text.length > MAX_ERROR_LENGTH ? `${text.slice(0, MAX_ERROR_LENGTH - 1)}…` : text;
  return cut.toWellFormed();
}

export function endedRun(
  { slot: _, ...run }: Running,
  outcome: RunOutcome,
  error: string | undefined,
  nowMs: number,
): EndedRun {
  return {
    ...run,
    outcome,
    durationMs: Math.max(0, nowMs - run.startMs),
    // Clients over HTTP send their errors as they are.
    error: error === undefined ? undefined : cutError(withoutSecrets(error)),
  };
}

/** Applies {@link withLostRunEnded} to both the ordinary and the extra run. */
export function withLostRunsEnded(job: JobRecord, holders: readonly Holder[]): JobRecord {
  const ended = withLostRunEnded(job, holders);
  return job.extra === undefined ? ended : { ...ended, extra: withLostRunEnded(job.extra, holders) };
}

/**
 * Returns the job with its current run marked as lost if the holder is gone. This is derived when reading, so that removing an
 * expired or force-released holder doesn't have to update the job.
 */
export function withLostRunEnded<Job extends Runs>(job: Job, holders: readonly Holder[]): Job {
  const { running } = job;
  if (running === undefined || holders.some((holder) => isRunOf(running, holder))) return job;
  const { slot: _, ...run } = running;
  return { ...job, running: undefined, lastRun: { ...run, outcome: 'lost', durationMs: null } };
}

/** Matches by start time and slot, because exporting a lease changes the holder's IDs and token. */
export function isRunOf(run: Running, holder: Holder): boolean {
  return !holder.lost && holder.sinceMs === run.startMs && holder.slot === run.slot;
}

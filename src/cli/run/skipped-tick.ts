/** What `pawl run` reports about a tick that it hasn't run. */

import type { Pawl } from '../../client/pawl.ts';
import { tickText } from '../../core/ticks.ts';
import { ForbiddenError } from '../../errors/server.ts';
import { hasFailed } from '../../node/jobs.ts';
import type { JobInterval } from '../../recipes/jobs/job-schedule.ts';
import type { TickResult } from '../../recipes/jobs/once-per.ts';
import { systemClock, within } from '../../runtime/clock.ts';
import type { Place } from '../stores/store.ts';
import { noResponse } from './wait-limit.ts';

const READ_TIMEOUT_MS = 5000;

type Skipped = TickResult<unknown> & { readonly ran: false };

/**
 * Whether the run that has used up this tick has failed or was lost. A scheduler that retries a failed job would otherwise take
 * the retry for a success.
 *
 * @throws EngineUnavailableError
 */
export async function hasTickFailed(
  pawl: Pawl,
  lock: string,
  tick: number | JobInterval,
  { laterTickMs }: Skipped,
  place: Place,
): Promise<boolean> {
  const reading = pawl.inspect(lock).catch((error: unknown) => {
    // A client may be allowed to run the job without being allowed to read its record.
    if (!(error instanceof ForbiddenError)) throw error;
  });
  const found = await within(systemClock, READ_TIMEOUT_MS, reading);
  if (found === undefined) throw noResponse(place);
  const { job, doneTickMs } = found.value ?? {};
  // With --tick-every, the tick is the time of its first call.
  const tickMs = laterTickMs === undefined ? doneTickMs : tick;
  return (
    job !== undefined && hasFailed(job) && job.lastRun?.tickMs === tickMs && job.running?.tickMs !== tickMs
  );
}

/** Completes "This tick of the job … ". */
export function whyNotRun({ because, laterTickMs }: Skipped, takeOver: boolean): string {
  if (because === 'busy') return "was not run here, because another process holds the job's lock";
  if (laterTickMs === undefined) return takeOver ? 'is done' : 'is done, or another machine runs it';
  return `is skipped, because the later tick ${tickText(laterTickMs)} is done. If that tick is wrong, use pawl reset-job`;
}

import { tickText } from '../../../core/jobs/ticks.ts';
import type { Lease } from '../../../leases/lease.ts';
import { type Locks, userResult } from '../../../leases/locks.ts';
import { jobError } from '../once-per/once-per.ts';
import type { Plan } from './schedule-settings.ts';

/** Calls the callback of `every`. No caller sees its value, so a failure that it returns is thrown or logged. */
export function callJob(
  { log }: Locks,
  { name, callback }: Plan,
  lease: Lease,
  tickMs: number,
): Promise<unknown> {
  return userResult(lease, callback(lease, new Date(tickMs)), (failure) => {
    if (!failure.isPartial) throw jobError(failure);
    const what = `has returned ${failure.description}. Other items of its array succeeded, so that is no reason to repeat it.`;
    log.job('jobFailed', name, `The run of the job "${name}" for ${tickText(tickMs)} ${what}`);
  });
}

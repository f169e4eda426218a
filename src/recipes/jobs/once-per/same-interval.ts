import { invalidArgument } from '../../../errors/invalid-argument.ts';
import type { Locks } from '../../../leases/locks.ts';
import { within } from '../../../runtime/clock.ts';
import { quoted } from '../../../runtime/warnings.ts';

const READ_TIMEOUT_MS = 5000;

/**
 * Call this before skipping a tick as done. If a five-minute job has the same name as a nightly one, one of its runs is always
 * recent enough to pass for the nightly run. A schedule that has only changed recovers, because its next run records its interval.
 *
 * @throws InvalidArgumentError if the job last ran with another interval
 */
export async function checkSameSchedule(
  locks: Locks,
  name: string,
  everyMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  // A client may be allowed to run the job without being allowed to read its record.
  const found = await within(locks.clock, READ_TIMEOUT_MS, locks.inspect(name), signal).catch(
    () => undefined,
  );
  const recordedMs = found?.value.job?.everyMs ?? everyMs;
  if (recordedMs === everyMs) return;
  throw invalidArgument(
    'everyMs',
    `The job ${quoted(name)} has not run, because it recently ran with an interval of ${recordedMs} ms instead of ${everyMs} ms. ` +
      'If two schedules share this name, give each its own. If you have changed the schedule, the job runs again within one new interval.',
  );
}

/** Stores what the labels of a new holder say about its schedule. That marks no tick as done, so it takes none from anybody. */

import type { DraftLock } from '../draft.ts';
import type { Owner } from '../records.ts';
import { gapsUpTo } from './gaps.ts';
import type { JobRecord } from './job.ts';
import {
  AFTER_LABEL,
  lastStartOf,
  NEXT_LABEL,
  notesSchedule,
  SCHEDULE_LABEL,
  SKIPPED_LABEL,
  STOPPED_LABEL,
  scheduleIn,
  timeIn,
} from './labels.ts';
import { skippedUntil } from './pauses.ts';
import { lastDoneTick } from './ticks.ts';

export function noteSchedule(lock: DraftLock, owner: Owner, nowMs: number): void {
  if (!notesSchedule(owner)) return;
  const job = lock.job ?? { firstMs: nowMs, takeOver: false };
  const noted = notedIn(owner, job, lastDoneTick(lock), Math.floor(nowMs));
  const facts = owner[SCHEDULE_LABEL];
  if (facts !== undefined) lock.job = { ...job, ...noted, schedule: scheduleIn(facts) };
  else if (noted !== undefined) lock.job = { ...job, ...noted };
}

function notedIn(
  owner: Owner,
  job: JobRecord,
  doneTickMs: number | undefined,
  nowMs: number,
): Partial<JobRecord> | undefined {
  const lastStartMs = lastStartOf(job);
  const stoppedMs = timeIn(owner, STOPPED_LABEL);
  if (stoppedMs !== undefined) return { stopped: { nextMs: stoppedMs, lastStartMs } };
  if (SKIPPED_LABEL in owner && job.pause !== undefined) {
    const nextMs = timeIn(owner, SKIPPED_LABEL);
    // Only an instance without `catchUpMs` skips ticks, whatever the record still says.
    const schedule = job.schedule && { ...job.schedule, catchUpMs: undefined };
    const endMs = Math.min(skippedUntil(job.pause, schedule, nowMs), (nextMs ?? Infinity) - 1);
    const gaps = gapsUpTo({ ...job, schedule }, doneTickMs, endMs, nowMs);
    return { pause: { ...job.pause, nextMs, notedMs: nowMs }, gaps };
  }
  const afterMs = timeIn(owner, AFTER_LABEL);
  const nextMs = timeIn(owner, NEXT_LABEL);
  if (afterMs === undefined || nextMs === undefined) return undefined;
  return {
    registered: { afterMs, nextMs, lastStartMs },
    stopped: undefined,
    // The tick that was noted here is the previous schedule's.
    pause: job.pause && { ...job.pause, nextMs: undefined, notedMs: nowMs },
    gaps: gapsUpTo(job, doneTickMs, Math.min(afterMs, nowMs), nowMs),
  };
}

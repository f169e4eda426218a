/** What a pause means for a job's ticks, while it lasts and afterwards. */

import type { TickRejection } from '../commands.ts';
import type { DraftLock } from '../draft.ts';
import type { Owner, Tick } from '../records.ts';
import type { JobRecord, Pause, ScheduleFacts } from './job.ts';
import { isOvertaken, SCHEDULE_LABEL, scheduleIn } from './labels.ts';
import { tickRejection } from './ticks.ts';

export function isPaused(pause: Pause | undefined, nowMs: number): boolean {
  return pause !== undefined && !pause.resumed && nowMs < (pause.untilMs ?? Number.POSITIVE_INFINITY);
}

/** Why a run may not start; `undefined` if it may. Every grant of a tick goes through this (J9). */
export function runRejection(
  lock: DraftLock,
  { tick, owner }: { readonly tick?: Tick | undefined; readonly owner: Owner },
  nowMs: number,
): TickRejection | undefined {
  const rejection = tickRejection(lock, tick);
  if (tick === undefined || rejection !== undefined) return rejection;
  const { name, job } = lock;
  if (isPaused(job?.pause, nowMs)) return { kind: 'tickDone', name, paused: true };
  const isOutdated = isOvertaken(job, owner, tick.atMs) || wasSkipped(job, owner, tick.atMs, nowMs);
  return isOutdated ? { kind: 'tickDone', name } : undefined;
}

/** An instance that has read the record before a pause, and has then stalled until its end, still asks for a tick from that pause. */
function wasSkipped(job: JobRecord | undefined, owner: Owner, tickMs: number, nowMs: number): boolean {
  const facts = owner[SCHEDULE_LABEL];
  if (job?.pause === undefined || facts === undefined) return false;
  const isUnfinished = (job.running ?? job.lastRun)?.tickMs === tickMs;
  return (
    !isUnfinished &&
    tickMs >= skippedFrom(job.pause) &&
    tickMs <= skippedUntil(job.pause, scheduleIn(facts), nowMs)
  );
}

/**
 * A schedule without `catchUpMs` skips the ticks up to this time, if one of them has fallen into the pause. If the job has
 * gained `catchUpMs` since, what was noted as skipped stays skipped, because an operator may have run it by hand. It is
 * `-Infinity` for all other jobs.
 */
export function skippedUntil(
  pause: Pause | undefined,
  schedule: Pick<ScheduleFacts, 'catchUpMs'> | undefined,
  nowMs: number,
): number {
  if (pause === undefined || schedule === undefined) return Number.NEGATIVE_INFINITY;
  const { untilMs = nowMs, notedMs = nowMs, nextMs = Number.NEGATIVE_INFINITY } = pause;
  return schedule.catchUpMs === undefined ? Math.min(nowMs, untilMs) : Math.min(notedMs, nextMs - 1);
}

/**
 * A tick that was due before this time stays owed, unless the pause skips a later one. The record doesn't say when an earlier pause
 * began, so after one that may have skipped a tick, no tick does.
 */
export function skippedFrom(pause: Pause | undefined): number {
  return pause?.earlierMs === 0 ? pause.sinceMs : Number.NEGATIVE_INFINITY;
}

/** How much of a job's backlog is due to pauses, in ms. That part doesn't count towards `catchUpMs`. */
export function pausedMs(pause: Pause | undefined, nowMs: number): number {
  if (pause === undefined) return 0;
  return pause.earlierMs + Math.max(0, Math.min(nowMs, pause.untilMs ?? nowMs) - pause.sinceMs);
}

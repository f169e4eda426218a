/** Decides an operator's commands for a job. A refusal changes nothing, and its text completes "The job … ". */

import type { JobAction, OperateJobCommand, OperateJobOutcome } from '../commands.ts';
import type { Draft, DraftLock } from '../draft.ts';
import type { JobRecord } from './job.ts';
import { knownTicks } from './known-ticks.ts';
import { isScheduled } from './labels.ts';
import { isPaused, pausedMs } from './pauses.ts';
import { withRequest } from './requests.ts';
import { jobState } from './status.ts';
import { lastDoneTick, MAX_SKEW_MS, tickText } from './ticks.ts';

export function operateJob(draft: Draft, command: OperateJobCommand): OperateJobOutcome {
  const lock = draft.lock(command.name);
  const nowMs = Math.floor(draft.context.wallMs);
  if (lock.job === undefined)
    return { kind: 'refused', problem: 'is unknown. Check its name with "pawl jobs".' };
  const job = apply(lock, lock.job, command, nowMs);
  if (typeof job === 'string') return { kind: 'refused', problem: job };
  lock.job = job;
  lock.changed = true;
  return { kind: 'done', job: jobState(lock, job, nowMs) };
}

function apply(
  lock: DraftLock,
  job: JobRecord,
  { action, by, hasRun }: OperateJobCommand,
  nowMs: number,
): JobRecord | string {
  switch (action.kind) {
    case 'pause':
      return withPause(job, action, by, nowMs);
    case 'resume':
      return resumed(job, nowMs);
    case 'run':
      return withRequest(
        job,
        { ...jobState(lock, job, nowMs), doneTickMs: lastDoneTick(lock) },
        { ...action, by, hasRun },
        nowMs,
      );
    case 'withdraw':
      return job.request?.id === action.id ? { ...job, request: undefined } : job;
  }
}

function withPause(
  job: JobRecord,
  { forMs, reason }: Extract<JobAction, { kind: 'pause' }>,
  by: string,
  nowMs: number,
): JobRecord | string {
  // Without `catchUpMs` on record, the end of the pause would either lose ticks or run one at the wrong time.
  if (isScheduled(job) && job.schedule === undefined)
    return 'has only been scheduled by Pawl 0.11.0, or through its lock server. Upgrade at least one instance, and its server.';
  const { pause } = job;
  const untilMs = forMs === undefined ? undefined : nowMs + forMs;
  if (pause === undefined || !isPaused(pause, nowMs)) {
    const { nextMs, notedMs } = pause ?? {};
    const earlierMs = hasHadNoEffect(job) ? 0 : pausedMs(pause, nowMs);
    return {
      ...job,
      pause: { sinceMs: nowMs, untilMs, by, reason, earlierMs, nextMs, notedMs },
      request: undefined,
    };
  }
  if ((untilMs ?? Infinity) < (pause.untilMs ?? Infinity)) {
    const end = pause.untilMs === undefined ? 'without a limit' : `until ${tickText(pause.untilMs)}`;
    const why = pause.reason === undefined ? '' : ` (${pause.reason})`;
    return `is already paused ${end}, by ${pause.by}${why}. A second pause can't shorten that. Resume the job first if you mean to.`;
  }
  // Whoever resumes the job should still see why it was paused, and who said so.
  const keepsReason = reason === undefined && pause.reason !== undefined;
  return { ...job, pause: { ...pause, untilMs, ...(!keepsReason && { by, reason }) } };
}

/** Whether the job's ended pause has certainly skipped no tick, and has caused no backlog. */
function hasHadNoEffect({ pause, schedule }: JobRecord): boolean {
  if (pause?.earlierMs !== 0 || schedule?.catchUpMs !== undefined) return false;
  return (knownTicks(schedule)?.next(pause.sinceMs - 1) ?? 0) > (pause.untilMs ?? Infinity);
}

function resumed(job: JobRecord, nowMs: number): JobRecord {
  const { pause } = job;
  if (pause === undefined || !isPaused(pause, nowMs)) return job;
  // A slow clock must not reopen a tick that an instance has already skipped.
  const untilMs = Math.min(Math.max(nowMs, pause.notedMs ?? 0), nowMs + MAX_SKEW_MS);
  return { ...job, pause: { ...pause, untilMs, resumed: true } };
}

/**
 * Records why ticks have not run. The write that gives them up adds a gap to the job's record, and the next new tick takes those
 * gaps along into the history.
 */

import type { DraftLock } from '../draft.ts';
import type { Holder, Tick } from '../records.ts';
import type { Gap, JobRecord } from './job.ts';
import { knownTicks } from './known-ticks.ts';
import { isScheduled, MISSED_LABEL, NEXT_LABEL, timeIn } from './labels.ts';
import { firstUnstartedTick } from './owed.ts';
import { skippedUntil } from './pauses.ts';
import { marginOf } from './ticks.ts';

/** How many gaps are kept between two runs. */
const MAX_GAPS = 10;

type Gaps = readonly Gap[] | undefined;

/** The gaps that a new tick takes along, including the ticks that its instance has found missed. */
export function gapsBeforeRun(job: JobRecord, { atMs, everyMs = 1 }: Tick, { owner, sinceMs }: Holder): Gaps {
  const { lastRun } = job;
  const missedMs = timeIn(owner, MISSED_LABEL);
  // The label also counts an unfinished tick, which has its own line.
  const isUnfinished = missedMs !== undefined && lastRun !== undefined && missedMs <= lastRun.tickMs;
  const tickMs = isUnfinished ? timeIn(lastRun.owner, NEXT_LABEL) : missedMs;
  const gaps = withGaps(job, [{ outcome: 'missed', tickMs, untilMs: atMs - 1 }], sinceMs);
  // A caller of `oncePer` may come back for a tick that it was refused.
  return gaps && endingBy(atMs - marginOf(everyMs) - 1, gaps);
}

/** The job's gaps, with the ticks of `every` up to `endMs`, which a pause has skipped or nobody has started. */
export function gapsUpTo(job: JobRecord, doneTickMs: number | undefined, endMs: number, nowMs: number): Gaps {
  const { pause, schedule } = job;
  const firstMs = firstUnstartedTick(job, doneTickMs);
  const ticks = knownTicks(schedule);
  const { sinceMs = Infinity, reason } = pause ?? {};
  const untilMs = Math.min(endMs, skippedUntil(pause, schedule, nowMs));
  if (firstMs === undefined) return job.gaps;
  const pausedMs = firstMs >= sinceMs ? firstMs : sinceMs <= untilMs ? ticks?.next(sinceMs - 1) : undefined;
  if (pausedMs === undefined || pausedMs > untilMs)
    return withGaps(job, [{ outcome: 'missed', tickMs: firstMs, untilMs: endMs }], nowMs);
  const ranges = [
    { outcome: 'missed', tickMs: firstMs, untilMs: pausedMs - 1 },
    { outcome: 'paused', tickMs: pausedMs, untilMs, reason },
    { outcome: 'missed', tickMs: ticks?.next(untilMs), untilMs: endMs },
  ] as const;
  return withGaps(job, ranges, nowMs);
}

/** Without a schedule, Pawl only learns of a paused job's ticks when it refuses them. Only the first refusal of each writes. */
export function noteRefusedTick(lock: DraftLock, tick: Tick | undefined, nowMs: number): void {
  const { job } = lock;
  if (job === undefined || tick === undefined || isScheduled(job)) return;
  const { atMs, everyMs = 1 } = tick;
  const knownMs = Math.max((job.running ?? job.lastRun)?.tickMs ?? -1, job.gaps?.at(-1)?.untilMs ?? -1);
  if (atMs <= knownMs + marginOf(everyMs)) return;
  const range = { outcome: 'paused', tickMs: atMs, untilMs: atMs, reason: job.pause?.reason } as const;
  lock.job = { ...job, gaps: withGaps(job, [range], nowMs) };
  lock.changed = true;
}

/** The job's gaps, with the ticks that a reset skips. */
export function gapsAfterReset(
  job: JobRecord,
  previousTickMs: number | undefined,
  doneTickMs: number | undefined,
  nowMs: number,
): Gaps {
  const last = job.gaps?.at(-1);
  // A reset that follows another one moves the end of its gap, in either direction.
  const isMoved = last?.outcome === 'reset';
  const tickMs = isMoved ? last.tickMs : firstUnstartedTick(job, previousTickMs);
  const before = isMoved ? { ...job, gaps: job.gaps?.slice(0, -1) } : job;
  return withGaps(before, [{ outcome: 'reset', tickMs, untilMs: doneTickMs ?? -1 }], nowMs);
}

/** A range of time that begins with a tick. It is empty if that tick is unknown, or lies after its end. */
type Range = Omit<Gap, 'tickMs' | 'notedMs'> & { readonly tickMs: number | undefined };

function withGaps(job: JobRecord, ranges: readonly Range[], nowMs: number): Gaps {
  let { gaps } = job;
  for (const { tickMs, untilMs: endMs, ...cause } of ranges) {
    if (tickMs === undefined || tickMs > endMs) continue;
    const untilMs = Math.max(tickMs, knownTicks(job.schedule)?.latest(endMs) ?? Math.floor(endMs));
    const last = gaps?.at(-1);
    // A node of 0.11.0 leaves the gaps in the record when it starts a run.
    const isAdjacent = last !== undefined && last.tickMs > ((job.running ?? job.lastRun)?.tickMs ?? -1);
    if (isAdjacent && last.outcome === cause.outcome && last.reason === cause.reason)
      gaps = gaps?.with(-1, { ...last, untilMs: Math.max(untilMs, last.untilMs) });
    else gaps = [...(gaps ?? []), { ...cause, tickMs, untilMs, notedMs: nowMs }].slice(-MAX_GAPS);
  }
  return gaps;
}

function endingBy(endMs: number, gaps: readonly Gap[]): Gaps {
  const earlier = gaps.filter(({ tickMs }) => tickMs <= endMs);
  if (earlier.length === 0) return undefined;
  return earlier.map((gap) => ({ ...gap, untilMs: Math.min(gap.untilMs, endMs) }));
}

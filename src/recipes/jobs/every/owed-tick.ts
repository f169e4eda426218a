/** The part of `nextStep` that finds the tick that a job owes, and decides whether it may start. */

import type { LatestRun } from '../../../core/jobs/labels.ts';
import { pausedMs, skippedFrom, skippedUntil } from '../../../core/jobs/pauses.ts';
import { MAX_SKEW_MS, marginOf, tickText } from '../../../core/jobs/ticks.ts';
import type { Inspection } from '../../../protocol/service.ts';
import { isOwnRun, type Rules } from './agreement.ts';
import { describeMissedTicks } from './missed-ticks.ts';
import type { Memory, Report, Step } from './steps.ts';
import { NEVER } from './timetable.ts';

interface Choice {
  readonly step: Step;
  readonly report?: Report;
}

/** @param seen the latest run as of this instance's previous step */
export function stepForOwedTick(
  state: Inspection,
  rules: Rules,
  memory: Memory & { readonly floorMs: number },
  seen: LatestRun | undefined,
  nowMs: number,
): Choice {
  const { timetable, catchUpMs, maxLateMs = NEVER, repeats } = rules;
  const { job, doneTickMs } = state;
  const run = memory.seenRun;
  // A run of `oncePer` with `everyMs` can start a little before the tick that it stands for.
  const marginMs = job?.everyMs ? marginOf(job.everyMs) : 0;
  const usedUpMs = Math.max(
    memory.floorMs,
    memory.usedMs ?? -NEVER,
    doneTickMs === undefined ? (memory.doneMs ?? -NEVER) : doneTickMs + marginMs,
  );
  const reachedMs = Math.max(usedUpMs, run?.tickMs ?? (usedUpMs === -NEVER ? memory.startMs : usedUpMs));
  if (reachedMs > nowMs) {
    const untilMs = timetable.next(nowMs);
    if (reachedMs - marginMs <= nowMs + MAX_SKEW_MS) return { step: { kind: 'sleep', untilMs } };
    const what = `skips its ticks until ${tickText(reachedMs)}, which has already started, or was set by a reset. Check the clocks of all instances, and then reset the job to its last real tick.`;
    return { step: { kind: 'awaitReset', untilMs }, report: { event: 'jobMissed', what } };
  }

  const skippedMs = skippedUntil(job?.pause, rules, nowMs);
  // A pause only gives up a tick that was due before it, started or not, if it also skips a later one.
  const hasSkipped =
    skippedMs > reachedMs && timetable.next(Math.max(reachedMs, skippedFrom(job?.pause) - 1)) <= skippedMs;
  const doneMs = hasSkipped ? skippedMs : usedUpMs;
  const lastMs = hasSkipped ? skippedMs : reachedMs;
  // Each tick follows from the one before. Around a change of the clocks, cron libraries respond differently to other times.
  const isOpen =
    run?.isOpen === true && run.tickMs > doneMs && (isOwnRun(run, timetable) || timetable.has(lastMs));
  const owedMs = isOpen ? lastMs : timetable.next(lastMs);
  // A note needs the lock, so it would queue behind a run.
  if (hasSkipped && Math.max(job?.pause?.nextMs ?? 0, memory.afterPauseMs ?? 0) <= skippedMs)
    return { step: isRunning(state) ? { kind: 'poll' } : { kind: 'skip', nextMs: owedMs } };
  const obstacle = obstacleTo(owedMs, state, rules, isOpen && mayBeCutOff(run, seen), nowMs);
  if (obstacle !== undefined) return obstacle;

  const tickMs = catchUpMs === undefined ? timetable.latestFrom(owedMs, nowMs) : owedMs;
  // An instance that was running at this tick knows whether it has run. One that has started since can only ask the store.
  const isInDoubt = tickMs <= Math.min(memory.startMs, nowMs - (state.restoredAgoMs ?? NEVER));
  if (isInDoubt && !repeats && catchUpMs === undefined) {
    const what = `skips its tick ${tickText(tickMs)}, because the store has come back from a snapshot since, and may have forgotten that it ran.`;
    return { step: { kind: 'sleep', untilMs: timetable.next(nowMs) }, report: { event: 'jobMissed', what } };
  }
  // An unfinished run says where its backlog begins. The last done tick may be another schedule's, or there may be none.
  const ofRun = run?.isOpen && run.nextMs !== undefined ? (run.missedFromMs ?? run.tickMs) : undefined;
  const afterDoneMs = doneMs === -NEVER ? undefined : timetable.next(doneMs);
  const fromMs = Math.max(ofRun ?? afterDoneMs ?? owedMs, afterDoneMs ?? -NEVER);
  const missedFromMs = fromMs < tickMs ? fromMs : undefined;
  const kind = nowMs - tickMs > maxLateMs ? 'drop' : 'run';
  const missed = describeMissedTicks(state, tickMs, missedFromMs);
  return { step: { kind, tickMs, nextMs: timetable.next(tickMs), missedFromMs, missed } };
}

/** Finishes another schedule's tick as that schedule would have. */
export function stepForInheritedTick(
  state: Inspection,
  rules: Rules,
  run: LatestRun,
  seen: LatestRun | undefined,
  nowMs: number,
): Choice {
  const { tickMs, nextMs = NEVER, missedFromMs } = run;
  const step: Step = { kind: 'run', tickMs, nextMs, missedFromMs, missed: undefined };
  return obstacleTo(tickMs, state, rules, mayBeCutOff(run, seen), nowMs, nextMs) ?? { step };
}

/**
 * What to do instead, if the owed tick may not start now.
 *
 * @param inheritedNextMs the tick that follows it, if it is another schedule's
 */
function obstacleTo(
  owedMs: number,
  state: Inspection,
  { timetable, catchUpMs }: Rules,
  isCutOff: boolean,
  nowMs: number,
  inheritedNextMs?: number,
): Choice | undefined {
  const { job } = state;
  if (owedMs > nowMs) return { step: { kind: 'sleep', untilMs: owedMs } };
  // The store's clock decides when a pause ends. With skew, sleeping until then by our own would be a busy loop.
  if (job?.status === 'paused') return { step: { kind: 'paused' } };
  if (isRunning(state) || isCutOff) return { step: { kind: 'poll' } };
  if (catchUpMs === undefined) return undefined;
  const nextMs = inheritedNextMs ?? timetable.next(owedMs);
  if (nowMs - nextMs <= catchUpMs + pausedMs(job?.pause, nowMs)) return undefined;
  const what = `has stopped, because it owes every tick from ${tickText(owedMs)} on, which is more than catchUpMs allows. Check this instance's clock. Then raise catchUpMs to run those ticks, or skip them with "pawl reset-job --done-tick".`;
  return {
    step: { kind: 'stop', owedMs, slackMs: nextMs - owedMs + catchUpMs },
    report: { event: 'jobFailed', what },
  };
}

function isRunning({ job }: Inspection): boolean {
  return Boolean(job?.running ?? job?.extraRun);
}

/** An instance whose run has reached `maxHoldMs` needs a moment to take the lock back. */
function mayBeCutOff(run: LatestRun, seen: LatestRun | undefined): boolean {
  return run.outcome === 'lost' && seen?.outcome === 'running';
}

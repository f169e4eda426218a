/** Decides what an instance of `every` does next, from the job's record and the time. Nothing here has a side effect. */

import { type LatestRun, latestRun } from '../../../core/jobs/labels.ts';
import { tickText } from '../../../core/jobs/ticks.ts';
import type { Inspection, LockState } from '../../../protocol/service.ts';
import { coveredBy, DISAGREEMENT, floorIn, isOwnRun, type Rules, registrationFor } from './agreement.ts';
import { stepForInheritedTick, stepForOwedTick } from './owed-tick.ts';
import type { Decision, Memory, Step } from './steps.ts';
import { NEVER, type Timetable } from './timetable.ts';

/** @throws the errors of the schedule's function */
export function nextStep(state: Inspection, rules: Rules, before: Memory, nowMs: number): Decision {
  const { timetable } = rules;
  const run = latestRun(state.job, state.doneTickMs);
  if (run !== undefined && isInherited(run, rules)) {
    const { step, report } = stepForInheritedTick(
      state,
      rules,
      run,
      before.inheritedRun ?? before.seenRun,
      nowMs,
    );
    return { step, memory: { ...before, inheritedRun: run }, reports: report === undefined ? [] : [report] };
  }
  // A clock that is set back must not leave anything that we remember in the future.
  const startMs = Math.min(before.startMs, nowMs);
  const coveredMs = run !== undefined && run.tickMs <= nowMs ? coveredBy(run, rules) : -NEVER;
  const owesAfterMs = Math.max(startMs, coveredMs);
  const floorMs = before.floorMs ?? floorIn(state, timetable, owesAfterMs);
  if (floorMs === undefined) {
    let step: Step = { kind: 'poll' };
    if (coveredMs > nowMs) step = { kind: 'sleep', untilMs: coveredMs };
    else if (!state.job?.running) step = registrationFor(state, rules, owesAfterMs);
    return { step, memory: { startMs, seenRun: run }, reports: [] };
  }

  const seen = before.floorMs === undefined ? run : before.seenRun;
  const other = run?.startMs !== seen?.startMs && isOtherSchedule(run, timetable, nowMs) ? run : undefined;
  const forgottenMs = forgottenTick(run, seen);
  // A job that may be repeated runs such a tick again, because its own writes may have been lost with it.
  const usedMs = Math.max(before.usedMs ?? -NEVER, rules.repeats ? -NEVER : (forgottenMs ?? -NEVER));
  const doneMs = state.doneTickMs ?? (isLost(state, before.doneMs) ? before.doneMs : undefined);
  const memory = {
    startMs,
    // Once the schedule has run, it continues from there, even if this instance has registered it with a later time.
    floorMs:
      run?.nextMs !== undefined && isOwnRun(run, timetable)
        ? -NEVER
        : Math.min(Math.max(floorMs, coveredMs), nowMs),
    doneMs: doneMs && Math.min(doneMs, nowMs),
    usedMs: usedMs === -NEVER ? undefined : Math.min(usedMs, nowMs),
    afterPauseMs: before.afterPauseMs,
    seenRun: run,
    hasMetOther: before.hasMetOther === true || other !== undefined,
  };
  // A single run may be the old schedule's last one in a deployment. It only stands for a tick in the first half of its gap.
  if (other !== undefined && (before.hasMetOther || nowMs - other.tickMs <= other.nextMs - nowMs)) {
    const what = `skips a tick here, because an instance with another schedule has run it at ${tickText(other.tickMs)}, and will again at ${tickText(other.nextMs)}. ${DISAGREEMENT}`;
    return {
      step: { kind: 'sleep', untilMs: timetable.next(nowMs) },
      memory,
      reports: [{ event: 'jobFailed', what }],
    };
  }

  const { step, report } = stepForOwedTick(state, rules, memory, seen, nowMs);
  const reports = report === undefined ? [] : [report];
  if (forgottenMs !== undefined || (run === undefined && isLost(state, seen?.tickMs)))
    reports.unshift({
      event: 'jobMissed',
      what: 'has been reset, or the store has lost its record. A tick may run twice.',
    });
  return { step, memory, reports };
}

/**
 * Whether another schedule has left a tick half done, which `catchUpMs` still owes. The job may have recorded part of its work
 * under that tick, so it is finished under the same time before the schedule changes (J7).
 */
function isInherited(run: LatestRun, { timetable, catchUpMs }: Rules): boolean {
  const isOfEvery = run.nextMs !== undefined || run.isLast === true;
  return catchUpMs !== undefined && run.isOpen && isOfEvery && !isOwnRun(run, timetable);
}

/** Whether another schedule has made this run, and its next tick is still to come. */
function isOtherSchedule(
  run: LatestRun | undefined,
  timetable: Timetable,
  nowMs: number,
): run is LatestRun & { readonly nextMs: number } {
  return run?.nextMs !== undefined && run.nextMs > nowMs && timetable.next(run.tickMs) !== run.nextMs;
}

/**
 * The done tick that the store has forgotten by going back to an older copy, as Redis does after a crash. A reset differs from that,
 * because it leaves no run. So does a grant that was undone, which only takes the record back by one run that hadn't ended.
 */
function forgottenTick(run: LatestRun | undefined, seen: LatestRun | undefined): number | undefined {
  if (run === undefined || seen === undefined || seen.isOpen) return undefined;
  const hasEnded = seen.outcome === 'succeeded' || seen.outcome === 'failed';
  const mayBeUndone = !hasEnded && (seen.missedFromMs ?? seen.tickMs) <= (run.nextMs ?? NEVER);
  return run.startMs < seen.startMs && run.tickMs < seen.tickMs && !mayBeUndone ? seen.tickMs : undefined;
}

/** Whether the record has forgotten a tick. If it still has an earlier registration, the tick's run was only undone. */
function isLost({ job, doneTickMs }: LockState, tickMs: number | undefined): boolean {
  return tickMs !== undefined && doneTickMs === undefined && tickMs <= (job?.ticksAfterMs ?? NEVER);
}

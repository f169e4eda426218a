/**
 * Says what an operator can do with a job right now. It has no rules of its own: it tries each action on {@link transition}, and
 * throws the result away. So the dashboard and the commands only offer what the store would accept.
 */

import { hasTick, type PastTick } from '../core/jobs/history.ts';
import type { Gap, Job, JobAction, Removal } from '../core/jobs/job.ts';
import { knownTicks, type Ticks } from '../core/jobs/known-ticks.ts';
import { owed } from '../core/jobs/owed.ts';
import { pauseIdOf } from '../core/jobs/pause-id.ts';
import type { JobState } from '../core/jobs/state.ts';
import { type Result, transition } from '../core/jobs/transition.ts';

const HOUR_MS = 3_600_000;
const PAUSE_LENGTHS_MS = [1, 6, 24, 168].map((hours) => hours * HOUR_MS);
/** How many ticks are offered from the inside of ranges, which can have millions. */
const MAX_INNER_TICKS = 100;

export const VERBS = ['pause', 'resume', 'run', 'skip', 'remove'] as const;
export type Verb = (typeof VERBS)[number];

export interface TickChoice {
  /** It is missing if only an instance can tell which tick is the latest that is due. */
  readonly tickMs?: number | undefined;
  readonly outcome: PastTick['outcome'] | 'owed';
}

export interface Choices {
  /** Why the store would refuse an action. Each completes "The job … ". */
  readonly refusals: { readonly [verb in Verb]?: string | undefined };
  /** The ticks that can run, newest first. */
  readonly ticks: readonly TickChoice[];
  /** True if no instance looks for requests, so that a run needs the restart of one. */
  readonly asleep: boolean;
  /** The usual lengths of a pause, without those that would shorten the current one. */
  readonly pauseLengthsMs: readonly number[];
  readonly pauseId: string;
}

/** @param history can be empty, and then only the ticks that the record itself names are offered */
export function choicesOf(job: Job, history: readonly PastTick[], nowMs: number): Choices {
  const attempt = (action: JobAction | Removal, hasRun = false) =>
    transition(job, { ...action, by: '', hasRun }, nowMs);
  const run = (tickMs?: number) =>
    attempt({ kind: 'run', id: '', tickMs, isWoken: false, waitMs: HOUR_MS }, hasTick(history, tickMs));
  const ticks = candidates(job, history, nowMs).filter(({ tickMs }) => !refusalIn(run(tickMs)));
  const first = run(ticks[0]?.tickMs);
  // A job that has no history, as after an upgrade, can still run its last tick.
  if (ticks.length === 0 && typeof first === 'object') {
    const tickMs = first.request?.tickMs;
    ticks.push({ tickMs, outcome: tickMs === undefined ? 'owed' : 'unknown' });
  }
  return {
    refusals: {
      pause: refusalIn(attempt({ kind: 'pause' })),
      resume: refusalIn(attempt({ kind: 'resume' })),
      run: refusalIn(first),
      skip: refusalIn(attempt({ kind: 'skip' })),
      remove: refusalIn(attempt({ kind: 'remove' })),
    },
    ticks,
    asleep: typeof first === 'object' && first.request?.asleep === true,
    pauseLengthsMs: PAUSE_LENGTHS_MS.filter((forMs) => !refusalIn(attempt({ kind: 'pause', forMs }))),
    pauseId: pauseIdOf(job.pause, nowMs),
  };
}

/** Like {@link choicesOf}, for whoever only has a listing. That lacks the gaps, so a job that has dropped a tick can seem asleep. */
export function choicesInListing(state: JobState, nowMs: number): Choices {
  const { cursor = { doneMs: 0 }, schedule, pause, request, lastRun, lastExtraRun: requested } = state;
  const run = state.running ?? state.extraRun;
  const running = run && { ...run, slot: 0, repeats: true };
  const job = { cursor, schedule, pause, request, requested, running, lastRun: lastRun ?? undefined };
  return choicesOf(job, [], nowMs);
}

function refusalIn(result: Result): string | undefined {
  return typeof result === 'string' ? result : undefined;
}

/** The ticks that an operator may want to run, newest first. */
function candidates(job: Job, history: readonly PastTick[], nowMs: number): TickChoice[] {
  const { schedule, lastRun } = job;
  if (schedule === undefined) return [];
  const ticks = knownTicks(schedule);
  // The history lacks the ticks that no instance has been awake to give up, as after a pause.
  const { tickMs: owedMs = Infinity, nextMs = 0, gaps } = owed(job, schedule, ticks, nowMs);
  if (owedMs <= nowMs) {
    // Without `catchUpMs`, a function may have a later tick that is due, and then the job runs that one instead.
    const isCertain = ticks !== undefined || schedule.catchUpMs !== undefined || nextMs > nowMs;
    return [{ tickMs: isCertain ? owedMs : undefined, outcome: 'owed' }];
  }
  return pastTicks([...gaps, ...history, ...(lastRun ? [lastRun] : [])], ticks);
}

type Line = Pick<PastTick | Gap, 'tickMs' | 'outcome'> & { readonly untilMs?: number | undefined };

/** @param lines the latest line about a tick comes first */
function pastTicks(lines: readonly Line[], ticks: Ticks | undefined): TickChoice[] {
  const outcomes = new Map<number, Line['outcome']>();
  let left = MAX_INNER_TICKS;
  for (const { tickMs, untilMs = tickMs, outcome } of lines) {
    outcomes.getOrInsert(tickMs, outcome);
    // A skip of a function's ticks can end at any time.
    if (ticks === undefined && outcome === 'skipped') continue;
    for (let atMs = untilMs; atMs > tickMs; atMs = (left-- > 0 && ticks?.latest(atMs - 1)) || tickMs)
      outcomes.getOrInsert(atMs, outcome);
  }
  return [...outcomes].map(([tickMs, outcome]) => ({ tickMs, outcome })).sort((a, b) => b.tickMs - a.tickMs);
}

import type { Tick } from '../../../core/jobs/job.ts';
import type { JobState } from '../../../core/jobs/state.ts';
import { tickText, unitOf } from '../../../core/jobs/ticks.ts';
import { invalidArgument } from '../../../errors/invalid-argument.ts';
import { checkOptions } from '../../../errors/unknown-option.ts';
import type { ClientLog } from '../../../leases/log.ts';
import type { Instant } from '../../../objects/instant.ts';
import { tagOf } from '../../../objects/tag.ts';
import { checkDuration, MAX_INTERVAL_MS } from '../../../protocol/arguments.ts';
import { tickOf } from '../../../protocol/ticks.ts';

/** The schedule of a job, for schedulers that don't tell you the scheduled time. */
export interface JobInterval {
  /**
   * The shortest gap between two scheduled runs, in milliseconds. Pawl treats calls as the same tick if they're less
   * than half of this apart, going by each instance's own clock. All instances must therefore call at the same times,
   * as they do with cron. `setInterval` counts from when each instance started, so with it the job can run up to twice
   * per interval.
   */
  readonly everyMs: number;
}

/** The second argument of `oncePer`. */
export type GivenTick = Instant | number | JobInterval | { readonly exactly: Instant | number };

/** A tick this close to the present may have been read from the clock. */
const JUST_NOW_MS = 1000;
/** Scheduled times are multiples of this. Most readings of a clock are not. */
const ROUND_MS = 50;

/** Reads the second argument of `oncePer`. @throws InvalidArgumentError, UnknownOptionError */
export function timeOfTick(when: GivenTick, nowMs: number): Pick<Tick, 'atMs' | 'everyMs'> {
  if (typeof when !== 'object' || when === null || 'getTime' in when || 'epochMilliseconds' in when)
    return { atMs: scheduledTime(tickOf('tick', when, nowMs), nowMs) };
  if ('exactly' in when) {
    checkOptions(when, { exactly: 1 });
    return { atMs: tickOf('tick', when.exactly, nowMs) };
  }
  // This is probably another library's date, such as Luxon's, or a Temporal value without a time zone. Report an invalid tick
  // rather than a wrong option.
  if (!('everyMs' in when) && (Object.keys(when).length > 1 || tagOf(when).startsWith('Temporal.')))
    return { atMs: tickOf('tick', when, nowMs) };
  checkOptions(when, { everyMs: 1 });
  checkInterval('everyMs', when.everyMs);
  return { atMs: Math.floor(nowMs), everyMs: when.everyMs };
}

/** @throws InvalidArgumentError if the tick would make the job run on every instance, or never again */
function scheduledTime(atMs: number, nowMs: number): number {
  // A simulated clock may start at 0.
  if (unitOf(nowMs) !== 'ms') return atMs;
  if (unitOf(atMs) === 'seconds or a counter')
    throw invalidArgument(
      'tick',
      `The tick ${atMs} is not a time in ms since 1970, so the job has not run. If it is an interval, pass { everyMs: ${atMs} }, and call pawl.resetJob(name) once if the job has run before. If it is a counter that grows with each run, and is the same on every instance, pass { exactly: ${atMs} }.`,
    );
  if (atMs % ROUND_MS !== 0 && Math.abs(nowMs - atMs) < JUST_NOW_MS)
    throw invalidArgument(
      'tick',
      `The tick ${tickText(atMs)} looks like the current time, which differs between instances, so the job has not run. Pass the time that the run was scheduled for, or its interval, as in { everyMs: 60_000 }. If every instance gets this same value, pass { exactly: tick }.`,
    );
  return atMs;
}

/** @throws InvalidArgumentError */
export function checkInterval(
  parameter: 'everyMs' | 'overdueAfterMs' | 'catchUpMs' | 'forMs',
  ms: unknown,
): void {
  checkDuration(parameter, ms, 1, MAX_INTERVAL_MS);
}

/** An instance checks the gap to the previous run for this many of its first runs. Each check costs a read. */
const RUNS_COMPARED = 10;
/** A gap between two runs is short if it is below this part of `everyMs`. */
const SHORT_GAP = 0.8;
/** A busy process can make one gap short by this much, in ms. */
const JITTER_MS = 5000;

/** Warns once for each job whose ticks make it run too often. */
export class TickWarnings {
  readonly #gaps = new Map<string, { runs: number; short: number }>();
  readonly #log: ClientLog;

  constructor(log: ClientLog) {
    this.#log = log;
  }

  /**
   * Call this when a run with `everyMs` begins.
   * @param readJob reads the job's state, whose `lastRun` is still the previous run
   */
  checkGap(job: string, atMs: number, everyMs: number, readJob: () => Promise<JobState | undefined>): void {
    const gaps = this.#gaps.getOrInsert(job, { runs: 0, short: 0 });
    gaps.runs += 1;
    if (gaps.runs > RUNS_COMPARED) return;
    const compare = (state: JobState | undefined) => {
      const gapMs = atMs - (state?.lastRun?.tickMs ?? 0);
      // Below half of the interval, it is the same tick.
      if (gapMs < everyMs / 2 || gapMs >= everyMs * SHORT_GAP) return;
      gaps.short += 1;
      if (gaps.short > 1 || everyMs - gapMs > JITTER_MS)
        this.#log.warn(
          'PAWL_TICKS_NOT_ALIGNED',
          `The job ${JSON.stringify(job)} runs more often than its everyMs of ${everyMs} ms. setInterval and @Interval count from when each instance started, so the job can run twice per interval. Schedule it with pawl.every, cron or @Cron instead.`,
        );
    };
    // Ignore errors, because the job must run even if the client has no permission to read.
    readJob().then(compare, () => {});
  }
}

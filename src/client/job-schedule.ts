import type { Tick } from '../core/records.ts';
import { tickText, unitOf } from '../core/ticks.ts';
import { checkOptions } from '../errors/unknown-option.ts';
import { checkDuration, LONGEST_INTERVAL_MS } from '../protocol/arguments.ts';
import { tickOf } from '../protocol/ticks.ts';

/** The schedule of a job whose scheduler does not pass the scheduled time. */
export interface JobInterval {
  /**
   * The shortest gap between two scheduled times, in ms. Calls are for the same tick if they are less than half of this apart,
   * each by the clock of its own replica.
   */
  readonly everyMs: number;
}

/** A tick this close to the present may have been read from the clock. */
const JUST_NOW_MS = 1000;
/** Scheduled times are multiples of this. Most readings of a clock are not. */
const ROUND_MS = 50;

/** Reads the second argument of `oncePer`. @throws InvalidArgumentError, UnknownOptionError */
export function timeOfTick(when: Date | number | JobInterval, nowMs: number): Pick<Tick, 'atMs' | 'everyMs'> {
  if (typeof when !== 'object' || when === null || 'getTime' in when)
    return { atMs: tickOf('tick', when, nowMs) };
  // Such as a time of Luxon, whose fields would make a poor error message.
  if (!('everyMs' in when) && Object.keys(when).length > 1) return { atMs: tickOf('tick', when, nowMs) };
  checkOptions(when, { everyMs: 1 });
  checkInterval('everyMs', when.everyMs);
  return { atMs: Math.floor(nowMs), everyMs: when.everyMs };
}

/** @throws InvalidArgumentError */
export function checkInterval(parameter: 'everyMs' | 'overdueAfterMs', ms: unknown): void {
  checkDuration(parameter, ms, 1, LONGEST_INTERVAL_MS);
}

/** Warns once for each job whose tick looks like the present time, because each replica would run such a job. */
export class TickWarnings {
  readonly #warned = new Set<string>();

  check(job: string, atMs: number, nowMs: number): void {
    const isReading = unitOf(atMs) === 'ms' && atMs % ROUND_MS !== 0 && Math.abs(nowMs - atMs) < JUST_NOW_MS;
    if (!isReading || this.#warned.has(job)) return;
    this.#warned.add(job);
    process.emitWarning(
      `The tick ${tickText(atMs)} of the job ${JSON.stringify(job)} looks like the present time. That differs between replicas, so several may run the job. Pass the scheduled time, or { everyMs }.`,
      { code: 'PAWL_TICK_IS_NOW' },
    );
  }
}

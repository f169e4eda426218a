import { remember } from '../../../collections/caches.ts';
import {
  justBefore,
  MAX_FOLLOWED_TICKS,
  MAX_SHIFT_MS,
  NEVER,
  type Ticks,
} from '../../../core/jobs/known-ticks.ts';
import { describeArgument } from '../../../errors/describe.ts';
import { invalidArgument } from '../../../errors/invalid-argument.ts';
import { epochMsOf, type Instant } from '../../../objects/instant.ts';
import { isWhole, MAX_INTERVAL_MS } from '../../../protocol/arguments.ts';
import { cronFunction } from './cron.ts';

/** A shorter period was probably meant in seconds. */
const MIN_PERIOD_MS = 1000;
/** How far back to look for a function's latest tick, in ms. It is a little over eight years, for a job on 29 February. */
const MAX_LOOK_BACK_MS = 2 ** 38;
const HALF_HOUR_MS = 1_800_000;
const MAX_CACHED_TICKS = 2 * MAX_FOLLOWED_TICKS;
/** How often to ask a schedule's function whether the coming tick has changed, in ms. It is also asked at that tick. */
const RECHECK_MS = 3_600_000;

/** Added to the time after which a job is overdue, so that a restart doesn't raise an alert for a frequent job, in ms. */
const OVERDUE_GRACE_MS = 60_000;

/** The second argument of `every`. */
export type When = number | string | NextTick;
type NextTick = (after: Date) => Instant | null;

/** The tick that is being waited for, the time for which the function gave it, and when to ask again. */
interface Coming {
  readonly atMs: number;
  readonly afterMs: number;
  readonly checkedMs: number;
  readonly checkMs: number;
}

/** The ticks of a schedule, in ms since 1970. They only depend on the schedule, so every instance gets the same ones. */
export class Timetable implements Ticks {
  readonly #when: number | NextTick;
  /** Only the application's own function can change its answers. */
  readonly #mayChange: boolean;
  #coming: Coming | undefined;
  /** A cron library takes up to a millisecond for each tick, and a schedule that waits asks for the same ones again. */
  readonly #cache = new Map<string, number>();

  /** @throws InvalidArgumentError */
  constructor(given: When, nowMs: number, timezone = 'UTC') {
    const when = typeof given === 'string' ? cronFunction(given, timezone) : given;
    this.#when = when;
    this.#mayChange = typeof given === 'function';
    if (
      typeof when !== 'function' &&
      !(typeof when === 'number' && isWhole(when, MIN_PERIOD_MS, MAX_INTERVAL_MS))
    )
      throw invalidArgument(
        'when',
        `every needs a period in whole ms, from ${MIN_PERIOD_MS} to 1,000 days, but got ${describeArgument(when)}. It also takes a cron expression, or a function that returns the next time.`,
      );
    if (!this.#mayChange) return;
    const first = this.next(nowMs);
    if (first === NEVER) return;
    // A function that ignores its argument throws here.
    const second = this.next(first);
    // One probe alone can fail for a correct function, as `justBefore` explains.
    if (
      this.next(first - 1) !== first &&
      second !== NEVER &&
      this.next(Math.ceil((first + second) / 2)) !== second
    )
      throw invalidArgument(
        'when',
        "The schedule's function counts from the time that it is given, so each instance would get different ticks. Return fixed times, such as the next full hour, or pass a period in ms instead.",
      );
  }

  /** The first tick after this time, or {@link NEVER}. @throws InvalidArgumentError, and the function's errors */
  next(afterMs: number): number {
    const when = this.#when;
    if (afterMs >= NEVER) return NEVER;
    if (typeof when === 'number') return (Math.floor(afterMs / when) + 1) * when;
    const nextMs = this.#cache.get(String(afterMs)) ?? this.#ask(when, afterMs);
    remember(this.#cache, String(afterMs), nextMs, MAX_CACHED_TICKS);
    return nextMs;
  }

  /**
   * Checks whether the function now gives another tick than the one that is being waited for. Then all its earlier answers are dropped.
   *
   * @returns if it does, the time after which the new ticks count
   */
  changedAfter(nowMs: number): number | undefined {
    const [when, coming] = [this.#when, this.#coming];
    if (!this.#mayChange || typeof when === 'number' || nowMs < (coming?.checkMs ?? nowMs)) return undefined;
    let hasChanged = false;
    try {
      hasChanged = coming !== undefined && this.#ask(when, coming.afterMs) !== coming.atMs;
    } catch {
      // The next step reports a function that keeps failing.
    }
    if (hasChanged) this.#cache.clear();
    const [key, atMs = NEVER] =
      [...this.#cache].findLast(([key, atMs]) => Number(key) <= nowMs && atMs > nowMs) ?? [];
    const checkMs = Math.min(atMs, nowMs + RECHECK_MS);
    this.#coming = key === undefined ? undefined : { afterMs: Number(key), atMs, checkedMs: nowMs, checkMs };
    if (!hasChanged || coming === undefined) return undefined;
    // A new tick since the last check replaces the coming one if it is closer to that. Otherwise it would repeat the previous one.
    const halfwayMs = Math.floor((coming.afterMs + coming.atMs) / 2);
    return Math.min(nowMs, Math.max(coming.checkedMs, halfwayMs));
  }

  #ask(when: NextTick, afterMs: number): number {
    // In the hour that autumn repeats, croner 10 answers with a time in the past. So ask again at the end of each half hour.
    for (let askedMs = afterMs; ; askedMs += HALF_HOUR_MS - ((askedMs + 1) % HALF_HOUR_MS)) {
      const date = when(new Date(askedMs));
      if (date === null) return NEVER;
      const atMs = epochMsOf(date);
      if (atMs !== undefined && atMs > askedMs) return atMs;
      if (atMs !== undefined && askedMs - afterMs < MAX_SHIFT_MS) continue;
      throw invalidArgument(
        'when',
        `The schedule's function must return a Date or a Temporal.Instant that is later than its argument, ${new Date(askedMs).toISOString()}, but returned ${atMs ? new Date(atMs).toISOString() : describeArgument(date)}.`,
      );
    }
  }

  has(atMs: number): boolean {
    return justBefore(this, atMs) !== undefined;
  }

  /**
   * How long a job may go without a success, from the start of this tick's run until the next run records its own limit. That is
   * two gaps between ticks, counted from the previous success while this run lasts, and from this run's afterwards.
   */
  overdueAfterMs(tickMs: number, doneMs = tickMs): number | undefined {
    const nextMs = this.next(tickMs);
    if (nextMs === NEVER) return undefined;
    const previousMs = this.next(doneMs) === tickMs ? doneMs : tickMs;
    const afterNextMs = this.next(nextMs) === NEVER ? nextMs : this.next(nextMs);
    const limitMs = Math.max(nextMs - previousMs, afterNextMs - tickMs) + OVERDUE_GRACE_MS;
    return limitMs > MAX_INTERVAL_MS ? undefined : limitMs;
  }

  /** The latest tick that is due. It searches backwards in growing steps, so its cost doesn't depend on how many were missed. */
  latest(nowMs: number): number | undefined {
    if (typeof this.#when === 'number') return nowMs - (nowMs % this.#when);
    for (let backMs = 1024; backMs <= MAX_LOOK_BACK_MS; backMs *= 2) {
      let found = this.next(nowMs - backMs);
      if (found > nowMs) continue;
      // No tick is due after `highMs`.
      for (let highMs = nowMs; ;) {
        const following = this.next(found);
        if (following > nowMs) return found;
        const middleMs = Math.floor((following + highMs) / 2);
        const later = this.next(middleMs);
        if (later <= nowMs) found = later;
        else [found, highMs] = [following, middleMs];
      }
    }
    return undefined;
  }
}

/** Counts a backlog. croner takes 0.1 ms for each tick in a time zone, so following them would block a lock server that lists many jobs. */

import { CronPattern } from 'croner';
import type { ScheduleFacts } from './job.ts';
import { knownTicks } from './known-ticks.ts';

export const MAX_OWED_TICKS = 1000;
const [HOUR, DAY] = [3600, 86_400];

const formats = new Map<string, Intl.DateTimeFormat>();

/** How many ticks there are from `firstMs` to `untilMs`, up to {@link MAX_OWED_TICKS}. `undefined` if the schedule is a function. */
export function countTicks(schedule: ScheduleFacts, firstMs: number, untilMs: number): number | undefined {
  const { periodMs, cron = '', timezone } = schedule;
  const ticks = knownTicks(schedule);
  if (ticks === undefined) return undefined;
  let [count, tickMs] = [1, ticks.next(firstMs)];
  if (tickMs > untilMs) return count;
  if (periodMs) return Math.min(MAX_OWED_TICKS, 2 + Math.floor((untilMs - tickMs) / periodMs));
  const { hour, minute, second } = new CronPattern(cron);
  const fields = [hour, minute, second].map((field) =>
    field.flatMap((matches, value) => (matches ? [value] : [])),
  );
  while (tickMs <= untilMs && count < MAX_OWED_TICKS) {
    // Count the rest of this tick's day at once. If the clocks change before its end, only count the rest of its hour, or the tick.
    const from = secondOfDay(tickMs, timezone);
    const left = [DAY, HOUR].map((size) =>
      Math.min(size - 1 - (from % size), Math.floor((untilMs - tickMs) / 1000)),
    );
    const seconds = left.find((each) => secondOfDay(tickMs + 1000 * each, timezone) === from + each) ?? 0;
    count += 1 + timesUpTo(fields, from + seconds) - timesUpTo(fields, from);
    tickMs = ticks.next(tickMs + 1000 * seconds);
  }
  return Math.min(MAX_OWED_TICKS, count);
}

/** How many of the times of day that these fields match are at or before this second. */
function timesUpTo([field, ...rest]: readonly number[][], second: number): number {
  if (field === undefined) return 1;
  const unit = 60 ** rest.length;
  const value = Math.floor(second / unit);
  const earlier = rest.reduce(
    (count, each) => count * each.length,
    field.filter((each) => each < value).length,
  );
  return earlier + (field.includes(value) ? timesUpTo(rest, second % unit) : 0);
}

function secondOfDay(atMs: number, zone: string | undefined): number {
  const timeZone = zone || 'UTC';
  const create = () => new Intl.DateTimeFormat('en-GB', { timeZone, timeStyle: 'medium' });
  const parts = formats.getOrInsertComputed(timeZone.toLowerCase(), create).format(atMs).split(':');
  return parts.reduce((total, part) => 60 * total + Number(part), 0);
}

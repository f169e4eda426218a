/** Checks the cron expression and the time zone of `every`. */

import { cronTicks, knownTicks, NEVER } from '../../../core/jobs/known-ticks.ts';
import { describeArgument } from '../../../errors/describe.ts';
import { invalidArgument } from '../../../errors/invalid-argument.ts';
import { messageOf } from '../../../errors/message-of.ts';

/** Checking a zone takes longer than the rest of a schedule's start. */
const validZones = new Set<unknown>(['UTC']);

const FULL_NAME =
  /\b(?:(?:mon|tues|wednes|thurs|fri|satur|sun)day|january|february|march|april|june|july|august|(?:septem|octo|novem|decem)ber)\b/gi;

/**
 * Rewrites full names, and steps from the start of a field such as `0/5`, which croner rejects. The job's record must get the
 * result, because every reader computes the ticks from it. A weekday keeps its step, because `1/2` often means every other week.
 */
export function plainCron(expression: string): string {
  const fields = expression.trim().split(/\s+/);
  const plain = fields.map((field, index) => {
    const first = ['0/', '0/', '0/', '1/', '1/'][fields.length === 5 ? index + 1 : index];
    const isStep = first !== undefined && /^\d\/\d+$/.test(field) && field.startsWith(first);
    return isStep ? `*${field.slice(1)}` : field.replace(FULL_NAME, (name) => name.slice(0, 3));
  });
  return plain.join() === fields.join() ? expression : plain.join(' ');
}

/** Turns a cron expression into a schedule's function. @throws InvalidArgumentError */
export function cronFunction(expression: string, timezone: string): (after: Date) => Date | null {
  checkTimezone(timezone);
  const ambiguity = ambiguityOf(expression);
  if (ambiguity !== undefined)
    throw invalidArgument('when', `The cron expression ${describeArgument(expression)} ${ambiguity}`);
  try {
    // Schedules with the same expression share its ticks. If it is invalid, only `cronTicks` says why.
    const ticks = knownTicks({ cron: expression, timezone }) ?? cronTicks(expression, timezone);
    return (after) => {
      const nextMs = ticks.next(after.getTime());
      return nextMs === NEVER ? null : new Date(nextMs);
    };
  } catch (error) {
    throw invalidArgument(
      'when',
      `every needs a cron expression such as '0 3 * * *', a period in ms or a function, but got ${describeArgument(expression)}. ${messageOf(error).replace('CronPattern: ', '')}`,
    );
  }
}

function checkTimezone(timezone: unknown): void {
  if (validZones.has(timezone)) return;
  // `Intl` accepts many of these, but takes BST for Dhaka, and EST for a zone without summer time.
  if (typeof timezone === 'string' && /^(?!utc$)[a-z]{3}$/i.test(timezone))
    throw invalidArgument(
      'timezone',
      `timezone was ${describeArgument(timezone)}, but an abbreviation can stand for several zones, with or without summer time. Name a place, such as 'Europe/London' or 'America/New_York', or pass 'UTC' or a fixed offset such as '-05:00'.`,
    );
  if (typeof timezone !== 'string' || !isKnownZone(timezone))
    throw invalidArgument(
      'timezone',
      `timezone must be the name of a time zone, such as 'Europe/Berlin', but was ${describeArgument(timezone)}.`,
    );
  validZones.add(timezone);
}

function isKnownZone(timeZone: string): boolean {
  try {
    new Intl.DateTimeFormat('en', { timeZone });
    return true;
  } catch {
    return false;
  }
}

/** Finds what croner would accept, but read differently from the scheduler that the expression may have been copied from. */
function ambiguityOf(expression: string): string | undefined {
  if (/^\s*(CRON_)?TZ=/i.test(expression))
    return "begins with a time zone. Pass that as an option instead, such as { timezone: 'Europe/Berlin' }.";
  const fields = expression.trim().split(/\s+/);
  if (fields.length < 5 || fields.length > 7) return undefined;
  const [second = '', minute = '', hour = '', day = '', month = '', weekday = '', year = ''] =
    fields.length === 5 ? ['0', ...fields] : fields;
  if ([second, minute, hour, month, year].some((field) => field.includes('?')))
    return "has a ? outside its two day fields. If it comes from AWS, where the sixth field is the year, remove that field, and write weekdays as names, as in '0 12 * * MON-FRI'. If its first field is the second, write * instead of ?.";
  const uneven =
    unevenStep(second, 60) ?? unevenStep(minute, 60) ?? unevenStep(hour, 24) ?? unevenStep(day, 31, 1);
  if (uneven !== undefined) return uneven;
  // The numbers after # and / are no weekdays.
  if (day === '?' && /\d/.test(weekday.replace(/[#/]\d+/g, '')))
    return 'has a ? and a numeric weekday. Quartz and AWS count Sunday as 1, while cron counts Monday as 1. Write names instead, as in MON-FRI, FRI#3 or FRI#L.';
  if ((second === '*' && minute !== '*') || (minute === '*' && hour.includes('/')))
    return `runs in every ${second === '*' ? 'second' : 'minute'} of the times that it names. To run once, write 0 instead of each leading *. If you mean all of them, write 0-59 instead.`;
  const isRestricted = (field: string) => field !== '*' && field !== '?';
  if (isRestricted(day) && isRestricted(weekday) && !weekday.startsWith('+'))
    return `restricts both the day of the month and the weekday. Some schedulers run it on days that match both, and others on days that match either. For both, write the weekday as +${weekday}. For either, pass a function that returns the next time, or schedule two jobs.`;
  return undefined;
}

/** A step starts again in each minute, hour, day or month. If it fits only once, the two gaps differ widely, which nobody means. */
function unevenStep(field: string, size: number, first = 0): string | undefined {
  const step = Number(/^\*\/(\d+)$/.exec(field)?.[1]);
  if (!(step > size / 2 && step < size)) return undefined;
  return `has the step ${field}, which only matches ${first} and ${first + step}, so every other gap is at most ${size - step}. For equal gaps, pass a period in ms. If you mean those two times, write ${first},${first + step}.`;
}

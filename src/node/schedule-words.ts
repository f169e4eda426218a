import type { JobState } from '../core/jobs/state.ts';

const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1000],
  ['millisecond', 1],
] as const;
const DAYS = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday', 'Sunday'];

/** Says when a job runs, as in "every day at 03:00 (UTC)". It is empty if only the job's caller knows that. */
export function scheduleInWords({ schedule, everyMs }: Pick<JobState, 'schedule' | 'everyMs'>): string {
  const periodMs = schedule === undefined ? (everyMs ?? undefined) : schedule.periodMs;
  if (periodMs !== undefined) {
    const [unit, unitMs] = UNITS.find(([, ms]) => periodMs % ms === 0) ?? UNITS[4];
    return every(periodMs / unitMs, unit);
  }
  if (schedule === undefined) return '';
  const { cron, timezone = 'UTC' } = schedule;
  return cron === undefined
    ? 'at the times that its function returns'
    : `${cronInWords(cron) ?? cron} (${timezone})`;
}

/** Only knows the common shapes. A wrong sentence would be worse than the expression itself. */
function cronInWords(cron: string): string | undefined {
  const [, minute = '', hour = '', date = '', weekday = ''] =
    /^(\S+) +(\S+) +(\S+) +\* +(\S+)$/.exec(cron.trim()) ?? [];
  if (hour === '*' && date === '*' && weekday === '*') {
    if (isNumber(minute)) return `every hour at minute ${Number(minute)}`;
    const step = minute === '*' ? 1 : Number(/^\*\/(\d+)$/.exec(minute)?.[1]);
    // Other steps start again at each full hour.
    return 60 % step === 0 ? every(step, 'minute') : undefined;
  }
  const days = daysInWords(date, weekday);
  if (days === undefined || !isNumber(minute) || !isNumber(hour)) return undefined;
  return `${days} at ${hour.padStart(2, '0')}:${minute.padStart(2, '0')}`;
}

function daysInWords(date: string, weekday: string): string | undefined {
  if (weekday === '*') {
    if (date === '*') return 'every day';
    // Some months lack the later days.
    return isNumber(date) && Number(date) <= 28 ? `on day ${Number(date)} of every month` : undefined;
  }
  if (date !== '*' || !/^[0-7](-[0-7])?$/.test(weekday)) return undefined;
  return `every ${weekday
    .split('-')
    .map((day) => DAYS[Number(day)])
    .join(' to ')}`;
}

function isNumber(field: string): boolean {
  return /^\d\d?$/.test(field);
}

function every(count: number, unit: string): string {
  return count === 1 ? `every ${unit}` : `every ${count} ${unit}s`;
}

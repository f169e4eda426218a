import { expect, it } from 'vitest';
import { scheduleInWords } from '../../src/node/schedule-words.ts';

it.each([
  [{ periodMs: 3_600_000 }, 'every hour'],
  [{ periodMs: 5_400_000 }, 'every 90 minutes'],
  [{ cron: '0 3 * * *', timezone: 'Europe/Berlin' }, 'every day at 03:00 (Europe/Berlin)'],
  [{ cron: '30 9 * * 1-5' }, 'every Monday to Friday at 09:30 (UTC)'],
  [{ cron: '0 0 1 * *' }, 'on day 1 of every month at 00:00 (UTC)'],
  [{ cron: '*/15 * * * *' }, 'every 15 minutes (UTC)'],
  [{ cron: '5 * * * *' }, 'every hour at minute 5 (UTC)'],
  [{}, 'at the times that its function returns'],
])('describes the schedule %j', (schedule, words) => {
  expect(scheduleInWords({ schedule, everyMs: null })).toBe(words);
});

it.each(['*/7 * * * *', '0 0 31 * *', '0 3 * 1 *', '0 0 3 * * *', '0 3 1 * 1', '@daily'])(
  'shows %s as it is, because no short sentence would be true',
  (cron) => expect(scheduleInWords({ schedule: { cron }, everyMs: null })).toBe(`${cron} (UTC)`),
);

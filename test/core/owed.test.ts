import { describe, expect, it, vi } from 'vitest';
import { knownTicks, NEVER } from '../../src/core/jobs/known-ticks.ts';
import { owed } from '../../src/core/jobs/owed.ts';
import { countTicks } from '../../src/core/jobs/tick-count.ts';

const HOUR = 3_600_000;
const ZERO = Date.UTC(2027, 2, 1);
/** All times are hours since a Monday's midnight. */
const at = (hour: number) => ZERO + hour * HOUR;
const hourOf = (ms: number) => (ms - ZERO) / HOUR;
const daily = (hour: number) => ({ cron: `0 ${hour} * * *`, timezone: 'UTC' });

/** A job that runs at 03:00, and has run on Monday. */
const DONE = {
  schedule: daily(3),
  cursor: { doneMs: at(3), tickMs: at(3), nextMs: at(27) },
  lastRun: { tickMs: at(3), nextMs: at(27), outcome: 'succeeded' },
};
/** With `'repeat'`, Tuesday's run has failed. */
const HALF_DONE = { ...DONE, lastRun: { tickMs: at(27), nextMs: at(51), outcome: 'failed' } };
const NEW = { cursor: { doneMs: at(10) } };
const paused = (from: number, to?: number) => ({
  ...DONE,
  pause: { sinceMs: at(from), untilMs: to && at(to), earlierMs: 0 },
});

interface Reader {
  /** The hour of its schedule, and when it has got that. */
  readonly hour?: number;
  readonly since?: number;
  readonly doubt?: number;
  readonly maxLateMs?: number;
}

/** @returns what a job owes in words, such as `owes 75, missed 27-51` */
function owedText(
  job,
  now: number,
  { hour = 3, since = 0, doubt, ...rules }: Reader,
  catchUpMs?: number,
): string {
  const schedule = { ...daily(hour), ...rules, catchUpMs };
  const read = (position) =>
    owed(position, schedule, knownTicks(schedule), at(now), at(since), doubt && at(doubt));
  const { tickMs, cursor, gaps, stop } = read(job);
  // Every read applies the rules again, so storing the result must not change it.
  expect(read({ ...job, schedule, cursor })).toMatchObject({ tickMs, cursor, gaps: [] });
  const lines = gaps.map(
    (gap) => `${gap.outcome} ${[...new Set([gap.tickMs, gap.untilMs])].map(hourOf).join('-')}`,
  );
  return [`owes ${hourOf(tickMs)}`, ...lines, ...(stop ? [stop] : [])].join(', ');
}

describe('J4, J5: without catchUpMs, a job', () => {
  it.each([
    ['waits for its next tick', DONE, 12, {}, 'owes 27'],
    ['owes that tick until the next is due', DONE, 50, {}, 'owes 27'],
    ['only owes the latest tick after a downtime', DONE, 80, {}, 'owes 75, missed 27-51'],
    ['first runs at its next tick if it is new', NEW, 10, { since: 10 }, 'owes 27'],
    ['repeats a half-done tick', HALF_DONE, 30, {}, 'owes 27'],
    ['leaves that once the next is due', HALF_DONE, 51, {}, 'owes 51'],
    ['drops a tick that is older than maxLateMs', DONE, 30, { maxLateMs: HOUR }, 'owes 51, dropped 27'],
    ['drops a half-done one too', HALF_DONE, 30, { maxLateMs: HOUR }, 'owes 51, dropped 27'],
    ['gives up the ticks of a pause', paused(20, 60), 61, {}, 'owes 75, paused 27-51'],
    ['still owes a tick from before a pause', paused(28, 30), 31, {}, 'owes 27'],
    [
      'tells missed ticks from paused ones',
      paused(40, 60),
      100,
      {},
      'owes 99, missed 27, paused 51, missed 75',
    ],
    ['gives up a tick that a restore may have forgotten', DONE, 30, { doubt: 29 }, 'owes 51, missed 27'],
    ['runs at a changed hour that is still to come', DONE, 10, { hour: 14, since: 10 }, 'owes 14'],
    [
      "doesn't run a changed hour from before its start",
      DONE,
      26,
      { hour: 1, since: 26 },
      'owes 49, missed 25',
    ],
    ["gives up the old schedule's due tick", DONE, 30, { hour: 4, since: 30 }, 'owes 52, missed 27-28'],
    [
      "gives up the old schedule's half-done tick",
      HALF_DONE,
      27.5,
      { hour: 4, since: 27.5 },
      'owes 28, missed 27',
    ],
    [
      'counts a run of the old schedule since its start as its own',
      DONE,
      4,
      { hour: 4, since: 2 },
      'owes 28',
    ],
    ['stops if its last tick lies in the future', DONE, 1, {}, 'owes 27, ahead'],
  ])('%s', (_, job, now, reader, expected) => {
    expect(owedText(job, now, reader)).toBe(expected);
  });
});

describe('J7: with catchUpMs of three days, a job', () => {
  it.each([
    ['waits for its next tick', DONE, 12, {}, 'owes 27'],
    ['owes its oldest tick after a downtime', DONE, 80, {}, 'owes 27'],
    ['stops three days after that tick was outdated', DONE, 124, {}, 'owes 27, behind'],
    ["doesn't count a pause towards that", paused(20, 120), 124, {}, 'owes 27'],
    ['keeps owing a half-done tick', HALF_DONE, 80, {}, 'owes 27'],
    ['continues from the start that an operator has given it', NEW, 80, { since: 80 }, 'owes 27'],
    ["doesn't run a day again that moves to a later hour", DONE, 3.5, { hour: 4, since: 3.5 }, 'owes 28'],
    ["doesn't lose a day that moves to an earlier hour", DONE, 26, { hour: 1, since: 26 }, 'owes 25'],
    ['takes over a backlog at its new hour', DONE, 80, { hour: 4, since: 80 }, 'owes 28'],
    ['finishes a half-done tick under its old time', HALF_DONE, 30, { hour: 4, since: 30 }, 'owes 27'],
  ])('%s', (_, job, now, reader, expected) => {
    expect(owedText(job, now, reader, 72 * HOUR)).toBe(expected);
  });
});

describe('counting a backlog', () => {
  const CRONS = [
    '*/5 * * * *',
    '7 1-59/5 * * * *',
    '30 2,14 * * *',
    '*/20 1-3 * * *',
    '0 */2 * * MON-FRI',
    '@hourly',
  ];

  it.each(['UTC', 'Europe/Berlin', 'America/Santiago', 'Australia/Lord_Howe', '+05:45'])(
    'gives the same number as following its ticks, across changes of the clocks in %s',
    (timezone) => {
      for (const cron of CRONS)
        for (const day of ['03-26', '04-02', '09-03', '10-01', '10-29']) {
          const [schedule, fromMs] = [{ cron, timezone }, Date.parse(`2027-${day}T20:03Z`)];
          const ticks = knownTicks(schedule);
          const [firstMs, untilMs] = [ticks.next(fromMs), fromMs + (cron.includes('/5') ? 36 : 90) * HOUR];
          let count = 0;
          for (let ms = firstMs; ms <= untilMs; ms = ticks.next(ms)) count += 1;
          expect(countTicks(schedule, firstMs, untilMs), `${cron} from ${day}`).toBe(count);
        }
    },
  );

  it('asks croner for a few ticks of each day, and stops at 1,000', () => {
    const schedule = { cron: '* * * * * *', timezone: 'Europe/Berlin' };
    const ticks = knownTicks(schedule);
    const next = vi.spyOn(ticks, 'next');
    expect(countTicks(schedule, at(1), NEVER - 1)).toBe(1000);
    expect(next.mock.calls.length).toBeLessThan(5);
    next.mockRestore();
    expect([countTicks({ periodMs: HOUR }, at(0.5), at(3)), countTicks({}, at(1), at(3))]).toEqual([
      4,
      undefined,
    ]);
  });
});

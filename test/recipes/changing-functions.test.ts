import { describe, expect, it, vi } from 'vitest';
import { operated } from './operator-scene.ts';
import { DAY, dailyAt, HOUR, MINUTE } from './schedule-scene.ts';

describe.each([undefined, 7 * DAY])('a function whose answers change, with catchUpMs %s', (catchUpMs) => {
  it.each([
    ['to a later hour, long before its tick', 26, 10, [8, 34, 58]],
    ['to a later hour, a minute before its tick', 31.98, 10, [8, 34, 58]],
    ['to a later hour, after its tick', 36, 10, [8, 32, 58]],
    ['to an earlier hour that comes before the next check', 29.2, 5.5, [8, 29.5, 53.5]],
    ['to a time just after its tick, which has already passed', 32.7, 8.5, [8, 32, 56.5]],
    ['to an earlier hour', 36, 6, [8, 32, 54]],
  ])('J4: runs once a day if it moves %s', async (_, movedAt, movedTo, expected) => {
    const { runs, start, until } = await operated();
    let hour = 8;
    await start('repeat', { when: (after) => dailyAt(hour)(after), catchUpMs });
    await until(movedAt);
    hour = movedTo;
    await until(60);
    expect(runs).toEqual(expected);
  });

  it.each([
    [0.1, [1, 2, 3.1, 4.1]],
    [0.8, [1, 2, 2.8, 3.8]],
  ])('J4: runs once an hour if an hourly tick moves by %d hours', async (hours, expected) => {
    const { runs, start, until } = await operated();
    let offsetMs = 0;
    const when = (after) => new Date((Math.floor((after - offsetMs) / HOUR) + 1) * HOUR + offsetMs);
    await start('repeat', { when, catchUpMs });
    await until(2.75);
    offsetMs = hours * HOUR;
    await until(4.5);
    expect(runs).toEqual(expected);
  });
});

describe("a schedule's function", () => {
  it('J7: owes no ticks from before it became more frequent', async () => {
    const { start, status, until } = await operated();
    let periodMs = DAY;
    const when = (after) => new Date((Math.floor(after / periodMs) + 1) * periodMs);
    await start('repeat', { when, catchUpMs: 15 * MINUTE });
    await until(44.9);
    periodMs = 5 * MINUTE;
    await until(46.01);
    expect(await status()).toBe('waiting');
  });

  it('is asked about once an hour between two ticks', async () => {
    const { start, until } = await operated();
    const when = vi.fn(dailyAt(1));
    await start('skip', { when });
    await until(2);
    when.mockClear();
    await until(22);
    expect(when.mock.calls.length).toBeGreaterThanOrEqual(19);
    expect(when.mock.calls.length).toBeLessThanOrEqual(21);
  });

  it.each(['skip', 'repeat'])(
    'J4: waits for its next tick with %s if it had ended, and is extended',
    async (onCrash) => {
      const { runs, runUntil, job, at } = await operated();
      const endingAt = (hour: number) => (after) => (dailyAt(8)(after) < at(hour) ? dailyAt(8)(after) : null);
      await runUntil(106, onCrash, { when: endingAt(40) });
      expect(await job()).toMatchObject({ status: 'waiting', overdue: false });
      await runUntil(160, onCrash, { when: endingAt(140) });
      expect(runs).toEqual([8, 32, 128]);
    },
  );
});

import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { DAY, dailyAt, HOUR, MINUTE, scene } from './schedule-scene.ts';

/** An instance's schedule, and the hours at which it starts and stops. */
type Life = [when: unknown, from: number, to: number];

describe.each(['repeat', 'skip'])('the schedules of every with onCrash: %s', (onCrash) => {
  async function play(lives: Life[], settings = {}) {
    const all = await scene(new World());
    const events = lives.flatMap(([when, from, to]) => {
      let instance;
      return [
        { hour: from, act: async () => (instance = await all.start(onCrash, { when, ...settings })) },
        { hour: to, act: () => instance.close() },
      ];
    });
    for (const { hour, act } of events.sort((a, b) => a.hour - b.hour)) await all.until(hour).then(act);
    return all;
  }
  const [three, four] = [dailyAt(3), dailyAt(4)];

  it.each<[string, Life[], number[]]>([
    [
      "doesn't run a job again at noon if it has moved to a later hour",
      [
        [three, 1, 12.1],
        [four, 12, 30],
      ],
      [3, 28],
    ],
    [
      "doesn't run a job at its deployment if it has become more frequent",
      [
        [DAY, 1, 30.6],
        [HOUR, 30.5, 32.5],
      ],
      [24, 31, 32],
    ],
    [
      'runs the first tick of a changed schedule late after a restart',
      [
        [three, 1, 12],
        [four, 12.1, 27.9],
        [four, 28.1, 30],
      ],
      [3, 28],
    ],
    [
      'keeps running next to a canary with a rare schedule',
      [
        [three, 1, 30],
        [900 * DAY, 12, 13],
      ],
      [3, 27],
    ],
    [
      'waits for its next tick after a rollback, if the other schedule has run',
      [
        [three, 1, 12],
        [four, 12.1, 30],
        [three, 30.1, 52],
      ],
      [3, 28, 51],
    ],
  ])('J4: %s', async (_, lives, expected) => {
    const { runs, entries } = await play(lives);
    expect([runs, entries]).toEqual([expected, []]);
  });

  it.each<[string, Life, Life, number[]]>([
    ['later, in a deployment across the old tick', [three, 1, 27.1], [four, 26.9, 77], [3, 27, 52, 76]],
    ['later, between the two times', [three, 1, 27.6], [four, 27.5, 53], [3, 27, 52]],
    ['later, after a downtime', [three, 1, 12], [four, 30, 53], [3, 28, 52]],
    ['earlier, between the two times', [four, 1, 28.1], [three, 27.5, 52], [4, 27, 51]],
    ['earlier, after a downtime', [four, 1, 12], [three, 30, 52], [4, 27, 51]],
    ['earlier, after the run', [four, 1, 30], [three, 29, 52], [4, 28, 51]],
    ['later by twelve hours', [three, 1, 5], [dailyAt(15), 4, 40], [3, 39]],
    ['earlier by twelve hours', [dailyAt(15), 1, 17], [three, 16, 52], [15, 27, 51]],
  ])('J7: with catchUpMs, runs a daily job once a day if it moves %s', async (_, old, next, expected) => {
    expect((await play([old, next], { catchUpMs: 7 * DAY })).runs).toEqual(expected);
  });

  it('J7: with catchUpMs, owes no tick from before its first start if it moves to an earlier hour', async () => {
    const lives: Life[] = [
      [four, 3.5, 3.6],
      [three, 3.7, 28],
    ];
    expect((await play(lives, { catchUpMs: 7 * DAY })).runs).toEqual([27]);
  });

  it('J4, J8: waits for its next tick, and logs an error, if it replaces a schedule that has never run', async () => {
    const { runs, logged } = await play([
      [900 * DAY, 1, 2],
      [HOUR, 5.5, 6.5],
    ]);
    expect(runs).toEqual([6]);
    expect(logged('jobFailed')).toContain('replaces another schedule');
  });

  it("J4, J8: continues from its own last run after a rollback, if the other schedule hasn't run", async () => {
    const { runs, logged } = await play([
      [three, 1, 12],
      [four, 12.1, 27.4],
      [three, 27.5, 29],
    ]);
    expect(runs).toEqual([3, 27]);
    expect(logged('jobFailed')).toContain('replaces another schedule');
  });

  it("J5: logs the old schedule's tick that a change after a downtime leaves behind", async () => {
    const { runs, logged } = await play([
      [three, 1, 12],
      [four, 30, 53],
    ]);
    expect(runs).toEqual([3, 52]);
    expect(logged('jobMissed')).toMatch(
      /from \S+02T03:00.* continues with \S+03T04:00.* schedule has changed/,
    );
  });

  it('J4: lets the old schedule run its last tick during a deployment, and logs the new tick that is left out', async () => {
    const { runs, logged } = await play([
      [four, 1, 28.1],
      [three, 27.9, 52],
    ]);
    expect([runs, logged('jobFailed')]).toEqual([[4, 28, 51], '']);
    expect(logged('jobMissed')).toMatch(/from \S+02T03:00.*schedule has changed/);
  });

  it("J8: doesn't run a tick that it has logged as skipped, even if the other schedule then misses its own", async () => {
    const { runs, start, logged, until } = await scene(new World());
    const other = await start(onCrash, { when: '0 5,10,15,20 * * *' });
    const own = await start(onCrash, { when: 4 * HOUR, pollMs: 5 * MINUTE });
    // An outage of this instance lets the other schedule take the job over.
    own.faults.unreachable = true;
    await until(10.5);
    own.faults.unreachable = false;
    await until(12.5);
    expect(logged('jobFailed')).toMatch(/skips a tick here.* will again at \S+T15:00/);
    await other.close();
    await until(16.5);
    expect(runs).toEqual([5, 10, 16]);
  });

  it('J8: runs once on the day of a deployment across the old tick, and logs why', async () => {
    const { runs, logged } = await play([
      [three, 1, 27.1],
      [four, 26.9, 53],
    ]);
    expect(runs).toEqual([3, 27, 52]);
    expect(logged('jobFailed')).toContain('another schedule has run it');
  });

  it('J8: runs a daily job once a day on instances in three time zones, after one extra run', async () => {
    const { runs, logged } = await play([3, 11, 19].map((hour, i) => [dailyAt(hour), 1 + i / 10, 70 + i]));
    expect(runs).toEqual([3, 19, 35, 59]);
    expect(logged('jobFailed')).toContain('the same times and time zone');
  });

  it('J8: logs an error if a more frequent job with the same name takes all ticks of a nightly one', async () => {
    const { runs, logged } = await play([
      [6 * HOUR, 1, 25],
      [DAY, 2, 26],
    ]);
    expect(runs).toEqual([6, 12, 18, 24]);
    expect(logged('jobFailed')).toContain('give each schedule its own name');
  });

  it("J4: registers a change after the old schedule's long run, and owes the ticks since its own start", async () => {
    const { runs, start, until } = await scene(new World());
    const old = await start(onCrash, { when: three, work: (_, clock) => sleep(clock, 220 * MINUTE) });
    await until(5.5);
    const next = await start(onCrash);
    await until(6.8);
    await Promise.all([old.close(), next.close()]);
    expect(runs).toEqual([3, 6]);
  });

  it.each([
    ['runs the tick that falls into the switch', four, [28]],
    ['waits for its next tick if the times have changed', dailyAt(5), [29]],
  ])('J4: after oncePer with everyMs, %s', async (_, when, expected) => {
    const { world, runs, client, start, until } = await scene(new World());
    await until(4.0001);
    await world.settle(client().pawl.oncePer('job', { everyMs: DAY }, () => {}));
    await until(28.1);
    await start(onCrash, { when });
    await until(30);
    expect(runs).toEqual(expected);
  });

  it('J4: forgets a schedule that has never run when it is reset', async () => {
    const { world, start } = await scene(new World());
    const { pawl } = await start(onCrash);
    await world.settle(pawl.resetJob('job'));
    expect(await world.settle(Array.fromAsync(pawl.jobs()))).toEqual([]);
  });
});

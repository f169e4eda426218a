import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { callsOf, hang, lasting, operated, refusal } from './operator-scene.ts';
import { DAY, dailyAt, fail, HOUR, MINUTE } from './schedule-scene.ts';

describe.each(['skip', 'repeat'])('a paused job of every with %s', (onCrash) => {
  it.each([
    ['waits for its next tick after a resume', undefined, undefined, [1, 5]],
    ['waits for its next tick after the limit', undefined, 3 * HOUR, [1, 5]],
    ['runs every tick after a resume with catchUpMs', HOUR / 2, undefined, [1, 2, 3, 4, 5]],
    ['runs every tick after the limit with catchUpMs', HOUR / 2, 3 * HOUR, [1, 2, 3, 4, 5]],
  ])('J9: starts nothing across deployments, and %s', async (_, catchUpMs, forMs, expected) => {
    const { runs, start, runUntil, pause, resume, job, at, until } = await operated();
    await runUntil(1.5, onCrash, { catchUpMs });
    await pause({ forMs });
    await runUntil(2.5, onCrash, { catchUpMs });
    await until(3.5);
    const instance = await start(onCrash, { catchUpMs });
    await until(4.4);
    expect(runs).toEqual([1]);
    await until(4.51);
    await resume();
    await until(4.6);
    expect(await job()).toMatchObject({ status: 'waiting', nextTickMs: at(5) });
    await instance.close();
    await runUntil(5.5, onCrash, { catchUpMs });
    expect(runs).toEqual(expected);
  });

  it('J9: finishes a run in progress, which its state shows', async () => {
    const { start, pause, lines, at, until } = await operated();
    await start(onCrash, { work: lasting(10 * MINUTE) });
    await until(1.1);
    expect(await pause()).toMatchObject({ status: 'paused', running: { tickMs: at(1) } });
    await until(1.5);
    expect(await lines()).toEqual(['1 succeeded']);
  });

  it('J6: logs each skipped tick once, and sends nothing in between', async () => {
    const { start, pause, logged, until } = await operated();
    const instance = await start(onCrash);
    await pause({ by: 'ada', reason: 'audit' });
    await until(2.2);
    const calls = callsOf(instance);
    await until(2.9);
    expect(callsOf(instance)).toBe(calls);
    expect(
      logged('jobMissed').match(/skipped a tick, because .*ada.* has paused it \(audit\)/g),
    ).toHaveLength(2);
  });
});

describe('a pause', () => {
  it('J7: may last 18 times catchUpMs, and be followed by another while the job catches up', async () => {
    const { runs, start, pause, resume, job, logged, until } = await operated();
    await start('repeat', { when: 5 * MINUTE, catchUpMs: 10 * MINUTE, work: lasting(2 * MINUTE) });
    await pause();
    await until(3);
    await resume();
    await until(3.2);
    await pause({ forMs: HOUR });
    await until(8.07);
    expect([runs.length, logged('jobFailed'), (await job()).pause]).toEqual([96, '', undefined]);
  });

  it.each([
    ['its schedule', '0 3 * * *', [3, 27, 51]],
    ['another schedule', '0 4 * * *', [3, 27, 52]],
  ])(
    'J1: leaves a skipped tick skipped if the job then gets catchUpMs, with %s',
    async (_, when, expected) => {
      const { runs, start, pause, run, job, until } = await operated();
      const old = await start('repeat', { when: '0 3 * * *' });
      await until(26);
      await pause({ forMs: 2 * HOUR });
      await until(29);
      await run({}, old);
      await until(30);
      await old.close();
      await start('repeat', { when, catchUpMs: 7 * DAY });
      await until(31);
      expect(await job()).toMatchObject({ status: 'waiting', owedTicks: 0 });
      await until(53);
      expect(runs).toEqual(expected);
    },
  );

  it('lists the ticks that it skips after a deployment has removed catchUpMs', async () => {
    const { start, runUntil, pause, resume, lines, until } = await operated();
    await runUntil(1.5, 'repeat', { catchUpMs: DAY });
    await pause();
    await until(3.5);
    await start('repeat');
    await until(3.6);
    await resume();
    await until(4.5);
    expect(await lines()).toEqual(['4 succeeded', '2-3 paused', '1 succeeded']);
  });

  it("J7: doesn't stop a job whose catchUpMs is only a few seconds", async () => {
    const { world, start, pause, status, logged } = await operated();
    await start('repeat', { when: 1000, catchUpMs: 4000 });
    await world.advance(3000);
    await pause({ forMs: 2000 });
    await world.advance(30_000);
    expect([await status(), logged('jobFailed')]).toEqual([expect.stringMatching(/waiting|running/), '']);
  });

  it("J7: doesn't revive a job that had stopped before it", async () => {
    const { runs, start, runUntil, pause, status, until } = await operated();
    await runUntil(1.5, 'repeat', { catchUpMs: HOUR });
    await until(9.5);
    await start('repeat', { catchUpMs: HOUR });
    await pause({ forMs: HOUR });
    await until(11);
    expect([runs, await status()]).toEqual([[1], 'stopped']);
  });

  it('J4: keeps a failing tick, so that it is retried after a fix and a resume (docs/tasks/operate-jobs.md)', async () => {
    const { start, runUntil, pause, resume, lines, until } = await operated();
    await runUntil(2, 'repeat', { when: dailyAt(1), work: fail });
    await pause();
    await start('repeat', { when: dailyAt(1) });
    await until(3);
    expect(await lines()).toEqual(['1 failed']);
    await resume();
    await until(3.01);
    expect(await lines()).toEqual(['1 succeeded']);
  });

  it.each([
    ['a cron expression', '0 3 * * *'],
    ['a function', dailyAt(3)],
  ])('J4: keeps a tick that was due before it, unless it skips a later one, with %s', async (_, when) => {
    for (const [resumedAt, expected] of [
      [3.5, [3, 27, 51]],
      [28, [51]],
    ]) {
      const { runs, start, runUntil, pause, resume, until } = await operated();
      await runUntil(2, 'skip', { when });
      await until(3.3);
      await pause();
      await start('skip', { when });
      await until(resumedAt);
      expect([[...runs], (await resume()).owedTicks]).toEqual([[], expected.length === 3 ? 1 : 0]);
      await until(52);
      expect(runs).toEqual(expected);
    }
  });

  it('J4: keeps a tick that was due before two short pauses', async () => {
    const { runs, start, runUntil, pause, until } = await operated();
    await runUntil(2, 'skip', { when: '0 3 * * *' });
    for (const hour of [3.1, 3.2]) {
      await until(hour);
      await pause({ forMs: MINUTE });
    }
    await until(3.3);
    await start('skip', { when: '0 3 * * *' });
    expect(runs).toEqual([3]);
  });

  it('J4: gives up a failing tick if it also skips the following one', async () => {
    const { start, runUntil, pause, lines, until } = await operated();
    await runUntil(1.5, 'repeat', { work: fail });
    await pause({ forMs: HOUR });
    await start('repeat');
    await until(3.5);
    expect(await lines()).toEqual(['3 succeeded', '2 paused', '1 failed']);
  });

  it("J4: doesn't lose a run whose instance dies during it", async () => {
    const { runs, start, pause, until } = await operated();
    const { faults } = await start('repeat', { work: hang });
    await until(1.1);
    await start('repeat');
    await pause({ forMs: 20 * MINUTE });
    faults.unreachable = true;
    await until(1.5);
    expect(runs).toEqual([1, 1]);
  });

  it("doesn't let a resume by a slow clock reopen a tick that it has skipped", async () => {
    const { runs, operator, start, pause, resume, until } = await operated();
    const instance = await start('skip');
    await pause();
    await until(1.001);
    operator.clock.jumpWall(-20_000);
    await resume();
    await instance.close();
    await start('skip');
    await until(2.5);
    expect(runs).toEqual([2]);
  });

  it("J6: isn't polled in a busy loop by an instance whose clock is ahead of its end", async () => {
    const { start, pause, until } = await operated();
    const instance = await start('repeat', { catchUpMs: DAY, aheadMs: 50_000 });
    await pause({ forMs: 1.5 * HOUR });
    await until(1.45);
    const calls = callsOf(instance);
    await until(1.55);
    expect(callsOf(instance) - calls).toBeLessThan(60);
  });

  it('skips the last tick of a schedule once, and lets the schedule end', async () => {
    const { start, pause, lines, logged, at, until } = await operated();
    await start('skip', { when: (after) => (after < at(1) ? new Date(at(1)) : null) });
    await pause();
    await until(2);
    expect([await lines(), logged('jobMissed')]).toEqual([
      ['1 paused'],
      expect.stringMatching(/^.*paused it.\n.*no further tick.$/),
    ]);
  });

  it.each([
    ['without a limit', undefined, /without a limit, by .*ada.* \(legal hold\)/],
    ['with a later limit', DAY, /paused until \S+Z, by .*ada.* \(legal hold\)/],
  ])("isn't shortened by a second pause, if it is %s", async (_, forMs, message) => {
    const { start, pause, resume, job } = await operated();
    await start('skip');
    const first = await pause({ forMs, by: 'ada', reason: 'legal hold' });
    await expect(pause({ forMs: 3000 })).rejects.toMatchObject(refusal(message));
    expect((await job()).pause).toEqual(first.pause);
    await resume();
    expect((await pause({ forMs: 3000 })).pause.reason).toBeUndefined();
  });

  it('keeps its start, and its reason unless there is a new one, when it is lengthened', async () => {
    const { start, pause, until } = await operated();
    await start('skip');
    const { sinceMs, by } = (await pause({ forMs: HOUR, by: 'ada', reason: 'audit' })).pause;
    await until(0.5);
    expect((await pause({ forMs: DAY, by: 'bob' })).pause).toMatchObject({ sinceMs, by, reason: 'audit' });
    const { pause: last } = await pause({ by: 'eve', reason: 'lawsuit' });
    expect([last.sinceMs, last.untilMs, last.reason]).toEqual([sinceMs, undefined, 'lawsuit']);
  });

  it('J9: keeps skipping its tick if a run that has outlasted the pause is then lost', async () => {
    const { runs, start, pause, resume, until } = await operated();
    const instance = await start('skip', { work: hang });
    await until(1.5);
    await pause();
    await until(2.2);
    await resume();
    instance.faults.unreachable = true;
    await until(2.5);
    await start('skip');
    await until(3.5);
    expect(runs).toEqual([1, 3]);
  });

  it('is refused for an unknown job', async () => {
    const { pause, resume } = await operated();
    await expect(pause()).rejects.toMatchObject(refusal(/is unknown/));
    await expect(resume()).rejects.toMatchObject(refusal(/is unknown/));
  });

  it('J9: keeps skipping the ticks of an earlier pause that no instance has seen', async () => {
    const { runs, start, runUntil, pause, lines, until } = await operated();
    await runUntil(1.5, 'skip');
    await pause({ forMs: HOUR / 2 + MINUTE });
    await until(2.2);
    await pause({ forMs: MINUTE });
    await until(2.5);
    await start('skip');
    expect([runs, await lines()]).toEqual([[1], ['2 paused', '1 succeeded']]);
  });

  it.each([3000, { forMs: 0 }, { forMs: '6h' }, { reason: '' }])(
    'rejects the options %j',
    async (settings) => {
      const { start, pause } = await operated();
      await start('skip');
      await expect(pause(settings)).rejects.toMatchObject({ code: 'PAWL_INVALID_ARGUMENT' });
    },
  );

  it('keeps its job from being forgotten, but lets an operator skip its backlog (docs/tasks/operate-jobs.md)', async () => {
    const { runs, start, pause, resume, reset, skip, until } = await operated();
    await start('repeat', { catchUpMs: DAY });
    await pause();
    await until(4.5);
    await expect(reset()).rejects.toThrow(/is paused/);
    await skip(3);
    await resume();
    await until(4.6);
    expect(runs).toEqual([4]);
  });
});

describe('a paused job of oncePer', () => {
  it.each([
    ['a tick', (ms) => ms, {}],
    ['everyMs', () => ({ everyMs: HOUR }), {}],
    ['takeOver', (ms) => ms, { takeOver: true }],
  ])('J9: skips each call with %s until the pause ends', async (_, tickOf, settings) => {
    const { world, operator, pause, at, until } = await operated();
    const results = [];
    for (const hour of [1, 2, 3, 4]) {
      await until(hour + 0.001);
      const { ran, because } = await world.settle(
        operator.pawl.oncePer('job', tickOf(at(hour)), () => {}, settings),
      );
      results.push(ran || because);
      if (hour === 1) await pause({ forMs: 2.5 * HOUR });
    }
    expect(results).toEqual([true, 'paused', 'paused', true]);
  });

  it('J9: refuses a caller that was already in the queue', async () => {
    const { world, client, pause, at } = await operated();
    const [first, second] = [client(), client()];
    const failing = first.pawl.oncePer('job', at(0), () => sleep(first.clock, 5000).then(fail), {
      takeOver: true,
    });
    const failed = failing.catch(() => {});
    await world.advance(1000);
    const waiting = second.pawl.oncePer('job', at(0), () => {}, { takeOver: true });
    await world.advance(1000);
    await pause();
    await world.settle(failed);
    expect(await world.settle(waiting)).toEqual({ ran: false, because: 'paused' });
  });
});

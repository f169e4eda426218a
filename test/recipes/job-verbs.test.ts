import { describe, expect, it } from 'vitest';
import { World } from '../client/world.ts';
import { lasting, operated, refusal } from './operator-scene.ts';
import { DAY, dailyAt, fail, HOUR, MINUTE } from './schedule-scene.ts';

const BILLING = { catchUpMs: 30 * DAY, pollMs: 5 * MINUTE };
const DAILY = [
  ['a cron expression', (hour: number) => `0 ${hour} * * *`],
  ['a function', dailyAt],
] as const;

describe('skipJob', () => {
  it('J7: restarts a stopped job within 10 seconds', async () => {
    const { world, runs, start, runUntil, skip, status, until } = await operated();
    await runUntil(1.5, 'repeat', { catchUpMs: 2 * HOUR });
    await until(9.5);
    await start('repeat', { catchUpMs: 2 * HOUR });
    expect(await status()).toBe('stopped');
    await skip(8);
    await world.advance(11_000);
    expect(runs).toEqual([1, 9]);
  });

  it("J10: doesn't take the new schedule's times within a skipped range for ticks", async () => {
    const { start, runUntil, skip, run, at, until } = await operated();
    await runUntil(4.5, 'repeat', { ...BILLING, when: 4 * HOUR });
    await until(16.5);
    await skip();
    await start('repeat', BILLING);
    await until(22.5);
    await expect(run({ tick: at(9) })).rejects.toMatchObject(refusal(/has no record of a tick/));
  });

  it("J2: doesn't use up the coming call of a job with everyMs", async () => {
    const { world, operator, skip, until } = await operated();
    const call = () => world.settle(operator.pawl.oncePer('job', { everyMs: DAY }, () => {}));
    await until(3);
    await call();
    await until(46);
    await expect(skip(46)).rejects.toMatchObject(refusal(/would also skip those up to/));
    await until(51);
    expect(await call()).toMatchObject({ ran: true });
  });

  it('says how to correct a start that was too late, and what a new job needs', async () => {
    const { skip, until } = await operated();
    await until(5.5);
    await expect(skip(undefined, { create: true })).rejects.toMatchObject(refusal(/is new.*--through/));
    await skip(5, { create: true });
    await expect(skip(2, { create: true })).rejects.toMatchObject(refusal(/earlier start.*reset-job/));
  });

  it.each([undefined, DAY])('J1: never goes back, with catchUpMs %s', async (catchUpMs) => {
    const { runs, runUntil, skip } = await operated();
    await runUntil(2.5, 'repeat', { catchUpMs });
    await expect(skip(1)).rejects.toMatchObject(refusal(/never goes back.*run-job/));
    await runUntil(2.9, 'repeat', { catchUpMs });
    expect(runs).toEqual([1, 2]);
  });

  it.each([
    ['skip', undefined],
    ['repeat', undefined],
    ['repeat', DAY],
  ])('J4: never passes the present, with %s and catchUpMs %s', async (onCrash, catchUpMs) => {
    const { runs, start, skip, until } = await operated();
    await start(onCrash, { catchUpMs });
    await until(1.5);
    await expect(skip(24)).rejects.toMatchObject(refusal(/has not reached.*pause it/));
    await skip();
    await until(2.5);
    expect(runs).toEqual([1, 2]);
  });

  it("J1: doesn't make a job that has not run yet owe ticks from before it was scheduled", async () => {
    const { runs, start, skip, until } = await operated();
    await start('repeat', { when: '0 9 * * *', ...BILLING });
    await expect(skip(-5 * 24, { create: true })).rejects.toMatchObject(refusal(/already exists.*reset-job/));
    await until(10);
    expect(runs).toEqual([9]);
  });

  it('refuses an unknown job, unless create gives it its start (docs/reference/jobs.md)', async () => {
    const { runs, start, skip, until } = await operated();
    await until(3.5);
    await expect(skip(1)).rejects.toMatchObject(refusal(/is unknown/));
    await skip(1, { create: true });
    await start('repeat', BILLING);
    expect(runs).toEqual([2, 3]);
  });

  it('J7: gives up a tick that keeps failing, but not while it runs', async () => {
    const { world, runs, start, skip, job, lines, until } = await operated();
    const work = (lease, clock) => runs.at(-1) === 1 && lasting(MINUTE)(lease, clock).then(fail);
    await start('repeat', { ...BILLING, work });
    await until(1.01);
    await expect(skip()).rejects.toMatchObject(refusal(/is running/));
    await until(2.5);
    while ((await job()).running !== null) await world.advance(MINUTE);
    await skip(1);
    await until(2.9);
    expect(await lines()).toEqual(['2 succeeded', '1 skipped', '1 failed']);
  });

  it.each(DAILY)('J7: keeps a day skipped when %s then moves to another hour', async (_, daily) => {
    const { runs, start, runUntil, skip, until } = await operated();
    await runUntil(12, 'repeat', { when: daily(3), ...BILLING });
    await until(27.5);
    await skip(27);
    await start('repeat', { when: daily(4), ...BILLING });
    await until(60);
    expect(runs).toEqual([3, 52]);
  });

  it("doesn't use up the next call of a job without a schedule", async () => {
    const { world, operator, skip, until } = await operated();
    const call = () => world.settle(operator.pawl.oncePer('job', { everyMs: DAY }, () => {}));
    await call();
    await until(20);
    await expect(skip()).rejects.toMatchObject(refusal(/has no schedule/));
    await until(24);
    expect(await call()).toMatchObject({ ran: true });
  });
});

describe('resetJob', () => {
  it("J3: doesn't make the other instance repeat a tick that has only just run", async () => {
    const { world, runs, start, reset, until } = await operated();
    // Both read the record before either asks for the tick.
    for (const delayMs of [20, 50])
      (await start('skip')).faults.onCall = (method) => (method === 'commit' ? { delayMs } : undefined);
    await until(1);
    await world.advance(400);
    await reset();
    await until(2.5);
    expect(runs).toEqual([1, 2]);
  });

  it('drops the tick of a clock that was ahead, and needs no restart (docs/reference/jobs.md)', async () => {
    const { runs, start, run, status, reset, until } = await operated();
    await start('skip');
    await (await start('skip', { aheadMs: DAY })).close();
    await until(1.5);
    // A lock server goes by its own clock, and grants no tick from the future.
    if (World.node === 'remote') return expect(runs).toEqual([1]);
    expect(await status()).toBe('stopped');
    await expect(run()).rejects.toMatchObject(refusal(/lies in the future.*reset-job/));
    await reset();
    await until(3.5);
    expect(runs).toEqual([24, 2, 3]);
  });

  it('rejects doneTick with its replacements, and keeps the job', async () => {
    const { operator, runUntil, lines, at } = await operated();
    await runUntil(1.5, 'skip');
    await expect(operator.pawl.resetJob('job', { doneTick: at(1) })).rejects.toThrow(
      /skipJob.*renamedFrom.*runJob/,
    );
    expect(await lines()).toEqual(['1 succeeded']);
  });
});

describe('renamedFrom (docs/tasks/operate-jobs.md)', () => {
  async function renaming() {
    const all = await operated();
    const { world, client, record, operator } = all;
    async function startNew(when, settings = {}) {
      const { pawl } = client();
      pawl.every('new', when, record, { onCrash: 'repeat', renamedFrom: 'job', ...settings });
      await world.advance(5000);
      return () => world.settle(pawl.close());
    }
    return { ...all, startNew, renamed: async () => (await world.settle(operator.pawl.inspect('new'))).job };
  }

  it.each(DAILY)(
    'J7: runs each day once if a deployment renames a running job, and moves %s',
    async (_, daily) => {
      const { runs, start, startNew, logged, resume, until } = await renaming();
      await start('repeat', { when: daily(3), ...BILLING, work: lasting(10 * MINUTE) });
      await until(3.1);
      for (let i = 0; i < 2; i += 1) await startNew(daily(4), BILLING);
      await until(60);
      expect(runs).toEqual([3, 28, 52]);
      expect(logged('jobFailed')).toMatch(/renamed to "new".*renamedFrom: 'new'/);
      await expect(resume()).rejects.toMatchObject(refusal(/has been renamed/));
    },
  );

  it('J9: takes over the pause, the backlog and the history, and leaves an old name that owes nothing', async () => {
    const { world, runs, operator, runUntil, startNew, pause, reset, job, renamed, history, until } =
      await renaming();
    await runUntil(3.5, 'repeat', BILLING);
    await pause({ reason: 'audit' });
    const ticks = await history();
    await until(5.5);
    await startNew(HOUR, BILLING);
    expect(await renamed()).toMatchObject({ status: 'paused', pause: { reason: 'audit' }, owedTicks: 2 });
    expect(await world.settle(operator.pawl.jobHistory('new'))).toEqual(ticks);
    await world.settle(operator.pawl.resumeJob('new'));
    await until(30.5);
    expect(runs).toEqual(Array.from({ length: 30 }, (_, i) => i + 1));
    const old = await job();
    expect([old.overdue, old.owedTicks, old.pause.renamedTo]).toEqual([false, undefined, 'new']);
    await reset();
  });

  it('J7: finishes a half-done tick, and can be reversed', async () => {
    const { runs, start, runUntil, startNew, until } = await renaming();
    await runUntil(1.0002, 'repeat', { ...BILLING, work: fail });
    await until(2.5);
    await (await startNew(HOUR, BILLING))();
    await until(3.5);
    await start('repeat', { ...BILLING, renamedFrom: 'new' });
    expect(runs).toEqual([1, 1, 2, 3]);
  });

  it('J4: keeps the schedule of an instance whose read was overtaken by the reversal', async () => {
    const { world, client, record, runs, start, runUntil, startNew, until } = await renaming();
    await runUntil(1.5, 'repeat', BILLING);
    await (await startNew(HOUR, BILLING))();
    const slow = client();
    slow.faults.onCall = (method) => (method === 'read' ? { replyDelayMs: 1000 } : undefined);
    slow.pawl.every('job', HOUR, record, { onCrash: 'repeat', renamedFrom: 'new', ...BILLING });
    await world.advance(100);
    const { pawl } = await start('repeat', { ...BILLING, renamedFrom: 'new' });
    await world.settle(pawl.close());
    await until(2.5);
    expect(runs).toEqual([1, 2]);
  });

  it("J10: doesn't take over a request, whose caller is refused", async () => {
    const { world, runs, operator, runUntil, startNew, until } = await renaming();
    await runUntil(1.5, 'repeat', BILLING);
    const asked = operator.pawl.runJob('job').catch((error) => error);
    await world.advance(1000);
    await startNew(HOUR, BILLING);
    expect(await world.settle(asked)).toMatchObject(refusal(/renamed/));
    await until(1.9);
    expect(runs).toEqual([1]);
  });

  it('logs a wrong name, which can be corrected before the first tick', async () => {
    const { runs, runUntil, startNew, logged, until } = await renaming();
    await runUntil(1.5, 'repeat', BILLING);
    await until(2.5);
    await (await startNew(HOUR, { ...BILLING, renamedFrom: 'jbo' }))();
    expect(logged('jobMissed')).toContain('starts as a new job');
    await startNew(HOUR, BILLING);
    expect(runs).toEqual([1, 2]);
  });

  it('logs an error if the option comes after the first tick of the new name, and none after a rename', async () => {
    const { runUntil, startNew, logged, reset, until } = await renaming();
    await runUntil(1.5, 'repeat', BILLING);
    const close = await startNew(HOUR, { ...BILLING, renamedFrom: undefined });
    await until(2.5);
    await close();
    await (await startNew(HOUR, BILLING))();
    const errors = logged('jobFailed');
    expect(errors).toMatch(/^[^\n]*can't take over "job"[^\n]*$/);
    await reset();
    await startNew(HOUR, BILLING);
    expect(logged('jobFailed')).toBe(errors);
  });

  it("rejects the job's own name", async () => {
    await expect((await renaming()).start('skip', { renamedFrom: 'job' })).rejects.toThrow(/but was its own/);
  });
});

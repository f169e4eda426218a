import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { hang, lasting, operated } from './operator-scene.ts';
import { DAY, dailyAt, fail, HOUR, MINUTE } from './schedule-scene.ts';

/** The distinct states that the job goes through until this hour, read every five minutes. */
async function statesUntil({ world, operator, job, at }, hour: number) {
  const seen = new Set<string>();
  for (; operator.clock.wallMs() < at(hour); await world.advance(5 * MINUTE)) {
    const { status, overdue } = await job();
    seen.add(overdue ? `${status}, overdue` : status);
  }
  return [...seen];
}

describe("a job's status", () => {
  it.each(['skip', 'repeat'])(
    'is waiting or running with %s, and names the following tick in a run',
    async (onCrash) => {
      const all = await operated();
      await all.start(onCrash, { work: lasting(40 * MINUTE) });
      expect(await statesUntil(all, 3.2)).toEqual(['waiting', 'running']);
      expect(await all.job()).toMatchObject({ status: 'running', nextTickMs: all.at(4), owedTicks: 0 });
    },
  );

  it.each([
    ['skip', 'failed'],
    ['repeat', 'retrying'],
  ])('of a job that keeps failing with %s stays %s', async (onCrash, status) => {
    const all = await operated();
    await all.start(onCrash, { when: dailyAt(1), work: fail });
    await all.until(1.01);
    expect(await statesUntil(all, 4)).toEqual([status]);
  });

  it.each([
    ['its first tick', 0.5, 'skip', undefined, 1],
    ['a later tick', 1.5, 'skip', undefined, 25],
    ['another attempt', 1.001, 'repeat', fail, 1],
  ])('is late if nobody starts %s for 15 minutes', async (_, downAt, onCrash, work, dueAt) => {
    const { runUntil, job, until } = await operated();
    await runUntil(downAt, onCrash, { when: dailyAt(1), work });
    await until(dueAt + 14 / 60);
    expect(await job()).toMatchObject({ overdue: false, owedTicks: 1 });
    await until(dueAt + 16 / 60);
    expect(await job()).toMatchObject({ status: 'late', overdue: true });
  });

  it('is only late after an explicit overdueAfterMs, counted from the first tick', async () => {
    const { runUntil, status, until } = await operated();
    await runUntil(0.5, 'skip', { when: dailyAt(10), overdueAfterMs: 2 * HOUR });
    await until(11.9);
    expect(await status()).toBe('waiting');
    await until(12.1);
    expect(await status()).toBe('late');
  });

  it('is late after overdueAfterMs if the only instance of a retrying job is gone', async () => {
    const { runUntil, status, until } = await operated();
    await runUntil(0.1, 'repeat', { when: 10_000, work: fail, overdueAfterMs: 20_000 });
    await until(0.12);
    expect(await status()).toBe('late');
  });

  it('stays failed during each run of a job that always fails, unless the run hangs', async () => {
    const { world, start, status, until } = await operated();
    let work = (lease, clock) => lasting(12_000)(lease, clock).then(fail);
    await start('skip', { when: 20_000, work: (lease, clock) => work(lease, clock) });
    await until(0.1);
    const seen = new Set();
    for (let i = 0; i < 10; i += 1) seen.add(await world.advance(3000).then(status));
    expect([...seen]).toEqual(['failed']);
    work = hang;
    await until(0.2);
    expect(await status()).toBe('late');
  });

  it('is late if a run hangs for two periods', async () => {
    const all = await operated();
    await all.start('skip', { work: () => all.runs.length > 1 && hang() });
    await all.until(2.01);
    expect(await statesUntil(all, 3.2)).toEqual(['running', 'late, overdue']);
  });

  it('is catchingUp, and not overdue, while a backlog shrinks', async () => {
    const all = await operated();
    const settings = { catchUpMs: DAY, work: lasting(20 * MINUTE) };
    await all.runUntil(1.5, 'repeat', settings);
    await all.until(8.1);
    await all.start('repeat', settings);
    expect(await statesUntil(all, 11.9)).toEqual(['catchingUp', 'running', 'waiting']);
  });

  it('is late if a run of the backlog hangs', async () => {
    const all = await operated();
    await all.runUntil(1.5, 'repeat', { catchUpMs: DAY });
    await all.until(8.1);
    await all.start('repeat', { catchUpMs: DAY, work: hang });
    expect(await statesUntil(all, 10.3)).toEqual(['catchingUp', 'late, overdue']);
  });

  it('is late if its runs take longer than its period, so that its backlog grows', async () => {
    const { start, job, until } = await operated();
    await start('repeat', { catchUpMs: DAY, work: lasting(70 * MINUTE) });
    await until(4);
    expect(await job()).toMatchObject({ status: 'late', overdue: true });
  });

  it('is stopped beyond catchUpMs, although its last run has succeeded', async () => {
    const { start, runUntil, job, until } = await operated();
    await runUntil(1.5, 'repeat', { catchUpMs: HOUR });
    await until(6.5);
    await start('repeat', { catchUpMs: HOUR });
    expect(await job()).toMatchObject({ status: 'stopped', overdue: true, owedTicks: 5 });
  });

  it('is never healthy while the job is overdue, as after a resume without an instance', async () => {
    const all = await operated();
    await all.runUntil(0.1, 'repeat', { when: 2 * MINUTE, catchUpMs: DAY });
    await all.pause();
    await all.until(1);
    await all.resume();
    expect(await statesUntil(all, 1.5)).toEqual(['catchingUp', 'late, overdue']);
  });

  it.each([
    ['after a day without a limit', undefined, true],
    ['never with a limit', 9 * DAY, false],
  ])('is paused, and overdue %s', async (_, forMs, overdue) => {
    const { start, pause, job, until } = await operated();
    await start('skip', { when: DAY });
    await pause({ forMs });
    await until(23);
    expect(await job()).toMatchObject({ status: 'paused', overdue: false });
    await until(25);
    expect(await job()).toMatchObject({ status: 'paused', overdue });
  });

  it('raises no alarm if its schedule becomes less frequent', async () => {
    const all = await operated();
    await all.runUntil(2.5, 'skip');
    await all.start('skip', { when: dailyAt(9) });
    expect(await statesUntil(all, 10)).toEqual(['waiting']);
  });

  it('raises no alarm between a resume in the evening and the first tick of the morning', async () => {
    const all = await operated();
    await all.start('skip', { when: '0 9-17 * * *' });
    await all.until(10.5);
    await all.pause({ forMs: 8 * HOUR });
    expect(await statesUntil(all, 34)).toEqual(['paused', 'waiting']);
  });

  it.each([
    ['failed', 'skip'],
    ['retrying', 'repeat'],
  ])('is %s with %s if a part of its batch has failed', async (status, onCrash) => {
    const { start, job, until } = await operated();
    await start(onCrash, { work: () => [200, 503].map((status) => new Response(null, { status })) });
    await until(1.5);
    const lastRun = { outcome: 'failed', error: expect.stringContaining('503') };
    expect(await job()).toMatchObject({ status, lastRun });
  });

  it('is the same in a listing', async () => {
    const { world, operator, start, job, until } = await operated();
    await start('skip', { work: fail });
    await until(1.5);
    expect(await world.settle(Array.fromAsync(operator.pawl.jobs()))).toEqual([await job()]);
  });
});

describe('the ticks that a job owes', () => {
  it.each([
    ['a period', HOUR, 5, 3],
    ['a cron expression', '0 * * * *', 5, 3],
    [
      'a function, which the record cannot follow',
      (after) => new Date(after - (after % HOUR) + HOUR),
      undefined,
      undefined,
    ],
  ])('are counted during a pause and after a skip, for %s', async (_, when, before, after) => {
    const { start, pause, resume, skip, job, until } = await operated();
    await start('repeat', { when, catchUpMs: DAY });
    await until(1.5);
    await pause();
    await until(6.5);
    expect((await job()).owedTicks).toBe(before);
    await skip(3);
    expect((await resume()).owedTicks).toBe(after);
  });

  it('are none during a pause without catchUpMs', async () => {
    const { runUntil, pause, job, until } = await operated();
    await runUntil(1.5, 'skip');
    await pause();
    await until(6.5);
    expect((await job()).owedTicks).toBe(0);
  });

  it('are only counted up to 1,000', async () => {
    const { runUntil, job, until } = await operated();
    await runUntil(0.1, 'repeat', { when: '* * * * *', catchUpMs: DAY });
    await until(20);
    expect((await job()).owedTicks).toBe(1000);
  });
});

describe('a run that returns while its lease is at risk', () => {
  it.each([
    ['skip', 'never looks at its lease', () => {}, 'succeeded'],
    ['skip', 'has only read lease.held', (lease) => lease.held, 'succeeded'],
    [
      'skip',
      'has written through a fence',
      (lease) => lease.transaction(new DatabaseSync(':memory:'), () => {}),
      'succeeded',
    ],
    ['skip', 'has read its signal', (lease) => lease.signal, 'failed'],
    ['skip', 'has read its state', (lease) => lease.state, 'failed'],
    [
      'skip',
      'has read the signal of a nested lock',
      (_, pawl) => pawl.withLock('x', ({ signal }) => signal),
      'failed',
    ],
    [
      'skip',
      'has read the signal of a lease from acquire',
      async (_, pawl) => {
        await using lease = await pawl.acquire('x');
        return lease.signal;
      },
      'failed',
    ],
    ['repeat', 'never looks at its lease', () => {}, 'failed'],
  ])('is recorded with %s, if it %s', async (onCrash, _, look, outcome) => {
    const { world, start, job, until } = await operated();
    const work = async (lease, clock) => {
      await look(lease, pawl);
      await sleep(clock, 7000);
      faults.unreachable = false;
    };
    const { pawl, faults } = await start(onCrash, { work, ttlMs: 12_000 });
    await until(1 + 1 / 3600);
    faults.unreachable = true;
    await world.advance(6500);
    expect((await job()).lastRun.outcome).toBe(outcome);
  });
});

import { describe, expect, it } from 'vitest';
import { hang, lasting, operated } from './operator-scene.ts';
import { DAY, fail, HOUR, MINUTE } from './schedule-scene.ts';

const hourly = (after: Date) => new Date((Math.floor(after.getTime() / HOUR) + 1) * HOUR);

describe("a job's history", () => {
  it('has one line for all attempts at a tick, with the owner and duration of the latest', async () => {
    const { runs, start, history, at, until } = await operated();
    const work = (lease, clock) => (runs.length < 3 ? fail() : lasting(2000)(lease, clock));
    await start('repeat', { work, owner: { team: 'billing' } });
    await until(1.5);
    const [line, ...others] = await history();
    expect([line, others]).toMatchObject([
      { tickMs: at(1), attempts: 3, outcome: 'succeeded', durationMs: 2000 },
      [],
    ]);
    expect(line.owner.team).toBe('billing');
    expect(Object.keys(line.owner).join()).not.toContain('pawl.');
  });

  it('keeps the latest 20 ticks, newest first', async () => {
    const { start, lines, until } = await operated();
    await start('skip');
    await until(45.5);
    expect(await lines()).toEqual(Array.from({ length: 20 }, (_, i) => `${45 - i} succeeded`));
  });

  it('shows a run as running, and as lost once its instance has died', async () => {
    const { start, lines, until } = await operated();
    const { faults } = await start('skip', { work: hang });
    await until(1.1);
    expect(await lines()).toEqual(['1 running']);
    faults.unreachable = true;
    await start('skip');
    await until(2.1);
    expect(await lines()).toEqual(['2 succeeded', '1 lost']);
  });

  it('has the ticks of oncePer, with their errors', async () => {
    const { world, operator, history, at, until } = await operated();
    await until(2);
    await world.failure(operator.pawl.oncePer('job', at(1), fail));
    await world.settle(operator.pawl.oncePer('job', at(2), () => {}));
    expect(await history()).toMatchObject([
      { tickMs: at(2), outcome: 'succeeded' },
      { tickMs: at(1), outcome: 'failed', error: expect.stringContaining('provider is down') },
    ]);
  });

  it('is apart from that of a job whose name continues with a slash', async () => {
    const { world, operator, lines, at, until } = await operated();
    await until(3);
    for (const name of ['job', 'job/0'])
      for (const hour of name === 'job' ? [2, 3] : [1, 2, 3])
        await world.settle(operator.pawl.oncePer(name, at(hour), () => {}));
    expect(await lines()).toEqual(['3 succeeded', '2 succeeded']);
  });

  it('is deleted with a job that is forgotten', async () => {
    const { world, runUntil, reset, lines } = await operated();
    await runUntil(25.5, 'skip');
    await reset();
    expect([await lines(), world.store.list('ran/', 99)]).toEqual([[], []]);
  });
});

describe.each([
  ['a period', HOUR],
  ['a cron expression', '0 * * * *'],
])("the gaps in a job's history, with %s", (_, when) => {
  it('has one line for the ticks that were missed while no instance was up', async () => {
    const { start, runUntil, lines, until } = await operated();
    await runUntil(1.5, 'skip', { when });
    await until(5.5);
    await start('skip', { when });
    expect(await lines()).toEqual(['5 succeeded', '2-4 missed', '1 succeeded']);
  });

  it("doesn't count an unfinished tick as missed, and keeps the gap through retries", async () => {
    const { runs, start, runUntil, lines, until } = await operated();
    await runUntil(1.1, 'repeat', { when, work: fail });
    await until(3.5);
    await start('repeat', { when, work: () => runs.at(-2) !== 3 && fail() });
    await until(3.6);
    expect(await lines()).toEqual(['3 succeeded', '2 missed', '1 failed']);
  });

  it('has one line with the reason for the ticks of a pause, however many instances note them', async () => {
    const { start, pause, resume, history, lines, until } = await operated();
    await start('skip', { when });
    await start('skip', { when });
    await until(1.5);
    await pause({ reason: 'wrong prices' });
    await until(4.5);
    expect(await lines()).toEqual(['2-4 paused', '1 succeeded']);
    await resume();
    await until(5.5);
    expect(await lines()).toEqual(['5 succeeded', '2-4 paused', '1 succeeded']);
    expect((await history())[1]).toMatchObject({ reason: 'wrong prices', attempts: 0 });
  });

  it('tells a pause from the downtime before and after it', async () => {
    const { start, runUntil, pause, lines, until } = await operated();
    await runUntil(1.5, 'skip', { when });
    await until(3.5);
    await pause({ forMs: 2 * HOUR });
    await until(8.5);
    await start('skip', { when });
    expect(await lines()).toEqual(['8 succeeded', '6-7 missed', '4-5 paused', '2-3 missed', '1 succeeded']);
  });

  it('has one line for the ticks that several skips have given up', async () => {
    const { start, pause, resume, skip, lines, until } = await operated();
    await start('repeat', { when, catchUpMs: DAY });
    await until(1.5);
    await pause();
    await until(6.5);
    for (const hour of [3, 4.5]) await skip(hour);
    await resume();
    await until(6.6);
    expect(await lines()).toEqual(['6 succeeded', '5 succeeded', '2-4 skipped', '1 succeeded']);
  });

  it('has the ticks that were still due when the schedule changed', async () => {
    const { start, runUntil, lines, until } = await operated();
    await runUntil(1.5, 'skip', { when });
    await until(3.2);
    await start('skip', { when: 30 * MINUTE });
    await until(3.6);
    expect(await lines()).toEqual(['3.5 succeeded', '2-3 missed', '1 succeeded']);
  });

  it('has the ticks that a new job has missed before its first run', async () => {
    const { start, runUntil, lines, until } = await operated();
    await runUntil(0.5, 'skip', { when });
    await until(3.5);
    await start('skip', { when });
    expect(await lines()).toEqual(['3 succeeded', '1-2 missed']);
  });
});

describe("the gaps in a job's history", () => {
  it('end at a tick even if the schedule is a function', async () => {
    const { start, runUntil, pause, resume, lines, until } = await operated();
    await runUntil(1.5, 'skip', { when: hourly });
    await until(4.5);
    await start('skip', { when: hourly });
    await pause();
    await until(6.5);
    await resume();
    await until(7.5);
    expect(await lines()).toEqual(['7 succeeded', '5-6 paused', '4 succeeded', '2-3 missed', '1 succeeded']);
  });

  it('have the ticks of oncePer that a pause has refused, except one that ran afterwards', async () => {
    const { world, operator, pause, resume, lines, at, until } = await operated();
    const call = (hour: number) => world.settle(operator.pawl.oncePer('job', at(hour), () => {}));
    await until(4);
    await call(1);
    await pause();
    for (const hour of [2, 2, 3]) await call(hour);
    expect(await lines()).toEqual(['2-3 paused', '1 succeeded']);
    await resume();
    await call(2);
    expect(await lines()).toEqual(['2 succeeded', '1 succeeded']);
  });

  it("don't count towards the 20 ticks, and leave with the tick that follows them", async () => {
    const { start, runUntil, lines, until } = await operated();
    await runUntil(1.5, 'skip');
    await until(3.5);
    await start('skip');
    await until(22.5);
    expect((await lines()).slice(19)).toEqual(['3 succeeded', '2 missed']);
    await until(23.5);
    expect((await lines()).slice(19)).toEqual(['4 succeeded']);
  });
});

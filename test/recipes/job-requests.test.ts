import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { callsOf, lasting, operated, refusal } from './operator-scene.ts';
import { DAY, dailyAt, fail, HOUR, MINUTE } from './schedule-scene.ts';

const pollMs = 10_000;

describe('runJob between two ticks', () => {
  it('J6: reaches a silent schedule from its own client, and is refused from another', async () => {
    const { runs, start, run, until } = await operated();
    const instance = await start('skip');
    await until(1.2);
    const calls = callsOf(instance);
    await until(1.9);
    expect(callsOf(instance)).toBe(calls);
    await expect(run()).rejects.toMatchObject(refusal(/pollMs/));
    await run({}, instance);
    expect(runs).toEqual([1, 1]);
  });

  it.each(['skip', 'repeat'])(
    'J10: runs the latest tick once on three instances with %s, and moves no tick',
    async (onCrash) => {
      const { runs, start, run, job, lines, at, until } = await operated();
      for (let i = 0; i < 3; i += 1) await start(onCrash, { pollMs, work: lasting(MINUTE) });
      await until(2.5);
      const { lastRun } = await job();
      expect(await run({ by: 'ada' })).toMatchObject({
        tickMs: at(2),
        outcome: 'running',
        extra: true,
        request: { by: expect.stringContaining('ada') },
      });
      expect(await job()).toMatchObject({
        status: 'running',
        running: null,
        lastRun,
        extraRun: { tickMs: at(2) },
      });
      await until(3.5);
      expect(runs).toEqual([1, 2, 2, 3]);
      expect(await lines()).toEqual(['3 succeeded', '2 succeeded extra', '2 succeeded', '1 succeeded']);
    },
  );

  it("runs the job's first tick, even after it has left the history", async () => {
    const { runs, start, run, at, until } = await operated();
    await start('skip', { pollMs });
    await until(25.5);
    await run({ tick: Temporal.Instant.fromEpochMilliseconds(at(1)) });
    expect(runs.at(-1)).toBe(1);
  });

  it('runs the latest tick that a pause has skipped', async () => {
    const { runs, start, pause, run, until } = await operated();
    await start('skip', { pollMs });
    await until(1.5);
    await pause({ forMs: 2 * HOUR });
    await until(3.6);
    await run();
    expect(runs).toEqual([1, 3]);
  });

  it('runs the ticks of an earlier schedule under their own times, and none that the job has never had', async () => {
    const { runs, start, runUntil, run, at, until } = await operated();
    await runUntil(36, 'skip', { when: '0 3 * * *' });
    await start('skip', { when: '0 4 * * *', pollMs });
    await expect(run({ tick: at(28) })).rejects.toMatchObject(
      refusal(/before the first tick of its current/),
    );
    for (const tick of [undefined, at(3)]) {
      await until(runs.length + 36);
      await run({ tick });
    }
    expect(runs).toEqual([3, 27, 27, 3]);
  });

  it('makes up for a failed last tick if it succeeds', async () => {
    const { runs, start, run, job, logged, until } = await operated();
    await start('skip', { pollMs, work: () => runs.length === 1 && fail() });
    await until(1.5);
    await run();
    await until(1.6);
    expect(await job()).toMatchObject({ status: 'waiting', lastRun: { outcome: 'failed', repaired: true } });
    await until(2.5);
    expect(logged('jobMissed')).toBe('');
  });

  it("J10: makes one attempt even with 'repeat', whose failure shows until the next run", async () => {
    const { runs, start, run, job, logged, until } = await operated();
    await start('repeat', { pollMs, work: () => runs.length === 2 && fail() });
    await until(1.5);
    await run();
    await until(1.9);
    const failedExtraRun = { outcome: 'failed', error: expect.stringContaining('provider is down') };
    expect([runs, await job()]).toMatchObject([[1, 1], { status: 'waiting', failedExtraRun }]);
    expect(logged('jobFailed')).toContain('requested run');
    await until(2.1);
    expect((await job()).failedExtraRun).toBeUndefined();
  });

  it("isn't used up by a tick that falls due before an instance has looked", async () => {
    const { runs, start, run, until } = await operated();
    await start('skip', { pollMs: 5 * MINUTE });
    await until(1.95);
    expect((await run()).extra).toBe(true);
    expect(runs).toEqual([1, 2, 1]);
  });

  it('J3: starts nothing next to an extra run that has outlasted maxHoldMs', async () => {
    const { runs, start, run, until } = await operated();
    const work = (lease, clock) => runs.length === 2 && lasting(HOUR)(lease, clock);
    for (let i = 0; i < 2; i += 1) await start('repeat', { pollMs, work, catchUpMs: DAY, maxHoldMs: MINUTE });
    await until(1.5);
    await run();
    await until(2.4);
    expect(runs).toEqual([1, 1]);
    await until(2.7);
    expect(runs).toEqual([1, 1, 2]);
  });

  it('J3: delays the next tick until the extra run has ended', async () => {
    const { runs, start, run, until } = await operated();
    const work = (lease, clock) => runs.length === 2 && lasting(20 * MINUTE)(lease, clock);
    await start('skip', { pollMs, work });
    await start('skip', { pollMs, work });
    await until(1.9);
    await run();
    await until(2.2);
    expect(runs).toEqual([1, 1]);
    await until(2.3);
    expect(runs).toEqual([1, 1, 2]);
  });

  it("fails without calling the job for a time that isn't a tick of its function", async () => {
    const { runs, start, run, history, at, until } = await operated();
    await start('skip', { when: dailyAt(1), pollMs });
    await until(5);
    // The failed run must not make the time pass for a tick.
    for (const hour of [6, 7]) {
      await run({ tick: at(2) });
      await until(hour);
    }
    const error = expect.stringMatching(/not one of its ticks. The closest is \S+T01:00/);
    expect([runs, await history()]).toMatchObject([[1], [{ outcome: 'failed', error }, { error }, {}]]);
  });

  it('J10: is ignored by the instance that has served it, if a restore brings it back', async () => {
    const { world, runs, operator, start, until } = await operated();
    await start('skip', { pollMs });
    await until(1.5 + 1 / 3600);
    const asked = operator.pawl.runJob('job');
    await world.advance(100);
    const snapshot = world.store.snapshot();
    await world.settle(asked);
    await world.advance(1000);
    world.store.loseWritesSince(snapshot);
    await until(1.9);
    expect(runs).toEqual([1, 1]);
  });

  it("J8: doesn't let pollMs end the skip of a tick that another schedule has just run", async () => {
    const { runs, start, until } = await operated();
    await start('skip', { when: dailyAt(3) });
    await start('skip', { when: dailyAt(4), pollMs: 5 * MINUTE });
    await until(12);
    expect(runs).toEqual([3]);
  });
});

describe('runJob for a job that owes a tick', () => {
  it('adds one attempt without its delay, and needs no pollMs', async () => {
    const { world, runs, start, run, until } = await operated();
    await start('repeat', { when: dailyAt(1), work: fail });
    await until(3);
    const attempts = runs.length;
    expect((await run()).extra).toBeUndefined();
    await world.advance(MINUTE);
    expect(runs).toHaveLength(attempts + 1);
  });

  it("J10: shares the due tick with the schedule, even if the record doesn't know it", async () => {
    const { world, runs, operator, start, runUntil, reset, until } = await operated();
    const settings = { when: dailyAt(1), pollMs };
    await runUntil(2, 'skip', settings);
    await reset(25);
    await until(50);
    const asked = operator.pawl.runJob('job');
    await start('skip', settings);
    await world.settle(asked);
    await until(51);
    expect(runs).toEqual([1, 49]);
  });

  it('finds its run although a backlog of 30 ticks follows immediately', async () => {
    const { start, run, at, until } = await operated();
    let isDown = true;
    await start('repeat', { when: MINUTE, catchUpMs: DAY, work: () => isDown && fail() });
    await until(0.5);
    isDown = false;
    expect(await run()).toMatchObject({ tickMs: at(0) + MINUTE, outcome: 'succeeded' });
  });
});

describe('runJob is refused, and records no run,', () => {
  it.each([
    ['for a future tick', 3, /would run that tick twice/],
    ["for a tick from before the job's first", 0, /before the first tick/],
    ['for a tick with the wrong year', 2 - 365 * 24, /before the first tick/],
    ["for a time that isn't a tick", 1.25, /not one of its ticks. The closest is \S+T01:00/],
  ])('%s', async (_, hour, message) => {
    for (const when of [HOUR, '0 * * * *']) {
      const { start, run, lines, at, until } = await operated();
      await start('skip', { when, pollMs });
      await until(2.5);
      await expect(run({ tick: at(hour) })).rejects.toMatchObject(refusal(message));
      expect(await lines()).toEqual(['2 succeeded', '1 succeeded']);
    }
  });

  it('for a job that has had no tick yet, also after a reset', async () => {
    const { start, run, reset } = await operated();
    await start('skip', { when: dailyAt(9), pollMs });
    await expect(run()).rejects.toMatchObject(refusal(/no tick yet.* first is \S+T09:00/));
    await reset(0.001);
    await expect(run()).rejects.toMatchObject(refusal(/no tick yet/));
  });

  it('while the job is running, paused, or has another request', async () => {
    const { world, operator, start, run, pause, until } = await operated();
    const instance = await start('skip', { pollMs, work: lasting(10 * MINUTE) });
    await until(1.1);
    await expect(run()).rejects.toMatchObject(refusal(/is running/));
    await until(1.5);
    await instance.close();
    const first = operator.pawl.runJob('job', { by: 'ada' }).catch((error) => error);
    await world.advance(1000);
    await expect(run()).rejects.toMatchObject(refusal(/already has a request from .*ada/));
    expect((await pause()).request).toBeUndefined();
    await expect(run()).rejects.toMatchObject(refusal(/is paused/));
    expect(await world.settle(first, HOUR)).toMatchObject(refusal(/withdrawn/));
  });

  it('for a job that has stopped', async () => {
    const { start, runUntil, run, until } = await operated();
    await runUntil(1.5, 'repeat', { catchUpMs: HOUR });
    await until(9.5);
    await start('repeat', { catchUpMs: HOUR });
    await expect(run()).rejects.toMatchObject(refusal(/has stopped/));
  });

  it('for any tick but the one that is owed', async () => {
    const { start, run, at, until } = await operated();
    await start('repeat', { catchUpMs: DAY, work: fail });
    await until(2.5);
    await expect(run({ tick: at(2) })).rejects.toMatchObject(refusal(/still owes its tick \S+T01:00/));
  });

  it('for a job of oncePer', async () => {
    const { world, operator, run, at } = await operated();
    await world.settle(operator.pawl.oncePer('job', at(0), () => {}));
    await expect(run()).rejects.toMatchObject(refusal(/Only a job of every/));
  });

  it('if the tick is passed in place of the options', async () => {
    const { run, at } = await operated();
    for (const tick of [at(0), new Date(at(0))])
      await expect(run(tick)).rejects.toThrow('runJob(name, { tick })');
  });
});

describe('a request that no instance has taken', () => {
  async function withoutInstance() {
    const all = await operated();
    await all.runUntil(1.5, 'skip', { pollMs });
    return all;
  }

  it('J10: is withdrawn after a minute, and never runs', async () => {
    const { runs, run, runUntil } = await withoutInstance();
    await expect(run()).rejects.toMatchObject(refusal(/within 60 seconds, so it is withdrawn/));
    await runUntil(1.9, 'skip', { pollMs, aheadMs: -30_000 });
    expect(runs).toEqual([1]);
  });

  it('J10: expires if its caller can no longer withdraw it', async () => {
    const { world, runs, operator, runUntil } = await withoutInstance();
    const asked = operator.pawl.runJob('job');
    await world.advance(1000);
    operator.faults.unreachable = true;
    expect((await world.failure(asked, HOUR)).code).toBe('PAWL_OUTCOME_UNKNOWN');
    await runUntil(1.9, 'skip', { pollMs });
    expect(runs).toEqual([1]);
  });

  it("outlasts a short outage of its caller's connection", async () => {
    const { world, operator, start } = await withoutInstance();
    const asked = operator.pawl.runJob('job');
    await world.advance(1000);
    operator.faults.unreachable = true;
    await world.advance(30_000);
    await start('skip', { pollMs });
    operator.faults.unreachable = false;
    expect((await world.settle(asked)).outcome).toBe('succeeded');
  });

  it("J10: is withdrawn when its caller's signal aborts", async () => {
    const { runs, operator, run, runUntil } = await withoutInstance();
    const [controller, reason] = [new AbortController(), new Error('Ctrl-C')];
    void sleep(operator.clock, 5000).then(() => controller.abort(reason));
    await expect(run({ signal: controller.signal })).rejects.toBe(reason);
    await expect(run({ signal: controller.signal })).rejects.toBe(reason);
    await runUntil(1.9, 'skip', { pollMs });
    expect(runs).toEqual([1]);
  });

  it('is returned as a run if an instance takes it just before the abort', async () => {
    const { world, operator, start } = await withoutInstance();
    const controller = new AbortController();
    const asked = operator.pawl.runJob('job', { signal: controller.signal });
    await start('skip', { pollMs, work: () => controller.abort() });
    expect((await world.settle(asked)).extra).toBe(true);
  });
});

describe('a reset of every', () => {
  it.each([undefined, DAY])(
    'J1: is refused behind a past run, which a deployment would repeat, with catchUpMs %s',
    async (catchUpMs) => {
      const { runs, runUntil, reset } = await operated();
      await runUntil(2.5, 'repeat', { catchUpMs });
      await expect(reset(1)).rejects.toMatchObject({
        code: 'PAWL_INVALID_ARGUMENT',
        message: expect.stringContaining('run-job'),
      });
      await runUntil(2.9, 'repeat', { catchUpMs });
      expect(runs).toEqual([1, 2]);
    },
  );

  it('J1: is refused if a job that has not run yet would owe ticks from before it was scheduled', async () => {
    const { runs, start, reset, until } = await operated();
    await start('repeat', { when: '0 9 * * *', catchUpMs: 30 * DAY });
    await expect(reset(-5 * 24)).rejects.toThrow(/was only scheduled at/);
    // That is the tick that ran last, if the job has moved here from another store.
    await reset(-15);
    await until(10);
    expect(runs).toEqual([9]);
  });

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

  it.each([
    ['skip', undefined],
    ['repeat', undefined],
    ['repeat', DAY],
  ])(
    'J4: runs the tick that a wrong reset has skipped, once that is undone, with %s and catchUpMs %s',
    async (onCrash, catchUpMs) => {
      const { runs, start, reset, logged, until } = await operated();
      await start(onCrash, { catchUpMs });
      await until(1.5);
      await reset(24);
      await until(2.5);
      await reset(1);
      await until(2.51);
      expect([runs, logged('jobMissed').match(/skips its ticks/g).length]).toEqual([[1, 2], 1]);
    },
  );

  it.each([
    [1, [1, 2, 3, 4]],
    [3, [1, 4]],
  ])(
    'J1: must be corrected before a run by hand if it lies in the future, here to %i',
    async (tick, expected) => {
      const { runs, start, reset, run, until } = await operated();
      await start('skip', { pollMs, catchUpMs: DAY });
      await until(1.5);
      await reset(24);
      await until(3.5);
      await expect(run()).rejects.toMatchObject(refusal(/skips its ticks until.*reset-job/));
      await reset(tick);
      await until(4.5);
      expect(runs).toEqual(expected);
    },
  );

  it("J3: can't be undone once its time has passed, because a new instance would repeat a run by hand", async () => {
    const { runs, start, reset, run, until } = await operated();
    await start('skip', { pollMs });
    await until(1.5);
    await reset(2.2);
    await until(2.5);
    await reset(2);
    await run();
    await expect(reset(1)).rejects.toThrow(/already skipped.*run-job/);
    await start('skip', { pollMs });
    await until(3.5);
    expect(runs).toEqual([1, 2, 3]);
  });

  it('J7: undoes a wrong reset while a tick is failing', async () => {
    const { start, reset, lines, until } = await operated();
    let isDown = false;
    await start('repeat', { catchUpMs: DAY, work: () => isDown && fail() });
    await until(2.5);
    isDown = true;
    await until(3.5);
    await reset(24);
    await until(3.7);
    await expect(reset(1)).rejects.toThrow(/further than \S+T02:00/);
    await reset(2);
    isDown = false;
    await until(4.5);
    expect((await lines()).slice(0, 3)).toEqual(['4 succeeded', '3 succeeded', '2 succeeded']);
  });

  it.each([
    [undefined, [1, 4]],
    [DAY, [1, 2, 3, 4]],
  ])(
    'J7: lets a renamed job continue, with catchUpMs %s (docs/tasks/operate-jobs.md)',
    async (catchUpMs, expected) => {
      const { world, runs, operator, start, pause, resume, reset, at, until } = await operated();
      const old = await start('repeat', { catchUpMs });
      await until(1.5);
      await pause();
      await world.settle(operator.pawl.resetJob('new', { doneTick: at(1) }));
      await until(4.5);
      const job = (_lease, tick) => void runs.push((tick - at(0)) / HOUR);
      operator.pawl.every('new', HOUR, job, { onCrash: 'repeat', catchUpMs });
      await until(4.6);
      await old.close();
      await resume();
      await reset();
      expect(runs).toEqual(expected);
    },
  );

  it('still undoes the tick of a clock that was ahead (docs/reference/jobs.md)', async () => {
    const { runs, runUntil, reset } = await operated();
    await runUntil(1.5, 'skip', { aheadMs: DAY });
    await reset(1);
    await runUntil(2.5, 'skip');
    expect(runs).toEqual([25, 2]);
  });
});

import { describe, expect, it } from 'vitest';
import { PawlModule } from '../../src/nest/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

const STEPS = 5;
const DAY_MS = 86_400_000;
const SHUTDOWNS = [
  ['close()', ({ pawl }) => pawl.close()],
  ['close({ drainMs })', ({ pawl }) => pawl.close({ drainMs: 5000 })],
  ["Nest's hook", ({ pawl }) => new PawlModule(pawl).beforeApplicationShutdown()],
] as const;
const polls = (lease) => () => lease.finishRequested.aborted;

/**
 * Runs a job of five steps with `takeOver` on two instances, and interrupts the first during one of its steps.
 *
 * @param watch returns the check that the job makes before each step
 * @returns how many steps each run has done
 */
async function stepsOf(watch, duringStep: number, interrupt): Promise<number[]> {
  const [world, runs] = [new World(), []];
  const instances = [world.process(), world.process()];
  const calls = instances.map(({ pawl, clock }) => {
    async function job(lease) {
      const [run, shouldStop] = [runs.push(0) - 1, watch(lease)];
      for (; runs[run] < STEPS && !shouldStop(); runs[run] += 1) await sleep(clock, 100);
    }
    return pawl.oncePer('job', { exactly: 1 }, job, { takeOver: true });
  });
  await world.advance(100 * duringStep - 50);
  await world.settle(Promise.all([interrupt(instances[0]), ...calls]));
  return runs;
}

function listens({ finishRequested }) {
  let isAsked = finishRequested.aborted;
  finishRequested.addEventListener('abort', () => (isAsked = true));
  return () => isAsked;
}

function combines({ signal, finishRequested }) {
  const either = AbortSignal.any([signal, finishRequested]);
  return () => either.aborted;
}

describe.each(SHUTDOWNS)('a job with takeOver, in a shutdown by %s', (_, shutDown) => {
  it.each([
    ['polls the signal', polls],
    ['listens to the signal', listens],
    ['passes the signal to AbortSignal.any', combines],
  ])('J1: is taken over if it %s, and returns early for a shutdown', async (_, watch) => {
    expect(await stepsOf(watch, 2, shutDown)).toEqual([2, STEPS]);
  });

  it("J1: doesn't run again if it never uses the signal", async () => {
    expect(await stepsOf(() => () => false, 2, shutDown)).toEqual([STEPS]);
  });

  it('J1: runs again if it has used the signal, even if the shutdown began during its last step', async () => {
    expect(await stepsOf(polls, STEPS, shutDown)).toEqual([STEPS, STEPS]);
  });

  const nested = (pawl, steps) => pawl.withLock('outer', () => pawl.withLock('ledger', steps));
  async function acquired(pawl, steps) {
    const lease = await pawl.acquire('ledger');
    await steps(lease).finally(() => lease.release());
  }
  const prolonged = (pawl, steps) =>
    new Promise((resolve) => pawl.withLock('ledger', (lease) => lease.waitUntil(steps(lease).then(resolve))));

  it.each([
    ['repeats its tick if that callback stops for a shutdown', nested, polls, [2, STEPS]],
    ['repeats it if that lock comes from acquire', acquired, polls, [2, STEPS]],
    ['repeats it if a promise of waitUntil stops', prolonged, polls, [2, STEPS]],
    ["doesn't if that callback never looks at its signal", nested, () => () => false, [STEPS]],
  ])('J1: inside another lock, %s', async (_, underLock, watch, expected) => {
    const [world, runs] = [new World(), []];
    const instances = [world.process(), world.process()];
    const calls = instances.map(({ pawl, clock }) => {
      async function steps(lease) {
        const [run, shouldStop] = [runs.push(0) - 1, watch(lease)];
        for (; runs[run] < STEPS && !shouldStop(); runs[run] += 1) await sleep(clock, 100);
      }
      const job = () => underLock(pawl, steps);
      return pawl.oncePer('job', { exactly: 1 }, job, { takeOver: true });
    });
    await world.advance(150);
    await world.settle(Promise.all([shutDown(instances[0]), ...calls]));
    expect(runs).toEqual(expected);
  });
});

describe('a job that an operator asks to finish', () => {
  const stop = ({ pawl }) => pawl.requestFinish('job');

  it.each([polls, listens, combines])(
    'J1: is taken over if it may have stopped early (%#)',
    async (watch) => {
      expect(await stepsOf(watch, 2, stop)).toEqual([2, STEPS]);
    },
  );

  it("J1: doesn't run again if it never uses the signal", async () => {
    expect(await stepsOf(() => () => false, 2, stop)).toEqual([STEPS]);
  });

  it("J1: has succeeded if it only watches a lock inside, which the request doesn't reach", async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const inner = (lease) => sleep(clock, 500).then(() => lease.finishRequested.aborted);
    const call = pawl.oncePer('job', { exactly: 1 }, () => pawl.withLock('ledger', inner));
    await world.advance(200);
    await world.settle(stop({ pawl }));
    expect(await world.settle(call)).toMatchObject({ value: false });
    expect((await world.settle(pawl.inspect('job'))).job.lastRun.outcome).toBe('succeeded');
  });

  it('J7: finishes its tick after the pause (docs/tasks/operate-jobs.md)', async () => {
    const world = new World();
    const { pawl, clock } = world.process({ log() {} });
    const [tickMs, runs] = [clock.wallMs() + 1000, []];
    async function bill(lease) {
      const run = runs.push(0) - 1;
      for (; runs[run] < STEPS && !lease.finishRequested.aborted; runs[run] += 1) await sleep(clock, 100);
    }
    const daily = (after) => new Date(tickMs + (Math.floor((after - tickMs) / DAY_MS) + 1) * DAY_MS);
    pawl.every('job', daily, bill, { onCrash: 'repeat', catchUpMs: 7 * DAY_MS });
    await world.advance(1150);
    await world.settle(pawl.pauseJob('job'));
    await world.settle(stop({ pawl }));
    await world.advance(60_000);
    expect(runs).toEqual([2]);
    expect((await world.settle(pawl.inspect('job'))).job.lastRun.outcome).toBe('failed');
    await world.settle(pawl.resumeJob('job'));
    await world.advance(120_000);
    expect(runs).toEqual([2, STEPS]);
  });
});

it("C8: Nest's hook also waits for a job that starts during it, and asks it and its locks to finish", async () => {
  const world = new World();
  const { pawl, clock } = world.process();
  const asked = [];
  void pawl.oncePer('first', { exactly: 1 }, () => sleep(clock, 100));
  await world.advance(10);
  const hook = new PawlModule(pawl).beforeApplicationShutdown();
  const inner = (lease) => sleep(clock, 500).then(() => asked.push(lease.finishRequested.aborted));
  void pawl.oncePer('second', { exactly: 1 }, () => pawl.withLock('ledger', inner));
  await world.settle(hook);
  expect(asked).toEqual([true]);
  expect((await world.settle(pawl.inspect('second'))).job.lastRun).toMatchObject({
    outcome: 'failed',
    error: expect.stringContaining('asked to finish'),
  });
});

it("C8: Nest's hook waits for a job's waitUntil promise", async () => {
  const world = new World();
  const { pawl, clock } = world.process();
  let isSaved = false;
  const save = () => sleep(clock, 5000).then(() => (isSaved = true));
  await world.settle(pawl.oncePer('job', { exactly: 1 }, (lease) => lease.waitUntil(save())));
  await world.settle(new PawlModule(pawl).beforeApplicationShutdown());
  expect(isSaved).toBe(true);
});

import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

const STEPS = 5;
const drain = ({ pawl }) => pawl.close({ drainMs: 5000 });
const polls = (lease) => () => lease.finishRequested.aborted;

/**
 * Runs a job of five steps with `takeOver` on two instances, and interrupts the first during one of its steps.
 *
 * @param watch returns the check that the job makes before each step
 * @returns how many steps each run has done
 */
async function stepsOf(watch, duringStep: number, interrupt = drain): Promise<number[]> {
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

describe('a job with takeOver that watches finishRequested', () => {
  it.each([
    ['polls the signal', polls],
    ['listens to the signal', listens],
    ['passes the signal to AbortSignal.any', combines],
  ])('J1: is taken over if it %s, and returns early for a shutdown', async (_, watch) => {
    expect(await stepsOf(watch, 2)).toEqual([2, STEPS]);
  });

  it.each([
    ['ignores the shutdown', () => () => false, 2],
    ['has polled for the last time before the shutdown', polls, STEPS],
  ])("J1: doesn't run again if it %s", async (_, watch, duringStep) => {
    expect(await stepsOf(watch, duringStep)).toEqual([STEPS]);
  });

  it("J1: doesn't run again after an operator has stopped it", async () => {
    expect(await stepsOf(polls, 2, ({ pawl }) => pawl.requestFinish('job'))).toEqual([2]);
  });
});

it.each([
  ['repeats its tick if that callback stops for a shutdown', polls, [2, STEPS]],
  ["doesn't if that callback never looks at its signal", () => () => false, [STEPS]],
])('J1: a job that takes another lock %s', async (_, watch, expected) => {
  const [world, runs] = [new World(), []];
  const instances = [world.process(), world.process()];
  const calls = instances.map(({ pawl, clock }) => {
    async function steps(lease) {
      const [run, shouldStop] = [runs.push(0) - 1, watch(lease)];
      for (; runs[run] < STEPS && !shouldStop(); runs[run] += 1) await sleep(clock, 100);
    }
    const job = () => pawl.withLock('outer', () => pawl.withLock('ledger', steps));
    return pawl.oncePer('job', { exactly: 1 }, job, { takeOver: true });
  });
  await world.advance(150);
  await world.settle(Promise.all([instances[0].pawl.close(), ...calls]));
  expect(runs).toEqual(expected);
});

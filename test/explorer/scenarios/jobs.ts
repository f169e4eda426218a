/** Two instances call `oncePer` for the same tick. */
import { EVERYWHERE } from '../setups.ts';
import { Job, PREVIOUS_TICK_MS } from './job.ts';
import type { Scenario, Scenarios } from './scenario.ts';

/** A and B call at nearly the same time. */
function together(options): Scenario['create'] {
  return (world) => {
    const job = new Job(world, options);
    world.user('A', {}, job.call);
    world.user('B', { startMs: 100 }, job.call);
  };
}

/** A calls while H is still running the previous tick. B calls long after all faults, and so finds out what became of the tick. */
function behindPreviousRun({ previousRunMs, otherWorkMs = 0, ...options }): Scenario['create'] {
  return (world) => {
    const job = new Job(world, options);
    world.user('A', { startMs: 100 }, (a) =>
      Promise.all([job.call(a), otherWorkMs > 0 && a.withLock('y', { workMs: otherWorkMs })]),
    );
    world.user('B', { startMs: 40_000, isReliable: true }, job.call);
    world.user('H', { isReliable: true }, (h) =>
      h.pawl.oncePer('x', PREVIOUS_TICK_MS, (lease) => h.work(lease, previousRunMs)),
    );
  };
}

export const JOBS: Scenarios = {
  job: { setups: EVERYWHERE, reaches: 'B is told "done"', create: together({}) },

  'waiting job': { setups: EVERYWHERE, reaches: 'B is told "done"', create: together({ waitMs: 3000 }) },

  'job takeover': { setups: EVERYWHERE, reaches: 'B has queued for x', create: together({ takeOver: true }) },

  'failed job': {
    setups: EVERYWHERE,
    reaches: 'B is told "ran"',
    create: together({ takeOver: true, failsFirst: true }),
  },

  'job behind a run': {
    setups: EVERYWHERE,
    reaches: 'A has queued for x',
    create: behindPreviousRun({ waitMs: 3000, previousRunMs: 500 }),
  },

  'job that gives up': {
    setups: EVERYWHERE,
    reaches: 'A is told "busy"',
    create: behindPreviousRun({ waitMs: 1000, previousRunMs: 2500 }),
  },

  /** A also holds another lock. So it doesn't close its session after the call, but finds what is left of it at a renewal. */
  'job that gives up in a busy client': {
    setups: ['two servers'],
    reaches: 'A is told "busy"',
    create: behindPreviousRun({ waitMs: 1000, previousRunMs: 2500, otherWorkMs: 9000 }),
  },
};

import * as fc from 'fast-check';
import { Watcher } from './invariants.ts';
import { Player, type Step, step } from './steps.ts';
import { World, type WorldOptions } from './world.ts';

/** @returns the number of decided commands */
export function play(steps: readonly Step[], options: WorldOptions): number {
  const world = new World(options);
  const watcher = new Watcher(world);
  const player = new Player(world, watcher);
  for (const one of steps) player.play(one);
  player.settle();
  return world.decided;
}

/** The random values of a run: its steps, and how many waiters of a queue a command reads. */
export const run = fc.record({
  steps: fc.array(step, { maxLength: 120, size: 'max' }),
  headWindow: fc.constantFrom(1, 2, 16),
});

/** Plays random runs. @returns the number of decided commands */
export async function playRandomly(runs: number): Promise<number> {
  let steps = 0;
  const each = fc.property(run, (drawn) => {
    steps += play(drawn.steps, { headWindow: drawn.headWindow });
  });
  await fc.assert(each, { numRuns: runs });
  return steps;
}

/**
 * Walks the tree of a scenario's schedules, whose root is the run without faults. Pawl's state can't be copied, so each
 * schedule runs from the start, on new objects.
 */
import type { Chance } from '../simulation/chance.ts';
import { type Result, run } from './run.ts';
import type { Target } from './scenarios/index.ts';
import { formatFault, type Schedule } from './schedule.ts';

/** Sampling gives up after this many walks in a row that had no room for all faults. */
const MAX_SHORT_WALKS = 100;

export interface Visit {
  readonly schedule: Schedule;
  readonly result: Result;
  /** How much of a complete search is done, from 0 to 1. It assumes that all branches have the same size. */
  readonly progress?: number;
}

async function visit(target: Target, schedule: Schedule, maxFaults: number): Promise<Visit> {
  const result = await run(target, schedule, { maxFaults });
  // An earlier run has offered this schedule, so if this one takes another course, the search could miss anything.
  const [missed] = [...result.missedFaults, ...result.missedEndings];
  if (missed !== undefined && result.violation === undefined)
    throw new Error(`"${target.name}" is not deterministic, because it never got to "${missed}".`);
  return { schedule, result };
}

/** Runs every schedule with up to `maxFaults` faults. With a `share`, only every `count`th branch of the root is searched. */
export async function* enumerate(target: Target, maxFaults: number, share = { index: 0, count: 1 }) {
  const root = await visit(target, [], maxFaults);
  yield root;
  const branches = root.result.successors.filter((_, i) => i % share.count === share.index);
  for (const [i, branch] of branches.entries()) {
    const stack = [branch];
    for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
      const { schedule, result } = await visit(target, next, maxFaults);
      yield { schedule, result, progress: i / branches.length };
      stack.push(...result.successors.toReversed());
    }
  }
}

/**
 * Walks from the root to a random leaf, again and again. It only ends if the scenario has too few messages that can take a fault,
 * so that the walks keep ending before they have `maxFaults` faults.
 */
export async function* sample(target: Target, maxFaults: number, chance: Chance): AsyncGenerator<Visit> {
  const root = await visit(target, [], maxFaults);
  yield root;
  for (let shortWalks = 0; root.result.successors.length > 0 && shortWalks < MAX_SHORT_WALKS;) {
    let last = root;
    while (last.result.successors.length > 0) {
      const { schedule, result } = last;
      // Further faults far outnumber the endings, so an even choice would hardly ever end a fault early.
      const endings = result.successors.filter(({ length }) => length === schedule.length);
      const faults = result.successors.filter(({ length }) => length > schedule.length);
      const group = chance.pick([endings, faults].filter(({ length }) => length > 0));
      last = await visit(target, chance.pick(group), maxFaults);
      yield last;
    }
    shortWalks = last.schedule.length < maxFaults ? shortWalks + 1 : 0;
  }
}

export function textOf(schedule: Schedule): string {
  return schedule.map(formatFault).join('\n');
}

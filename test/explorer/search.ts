/**
 * Walks the tree of a scenario's schedules, whose root is the run without faults. Pawl's state can't be copied, so each
 * schedule runs from the start, on new objects.
 */
import type { Chance } from '../simulation/chance.ts';
import { type Result, run } from './run.ts';
import type { Target } from './scenarios/index.ts';
import { formatFault, type Schedule } from './schedule.ts';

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

/** Walks from the root to a random leaf, again and again. It never ends by itself. */
export async function* sample(target: Target, maxFaults: number, chance: Chance): AsyncGenerator<Visit> {
  const root = await visit(target, [], maxFaults);
  for (;;) {
    yield root;
    for (let last = root; last.result.successors.length > 0; yield last) {
      const { schedule, result } = last;
      // Further faults far outnumber the endings, so an even choice would hardly ever end a fault early.
      const endings = result.successors.filter(({ length }) => length === schedule.length);
      const faults = result.successors.filter(({ length }) => length > schedule.length);
      const group = chance.pick([endings, faults].filter(({ length }) => length > 0));
      last = await visit(target, chance.pick(group), maxFaults);
    }
  }
}

export function textOf(schedule: Schedule): string {
  return schedule.map(formatFault).join('\n');
}

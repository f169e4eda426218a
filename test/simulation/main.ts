/**
 * Runs the simulation: `npm run sim -- [--seed N] [--steps M] [--seconds S] [--runs R] [--from N] [--only locks|recipes|schedules|operations|losses]`.
 *
 * With `--seed` it runs only this seed. Otherwise it runs one seed after the other, for `--seconds` or for `--runs` seeds, beginning with `--from`. By
 * default the first seed depends on the time. At the end it prints the number of runs and of injected faults. It exits with 1 if
 * a promise was broken. `--mutant DEFECT` plants one of the defects of `mutations.ts` first.
 */
import { parseArgs } from 'node:util';
import { FAULT_KINDS } from './fault-kinds.ts';
import { MUTATIONS } from './mutations.ts';
import { plant } from './plant.ts';
import type { RunResult } from './simulation.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    steps: { type: 'string', default: '300' },
    seconds: { type: 'string', default: '60' },
    runs: { type: 'string' },
    from: { type: 'string' },
    only: { type: 'string' },
    mutant: { type: 'string', multiple: true, default: [] },
  },
});
plant(values.mutant, MUTATIONS);
const { minimise } = await import('./minimise.ts');
const { simulateLosses } = await import('./losses.ts');
const { simulateRecipes } = await import('./recipes/simulation.ts');
const { simulateOperations, simulateSchedules } = await import('./schedules.ts');
const { simulate } = await import('./simulation.ts');

const steps = number('steps', values.steps);
const seconds = number('seconds', values.seconds);
const totals = new Map<string, number>();
const faults = new Map<string, number>();
let runs = 0;
let operations = 0;
let allSteps = 0;
let simulatedMs = 0;

const from = values.from === undefined ? Date.now() % 2 ** 31 : number('from', values.from);
if (values.seed === undefined) await playOn(from);
else await play(number('seed', values.seed));
report();
process.exit(0);

async function playOn(firstSeed: number): Promise<void> {
  const until = performance.now() + seconds * 1000;
  const goesOn = () =>
    values.runs === undefined ? performance.now() < until : runs < number('runs', values.runs);
  for (let seed = firstSeed; goesOn(); seed += 1) await play(seed);
}

async function play(seed: number): Promise<void> {
  runs += 1;
  const plays = (part: string) => (values.only ?? part) === part;
  if (plays('locks')) {
    const result = await simulate({ seed, steps });
    if (result.violation !== undefined) await fail(seed, result);
    add(result);
  }
  if (plays('recipes')) await playPart('recipes', simulateRecipes, seed);
  if (plays('schedules')) await playPart('schedules', simulateSchedules, seed);
  if (plays('operations')) await playPart('operations', simulateOperations, seed);
  if (plays('losses')) await playPart('losses', simulateLosses, seed);
}

async function playPart(part: string, simulatePart: typeof simulateRecipes, seed: number): Promise<void> {
  const { violation, counts } = await simulatePart(seed);
  for (const [kind, count] of counts)
    totals.set(`${part}: ${kind}`, (totals.get(`${part}: ${kind}`) ?? 0) + count);
  if (violation === undefined) return;
  console.log(`Seed ${seed} breaks a promise of the ${part}:\n${violation}\n`);
  console.log(`Play it again: npm run sim -- --only ${part} --seed ${seed}`);
  process.exit(1);
}

async function fail(seed: number, first: RunResult): Promise<never> {
  console.log(`Seed ${seed} breaks a promise in step ${first.step}:\n${first.violation}\n`);
  const { faults, result } = await minimise(seed, steps);
  console.log(
    `With these faults alone: ${faults.join(', ') || 'none'}\n${result.violation}\n${result.timeline}\n`,
  );
  console.log(`Play it again: npm run sim -- --seed ${seed} --steps ${steps}`);
  process.exit(1);
}

function add({ counts, injected, operations: judged, simulatedMs: ms }: RunResult): void {
  allSteps += steps;
  simulatedMs += ms;
  operations += judged;
  for (const [kind, count] of counts) totals.set(kind, (totals.get(kind) ?? 0) + count);
  for (const [kind, count] of injected) faults.set(kind, (faults.get(kind) ?? 0) + count);
}

function report(): void {
  const hours = (simulatedMs / 3_600_000).toFixed(1);
  console.log(`${runs} runs, ${allSteps} steps, ${hours} simulated hours; no promise was broken.`);
  console.log(`${operations} operations were judged.`);
  const injected = [...faults.values()].reduce((sum, count) => sum + count, 0);
  console.log(`${injected} faults were injected:`);
  // Also print the faults that never happened, because they tested nothing.
  for (const kind of FAULT_KINDS) row(kind, faults.get(kind) ?? 0);
  console.log('What happened:');
  for (const [kind, count] of [...totals].sort(([, a], [, b]) => b - a)) row(kind, count);
}

function row(kind: string, count: number): void {
  console.log(`  ${kind.padEnd(22)} ${count}`);
}

function number(name: string, text: string): number {
  if (/^\d{1,10}$/.test(text)) return Number(text);
  console.error(`--${name} must be a whole number, but was "${text}".`);
  process.exit(64);
}

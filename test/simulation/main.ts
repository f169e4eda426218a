/**
 * Runs the simulation: `npm run sim -- [--seed N] [--steps M] [--seconds S] [--from N]`.
 *
 * With `--seed` it runs only this seed. Otherwise it runs one seed after the other for `--seconds`, beginning with `--from`. By
 * default the first seed depends on the time. At the end it prints the number of runs and of injected faults. It exits with 1 if
 * a promise was broken.
 */
import { parseArgs } from 'node:util';
import { FAULT_KINDS } from './fault-kinds.ts';
import { minimise } from './minimise.ts';
import { type RunResult, simulate } from './simulation.ts';
import { simulateSpread } from './spread.ts';

/** One seed in this many also plays a group of `spread`. */
const GROUP_EVERY = 5;

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    steps: { type: 'string', default: '300' },
    seconds: { type: 'string', default: '60' },
    from: { type: 'string' },
  },
});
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
else {
  const seed = number('seed', values.seed);
  add(await play(seed));
}
report();
process.exit(0);

async function playOn(firstSeed: number): Promise<void> {
  const until = performance.now() + seconds * 1000;
  for (let seed = firstSeed; performance.now() < until; seed += 1) add(await play(seed));
}

async function play(seed: number): Promise<RunResult> {
  const result = await simulate({ seed, steps });
  if (result.violation !== undefined) await fail(seed, result);
  if (seed % GROUP_EVERY === 0) await playGroup(seed);
  return result;
}

async function playGroup(seed: number): Promise<void> {
  const violation = await simulateSpread(seed);
  totals.set('groups', (totals.get('groups') ?? 0) + 1);
  if (violation === undefined) return;
  console.log(`Seed ${seed} breaks a promise of spread:\n${violation}\n`);
  console.log(`Play it again: npm run sim -- --seed ${seed}`);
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
  runs += 1;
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
  console.log(`  ${kind.padEnd(14)} ${count}`);
}

function number(name: string, text: string): number {
  if (/^\d{1,10}$/.test(text)) return Number(text);
  console.error(`--${name} must be a whole number, but was "${text}".`);
  process.exit(64);
}

/** What `npm run explore` can do. Each function returns the exit code. */
import { Chance } from '../simulation/chance.ts';
import type { Race } from './race.ts';
import { printTimeline, Report } from './report.ts';
import { run } from './run.ts';
import { TARGETS, type Target } from './scenarios/index.ts';
import { parseFault } from './schedule.ts';
import { enumerate, sample, textOf } from './search.ts';
import { SETUPS } from './setups.ts';

const [PASSED, FAILED, INCOMPLETE] = [0, 1, 2];
const PROGRESS_EVERY_SECONDS = 60;

export interface SearchOptions {
  readonly pattern: RegExp;
  readonly maxFaults: number;
  /** How many random schedules with `maxFaults` faults to run in each scenario. Default: all schedules. */
  readonly samples: number | undefined;
  readonly seed: number;
  readonly share: { readonly index: number; readonly count: number };
  /** The time limit for each scenario. */
  readonly seconds: number;
  readonly stopsAtFirst: boolean;
  readonly mutants: readonly string[];
  readonly hasPayloads: boolean;
}

/** Searches each scenario whose name matches the pattern. */
export async function search(options: SearchOptions): Promise<number> {
  const targets = TARGETS.filter(({ name }) => options.pattern.test(name));
  if (targets.length === 0) throw new Error(`No scenario matches ${options.pattern}.`);
  if (options.samples !== undefined) console.log(`Sampling with --seed ${options.seed}`);
  // Errors are frequent, and capturing their stacks is slow. A replay shows them.
  Error.stackTraceLimit = 0;
  const codes = new Set<number>();
  let [schedules, seconds] = [0, 0];
  for (const target of targets) {
    const report = new Report(target);
    codes.add(await searchTarget(target, report, options));
    schedules += report.schedules;
    seconds += report.seconds;
    await report.printFindings(options.mutants, options.hasPayloads);
    if (options.stopsAtFirst && codes.has(FAILED)) break;
  }
  const code = [FAILED, INCOMPLETE].find((each) => codes.has(each)) ?? PASSED;
  const verdict = ['No promise was broken.', 'The search has failed.', 'The search is incomplete.'][code];
  console.log(`${schedules} schedules in ${seconds.toFixed(0)} s. ${verdict}`);
  return code;
}

async function searchTarget(target: Target, report: Report, options: SearchOptions): Promise<number> {
  const { maxFaults, samples, seed, share, seconds, stopsAtFirst } = options;
  const visits =
    samples === undefined
      ? enumerate(target, maxFaults, share)
      : sample(target, maxFaults, new Chance(seed + TARGETS.indexOf(target)));
  const sampled = new Set<string>();
  let [drawn, printedAt] = [0, 0];
  const end = (code: number, status: string) => {
    report.printStatus(status);
    return report.violations.size > 0 ? FAILED : code;
  };
  for await (const visit of visits) {
    report.add(visit);
    if (samples !== undefined && visit.schedule.length === maxFaults) {
      sampled.add(textOf(visit.schedule));
      drawn += 1;
    }
    if (drawn === samples) break;
    if (report.violations.size > 0 && stopsAtFirst) return end(FAILED, 'stopped at the first violation');
    if (report.seconds < Math.min(seconds, printedAt + PROGRESS_EVERY_SECONDS)) continue;
    const done = `about ${Math.floor(100 * (visit.progress ?? (drawn / samples || 0)))}% done`;
    if (report.seconds >= seconds) return end(INCOMPLETE, `OUT OF TIME, ${done}`);
    printedAt = report.seconds;
    report.printStatus(`${done}, ${report.violations.size} violations so far`);
  }
  if (!(await reachesItsEvent(target))) return end(FAILED, `but NEVER REACHED "${target.scenario.reaches}"`);
  return end(PASSED, samples === undefined ? 'complete' : `${sampled.size} different samples`);
}

async function reachesItsEvent(target: Target): Promise<boolean> {
  const { reaches, given } = target.scenario;
  const hasServer = SETUPS[target.setup].servers.length > 0;
  const names = hasServer ? { node: 'S1', peer: 'S1' } : { node: 'A', peer: 'the store' };
  const { events } = await run(target, given === undefined ? [] : [parseFault(given(names))]);
  return events.has(reaches);
}

/** Runs one race, and prints its timeline. @param isMutated whether the race's mutants are planted */
export async function replay(race: Race, isMutated: boolean, hasPayloads: boolean): Promise<number> {
  const target = TARGETS.find(({ name }) => name === race.target);
  if (target === undefined) throw new Error(`There is no scenario "${race.target}".`);
  const result = await run(target, race.schedule, { hasTimeline: true });
  printTimeline(result, hasPayloads);
  if (result.violation !== undefined) {
    console.log(`breaks: ${result.violation}`);
    return FAILED;
  }
  // A fix may well prevent the event at which a fault should end. The fault then lasts for its full time.
  const missed = [...result.missedFaults, ...(isMutated ? result.missedEndings : [])];
  for (const line of missed) console.log(`The run never got to "${line}".`);
  if (missed.length === 0) console.log('No promise was broken.');
  return missed.length === 0 ? PASSED : INCOMPLETE;
}

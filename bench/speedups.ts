/**
 * The summary of `--previous`. Two releases differ by only a few percent, but V8 optimizes the same code differently in each
 * process, which changes its speed by up to a tenth. So the comparison is repeated in several new processes.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { PREVIOUS } from '../test/releases/release.ts';
import { flags, isRepeat, quick } from './settings.ts';
import { median } from './statistics.ts';
import { printTable } from './table.ts';

const PROCESSES = quick ? 2 : 9;

/** Today's speed divided by that of the previous release in this process, by the title of the comparison. */
export const speedups = new Map<string, number>();

/** Runs the suite again in the other processes, and prints the speedups of all. A repeat only reports its own. */
export async function reportSpeedups(): Promise<void> {
  if (isRepeat) return void process.send(speedups, () => process.disconnect());
  if (speedups.size === 0) return;
  const all = [speedups];
  while (all.length < PROCESSES) all.push(await repeatSuite());
  const rows = [...speedups.keys()].map((title) => {
    const ratios = all.map((each) => each.get(title));
    return [title, median(ratios), Math.min(...ratios), Math.max(...ratios)];
  });
  printTable(`Beside the release ${PREVIOUS.name}, in ${PROCESSES} processes`, [
    ['', 'speed, of its', 'lowest', 'highest'],
    ...rows,
  ]);
}

async function repeatSuite(): Promise<typeof speedups> {
  const child = fork(process.argv[1], [...flags, '--repeat'], {
    serialization: 'advanced',
    stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
  });
  let reported: typeof speedups | undefined;
  child.on('message', (message: typeof speedups) => (reported = message));
  const [code] = await once(child, 'close');
  if (reported === undefined) throw new Error(`A repeat of the suite has failed with the exit code ${code}.`);
  return reported;
}

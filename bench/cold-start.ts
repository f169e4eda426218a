/** What a new process pays for Pawl: the import, and its first lock. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { PACKAGES } from './packages.ts';
import { isMainRun, scaled } from './settings.ts';
import { median } from './statistics.ts';
import { printTable } from './table.ts';

const STARTS = scaled(15);
const PROGRAM = join(import.meta.dirname, 'cold-process.mjs');

/** Each package starts once without being timed, so that the store has its tables. */
export function compareColdStarts(store: string, address: string): void {
  if (!isMainRun) return;
  const start = (entry: string, ...args: string[]) =>
    // The empty environment keeps Node from using a compile cache.
    JSON.parse(
      execFileSync(process.execPath, [PROGRAM, entry, address, ...args], { env: {}, encoding: 'utf8' }),
    );
  const entries = PACKAGES.map((release) => release.resolve('pawl'));
  const files = entries.map((entry) => start(entry, 'count').files);
  const turns = Array.from({ length: STARTS }, () => entries.map((entry) => start(entry)));
  const rows = PACKAGES.map(({ name }, i) => [
    name,
    files[i],
    median(turns.map((all) => all[i].importMs)),
    median(turns.map((all) => all[i].importMs / all[0].importMs)),
    median(turns.map((all) => all[i].lockMs)),
  ]);
  const head = ['', 'files', 'import ms', `speed, ${PACKAGES[0].name} ÷ this`, 'connect and first lock ms'];
  printTable(`${store}: a cold start`, [head, ...rows]);
}

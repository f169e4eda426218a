/**
 * Builds the package, and runs the benchmarks of docs/performance.md and docs/internals/benchmarks.md.
 * Run nothing else meanwhile.
 *
 *   npm run bench -- [SUITE…] [--previous] [--quick] [--database NAME] [--pass NAME]
 *
 * A suite is a file in `bench/suites`. `--previous` adds the previous release as a contestant. `--quick` only shows that each
 * suite works. `--database` limits the suites `busy`, `dashboard`, `guards`, `jobs`, `mysql`, `listings` and those of `once` to some
 * databases, such as `mariadb` or `postgres,pgbouncer`.
 * The suites for locks, fenced writes and `once` have three passes, and `--pass` chooses one: `warm` on loopback, `distant` with
 * 1 ms added to each round trip, and `cold` for the first calls of a new process.
 * After one run, `node --cpu-prof bench/suites/NAME.ts` profiles a suite with the same build.
 */
import { spawnSync } from 'node:child_process';
import { closeSync, fdatasyncSync, openSync, readdirSync, writeSync } from 'node:fs';
import { cpus, loadavg } from 'node:os';
import { basename, join } from 'node:path';
import { build } from './packages.ts';
import { temporaryFolder } from './resources.ts';
import { flags, hasOnePass, names, PASSES, pass } from './settings.ts';
import { median } from './statistics.ts';

const SUITES = join(import.meta.dirname, 'suites');
const WITH_PASSES = ['redis', 'postgres', 'mysql', 'mongodb', 'once', 'orms'];

const allSuites = readdirSync(SUITES).map((file) => basename(file, '.ts'));
const unknown = names.filter((name) => !allSuites.includes(name));
if (unknown.length > 0)
  throw new Error(`No suite ${unknown.join(', ')}. Choose from ${allSuites.join(', ')}.`);
if (!PASSES.includes(pass)) throw new Error(`No pass ${pass}. Choose from ${PASSES.join(', ')}.`);

console.log(
  `Node ${process.version}, ${cpus().length} × ${cpus()[0].model}, load ${loadavg()[0].toFixed(1)},`,
  `a flush to the disk takes ${flushMs().toFixed(2)} ms`,
);
build();
// Each suite has its own process, so that Node optimizes the code for one store, as in a user's program.
for (const name of names.length > 0 ? names : allSuites) {
  const passes = WITH_PASSES.includes(name) && !hasOnePass ? PASSES : [pass];
  for (const each of passes) {
    const args = ['--expose-gc', join(SUITES, `${name}.ts`), ...flags, `--pass=${each}`];
    if (spawnSync(process.execPath, args, { stdio: 'inherit' }).status === 0) continue;
    console.error(`The suite ${name} failed.`);
    process.exitCode = 1;
  }
}

function flushMs(): number {
  using folder = temporaryFolder();
  const file = openSync(join(folder.path, 'flushed'), 'w');
  const timesMs = Array.from({ length: 200 }, () => {
    const startMs = performance.now();
    writeSync(file, Buffer.alloc(4096), 0, 4096, 0);
    fdatasyncSync(file);
    return performance.now() - startMs;
  });
  closeSync(file);
  return median(timesMs);
}

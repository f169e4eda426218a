/**
 * Builds the package, and runs the benchmarks of docs/performance.md and docs/internals/benchmarks.md.
 * Run nothing else meanwhile.
 *
 *   npm run bench -- [SUITE…] [--previous] [--quick] [--database NAME]
 *
 * A suite is a file in `bench/suites`. `--previous` adds the previous release as a contestant. `--quick` only shows that each
 * suite works. `--database` limits the suites `busy`, `dashboard`, `guards`, `mysql`, `listings` and those of `once` to some databases, such as
 * `mariadb` or `postgres,pgbouncer`.
 * After one run, `node --cpu-prof bench/suites/NAME.ts` profiles a suite with the same build.
 */
import { spawnSync } from 'node:child_process';
import { closeSync, fdatasyncSync, openSync, readdirSync, writeSync } from 'node:fs';
import { cpus, loadavg } from 'node:os';
import { basename, join } from 'node:path';
import { build } from './packages.ts';
import { temporaryFolder } from './resources.ts';
import { flags, names } from './settings.ts';
import { median } from './statistics.ts';

const SUITES = join(import.meta.dirname, 'suites');

const allSuites = readdirSync(SUITES).map((file) => basename(file, '.ts'));
const unknown = names.filter((name) => !allSuites.includes(name));
if (unknown.length > 0)
  throw new Error(`No suite ${unknown.join(', ')}. Choose from ${allSuites.join(', ')}.`);

console.log(
  `Node ${process.version}, ${cpus().length} × ${cpus()[0].model}, load ${loadavg()[0].toFixed(1)},`,
  `a flush to the disk takes ${flushMs().toFixed(2)} ms`,
);
build();
// Each suite has its own process, so that Node optimizes the code for one store, as in a user's program.
for (const name of names.length > 0 ? names : allSuites) {
  const args = ['--expose-gc', join(SUITES, `${name}.ts`), ...flags];
  if (spawnSync(process.execPath, args, { stdio: 'inherit' }).status === 0) continue;
  console.error(`The suite ${name} failed.`);
  process.exitCode = 1;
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

/** `npm run test:long -- [GROUP…]`: runs the named groups of long tests, or all of them. */
import { randomInt } from 'node:crypto';
import { globSync, readFileSync } from 'node:fs';
import { haveRepack } from '../support/servers/postgres-server.ts';
import { runGroups } from './groups.ts';

const seed = process.env.PAWL_SEED || String(randomInt(2 ** 31));

/** The default reporter keeps the messages of failures until the end, so an interrupted run would lose them. */
const vitest = (...args: string[]) => [['vitest', 'run', '--reporter', 'verbose', '--project', ...args]];
/** These programs run at the same time, because they mostly wait. */
const together = (...programs: string[]) => programs.map((program) => ['node', ...program.split(' ')]);
const chaos = (store: string) => `test/long/chaos.ts ${store} --seconds 50`;
const failovers = (store: string, rounds = 10) =>
  `test/long/failovers.ts --store ${store} --rounds ${rounds}`;

const seededTests = globSync('test/**/*.test.ts', { exclude: ['**/node_modules'] }).filter((file) =>
  /fast-check|seed\.ts|random-play/.test(readFileSync(file, 'utf8')),
);

const GROUPS = {
  // Most of these files start servers and processes of their own. With six at a time, two cores stall each process for seconds.
  long: vitest('long', '--maxWorkers', '4'),
  // Each of these files starts as many processes as two cores can take.
  guides: vitest('guides', '--no-file-parallelism'),
  openings: vitest('openings'),
  // The property tests of `npm test` again, with the new seed.
  properties: vitest('short', ...seededTests),
  simulation: together(
    `test/simulation/main.ts --seconds 120 --from ${seed}`,
    failovers('redis'),
    failovers('postgres'),
  ),
  chaos: together(...['sqlite', 'redis', 'postgres', 'etcd'].map(chaos)),
  mysql: together(failovers('mysql'), chaos('mysql')),
  mongodb: together(failovers('mongodb', 3), chaos('mongodb')),
  mutants: together('test/simulation/mutations.ts', 'test/long/moving.ts --seconds 45', 'test/long/jobs.ts'),
};

const names = process.argv.slice(2);
const unknown = names.find((name) => !Object.hasOwn(GROUPS, name));
if (unknown !== undefined) {
  console.error(`There is no group "${unknown}". The groups are: ${Object.keys(GROUPS).join(', ')}.`);
  process.exit(2);
}

// This may upgrade Postgres, so it has to happen before any server starts.
if (names.length === 0 || names.includes('long')) haveRepack();

const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => interruption.abort());

const hasPassed = await runGroups(
  Object.entries(GROUPS).filter(([name]) => names.length === 0 || names.includes(name)),
  { seed, folder: 'test-logs', print: (text) => process.stdout.write(text), signal: interruption.signal },
);
process.exitCode = hasPassed ? 0 : 1;

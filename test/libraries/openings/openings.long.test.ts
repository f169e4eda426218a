import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { CHECKOUT } from '../../samples/assemble.ts';
import { installLibraries } from '../install.ts';
import { KNOWN_ISSUES } from './known-issues.ts';

/*
 * A server that restarts or fills up meets clients that are opening connections. So each subject's new connections fail at each
 * step of their opening, in each way. The process must live, nobody may get a rival's lock, and calls must work afterwards.
 */

installLibraries();
const { inBun, pathOf } = await import('../run-in-bun.ts');
const { SERVERS } = await import('./servers.ts');

const PROMISES = { engines: 'S2, L5', redis: 'S2, L5', 'redis-acl': 'S2, L5', libraries: 'S7, O3' };
const subjects = [];
for (const table of Object.keys(PROMISES))
  for (const subject of (await import(`./${table}.ts`)).SUBJECTS) subjects.push({ ...subject, table });

const inNode = (program: string, argument: string) =>
  promisify(execFile)(process.execPath, ['--conditions=pawl-source', pathOf(program), argument]);

/** Returns a line for each row, such as `reset at login: passed`. */
async function outcomesOf({ table, title, server: kind, isInBun }, server, withoutPawl = false) {
  const argument = JSON.stringify({ table, title, kind, server, withoutPawl });
  const { stdout } = await (isInBun ? inBun : inNode)('openings/child.ts', argument);
  return Object.entries<string>(JSON.parse(stdout.split('\n').at(-1))).map((entry) => entry.join(': '));
}

/** Pawl's statements differ from the library's own, so we only compare the fault and its effect. */
const withoutStep = (outcome: string) => outcome.replace(/ at .*?: (\w+).*/s, ': $1');

let [rowCount, knownCount] = [0, 0];
afterAll(() => console.log(`The table has run ${rowCount} rows, of which ${knownCount} are known issues.`));

for (const [kind, ofServer] of Map.groupBy(subjects, ({ server }) => server)) {
  describe.skipIf(!SERVERS[kind].have())(`faults while connecting to ${kind}`, () => {
    const cleanup = new AsyncDisposableStack();
    let server: object;
    beforeAll(async () => {
      server = await SERVERS[kind].start(cleanup);
    });
    afterAll(() => cleanup.disposeAsync());

    for (const subject of ofServer)
      it.concurrent(`${PROMISES[subject.table]}: ${subject.title}`, { timeout: 900_000 }, async ({
        expect,
      }) => {
        const outcomes = await outcomesOf(subject, server);
        rowCount += outcomes.length;
        expect(outcomes.length).toBeGreaterThanOrEqual(8);
        const failures = outcomes.filter((outcome) => !outcome.endsWith(': passed'));
        const known = KNOWN_ISSUES.find((issue) => issue.subject.test(subject.title));
        expect(failures.filter((failure) => !known?.failure.test(failure))).toEqual([]);
        if (failures.length === 0) return;
        knownCount += failures.length;
        expect(CHECKOUT.read('docs/internals/promises.md')).toContain(known.quote);
        const alone = await outcomesOf(subject, server, true);
        expect(alone.map(withoutStep)).toEqual(expect.arrayContaining(failures.map(withoutStep)));
      });
  });
}

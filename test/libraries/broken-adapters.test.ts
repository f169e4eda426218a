import { AssertionError } from 'node:assert';
import { fenceConformance } from 'pawl/testing';
import { describe, expect, it } from 'vitest';
import { ownAdapter, STEPS } from './clients/own-adapter.ts';
import { postgres } from './databases/postgres.ts';

const shared = new WeakMap();

/** Each replaces one step of the adapter that passes the whole suite as the cell "your own adapter". */
const FAULTS: [fault: string, test: RegExp, steps: Partial<typeof STEPS>][] = [
  [
    'commits after an error',
    /an error of the work rolls it back/,
    {
      atomically: (own, work) =>
        own
          .query('BEGIN')
          .then(work)
          .finally(() => own.query('COMMIT')),
    },
  ],
  ['keeps tx usable after the end', /no statement gets through tx/, { lend: (connection) => connection }],
  [
    'runs the work on another connection than the check',
    /an error of the work rolls it back/,
    { lend: (_connection, guard, pool) => STEPS.lend(pool, guard) },
  ],
  [
    'shares one connection between calls',
    /three calls at once/,
    {
      async borrow(pool, use) {
        if (!shared.has(pool))
          shared.set(
            pool,
            STEPS.borrow(pool, async (connection) => connection),
          );
        return use(await shared.get(pool));
      },
    },
  ],
  [
    'repeats the transaction after a broken connection',
    /the answer to the commit is lost/,
    { borrow: (pool, use) => STEPS.borrow(pool, use).catch(() => STEPS.borrow(pool, use)) },
  ],
];

/** Runs the one test of the suite whose name matches. */
async function runTest(named: RegExp, steps: Partial<typeof STEPS>, lacks = {}): Promise<void> {
  const tests = new Map<string, () => Promise<void>>();
  const subject = await (await postgres.reserve())();
  const connect = async (route) => ownAdapter(await subject.address(route), { ...STEPS, ...steps });
  fenceConformance({
    name: 'an adapter',
    lacks,
    describe: (_name, body) => body(),
    it: (name, body) => tests.set(name, body),
    start: async () => ({ ...subject, connect }),
  });
  const [, run] = [...tests].find(([name]) => named.test(name));
  await run();
}

describe.skipIf(!postgres.have()).concurrent('fenceConformance', () => {
  it.each(FAULTS)('fails for an adapter that %s', async (_fault, named, steps) => {
    await expect(runTest(named, steps)).rejects.toBeInstanceOf(AssertionError);
  });

  it.each([
    'support',
    'asyncWork',
    'transactions',
    'server',
    'reconnection',
    'fenceCall',
    'fenceCallTimeout',
    'severalLocks',
    'forget',
  ])('fails for a subject that has the feature %s, but says that it lacks it', async (feature) => {
    await expect(runTest(/^lacks/, {}, { [feature]: 'untrue' })).rejects.toBeInstanceOf(AssertionError);
  });
});

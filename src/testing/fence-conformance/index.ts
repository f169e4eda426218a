import { clientChecks } from './client-checks.ts';
import { fenceCallChecks } from './fence-call-checks.ts';
import { lackChecks } from './lack-checks.ts';
import { networkChecks } from './network-checks.ts';
import { raceChecks } from './race-checks.ts';
import type { FenceConformanceOptions, FenceFeature } from './subject.ts';
import { tokenChecks } from './token-checks.ts';
import { transactionChecks } from './transaction-checks.ts';
import { type FenceCheck, Trial } from './trial.ts';

export type {
  FenceClient,
  FenceConformanceOptions,
  FenceFeature,
  FenceRoute,
  FenceSubject,
} from './subject.ts';

const CHECKS = [
  ...tokenChecks,
  ...transactionChecks,
  ...raceChecks,
  ...networkChecks,
  ...fenceCallChecks,
  ...clientChecks,
];

/**
 * Adds the tests that a library must pass on a database, through `lease.transaction` and `lease.fence`. Call this function with
 * `describe` and `it` of Vitest or `node:test`, and allow each test a minute.
 *
 * The tests check these promises:
 *
 * - A stale holder writes nothing, also after the newer one has only read, and after `forget`.
 * - Every name and every token is compared exactly.
 * - A failed work is rolled back, and keeps its error. After the transaction has ended, nothing gets through `tx`.
 * - Calls at the same time and nested calls are correct, or refused.
 * - A holder that is stopped inside its transaction does not block the next one for long.
 * - A broken connection gives an error that says truthfully whether something may have been written.
 * - A client that answers nothing or `null`, has no autocommit, or reconnects in the middle is refused, or stays right.
 * - The documented rights are enough.
 *
 * No test is skipped. For each entry of `lacks`, a test of the lack takes the place of the tests that need the feature.
 */
export function fenceConformance<Tx>(options: FenceConformanceOptions<Tx>): void {
  const lacks = Object.entries(options.lacks ?? {}) as [FenceFeature, string][];
  const lacked = new Set(lacks.map(([feature]) => feature));
  const checks: FenceCheck[] = [
    ...CHECKS.filter(({ needs = [] }) => !['support' as const, ...needs].some((need) => lacked.has(need))),
    ...lacks.map(([feature, reason]) => {
      if (!Object.hasOwn(lackChecks, feature)) {
        throw new TypeError(`"${feature}" is no feature. There are: ${Object.keys(lackChecks).join(', ')}.`);
      }
      return { name: `lacks ${feature}: ${reason}`, run: lackChecks[feature] };
    }),
  ];
  options.describe(`the fence holds in ${options.name}`, () => {
    for (const { name, run } of checks) {
      options.it(name, async () => {
        const trial = new Trial(await options.start());
        try {
          await run(trial);
        } finally {
          await trial.close();
        }
      });
    }
  });
}

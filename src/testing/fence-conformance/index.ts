import { checkOptions } from '../../errors/unknown-option.ts';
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
 * Registers the tests that a database library must pass to work with `lease.transaction` and `lease.fence`. Pass it `describe`
 * and `it` from Vitest or `node:test`, and allow a minute for each test.
 *
 * The tests check these guarantees:
 *
 * - A stale holder can't write, even if the newer holder has only read, and even after `forget`.
 * - Names and tokens are compared exactly.
 * - If the callback fails, its writes are rolled back and its error is preserved. Once the transaction has ended, nothing sent
 *   through `tx` reaches the database.
 * - Concurrent and nested calls either work correctly or are rejected.
 * - A holder that is paused inside its transaction doesn't block the next one for long.
 * - A broken connection produces an error that correctly says whether anything may have been written.
 * - A client that returns nothing or `null`, has autocommit turned off, or reconnects midway is either rejected or still behaves
 *   correctly.
 * - The documented privileges are sufficient.
 *
 * No test is skipped. For each entry in `lacks`, the tests that need that feature are replaced by one that checks what happens
 * without it.
 */
export function fenceConformance<Tx>(options: FenceConformanceOptions<Tx>): void {
  checkOptions(options, {
    describe: 'function',
    it: 'function',
    name: 'string',
    start: 'function',
    lacks: 'object',
  });
  const lacks = Object.entries(options.lacks ?? {}) as [FenceFeature, string][];
  const lacked = new Set(lacks.map(([feature]) => feature));
  const checks: FenceCheck[] = [
    ...CHECKS.filter(({ needs = [] }) => !['support' as const, ...needs].some((need) => lacked.has(need))),
    ...lacks.map(([feature, reason]) => {
      if (!Object.hasOwn(lackChecks, feature)) {
        throw new TypeError(
          `"${feature}" in lacks is not a known feature. Use one of these: ${Object.keys(lackChecks).join(', ')}.`,
        );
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

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Bearer } from '../../src/fences/index.ts';
import { ascending, runConcurrently, writersOf } from './concurrent-writers.ts';
import { type FencedValue, fencedValue } from './fenced-value.ts';

/** A value in a database behind a fence, and a log of tokens. For the fence, they are two resources. */
export interface FencedRow extends FencedValue {
  /** Adds the token to the log, in a fenced transaction. With `undo`, the transaction is rolled back. */
  log(bearer: Bearer, undo: boolean): Promise<void>;
  /** The tokens in the log, in order. */
  logged(): Promise<bigint[]>;
}

const stale = expect.objectContaining({ code: 'PAWL_STALE_TOKEN' });

/**
 * Adds the tests that every fence in a database must pass.
 *
 * @param make makes a new value behind the fence. It is only called inside the tests.
 * @param isRepeatable whether an error is a deadlock. The tests accept deadlocks, because they can happen to any transaction.
 */
export function databaseFence(
  make: () => Promise<FencedRow>,
  isRepeatable: (error: unknown) => boolean = () => false,
): void {
  fencedValue(make);

  describe('the contract of every database fence', () => {
    it("S7: doesn't record the token of a transaction that was rolled back", async () => {
      const row = await make();
      await row.log(9n, true);
      await row.log(3n, false);
      await expect(row.raise(2n)).rejects.toThrow(expect.objectContaining({ highest: 3n }));
      expect(await row.logged()).toEqual([3n]);
    });

    it("S7, S8: never commits a lower token's write after a higher one's, with random concurrent writers", async () => {
      const step = fc.record({
        token: fc.bigInt({ min: 1n, max: 8n }),
        act: fc.constantFrom('raise' as const, 'log' as const, 'log' as const, 'undo' as const),
      });
      await fc.assert(
        fc.property(writersOf(step), async (writers) => {
          const row = await make();
          let accepted = 0;
          await runConcurrently(writers, async ({ token, act }) => {
            try {
              if (act === 'raise') await row.raise(token);
              else await row.log(token, act === 'undo');
              if (act === 'log') accepted += 1;
            } catch (error) {
              if (!isRepeatable(error)) expect(error).toEqual(stale);
            }
          });
          const logged = await row.logged();
          expect(logged).toHaveLength(accepted);
          expect(logged).toEqual(ascending(logged));
        }),
        { numRuns: 25 },
      );
    }, 60_000);
  });
}

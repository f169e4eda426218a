import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { ascending, runConcurrently, writersOf } from './concurrent-writers.ts';

/** A fence with its own table of tokens, and a log of accepted writes. */
export interface ForgettingFence {
  /** Checks the token and adds it to the log, in one step. */
  write(resource: string, token: bigint): Promise<void>;
  raise(resource: string, token: bigint): Promise<void>;
  forget(below: bigint): Promise<number>;
  /** The tokens of a resource in the log, in order. */
  written(resource: string): Promise<bigint[]>;
  /** How many resources the fence has stored. */
  remembered(): Promise<number>;
}

const stale = (highest: bigint) => expect.objectContaining({ code: 'PAWL_STALE_TOKEN', highest });

/**
 * Adds the tests for every fence that can remove old tokens with `forget`.
 *
 * @param make makes a new fence. It is only called inside the tests.
 * @param isRepeatable whether an error is a deadlock, which the tests accept
 */
export function forgettingFence(
  make: () => Promise<ForgettingFence>,
  isRepeatable: (error: unknown) => boolean = () => false,
): void {
  describe('the contract of every fence that has forget', () => {
    it('S7: permanently rejects tokens below the threshold of forget, for every resource', async () => {
      const fence = await make();
      for (const [resource, token] of [
        ['a', 5n],
        ['b', 6n],
        ['c', 9n],
      ] as const)
        await fence.write(resource, token);
      expect(await fence.forget(7n)).toBe(2);
      expect(await fence.remembered()).toBe(1);
      await expect(fence.write('a', 5n)).rejects.toThrow(stale(7n));
      await expect(fence.raise('new', 6n)).rejects.toThrow(stale(7n));
      await expect(fence.write('c', 8n)).rejects.toThrow(stale(9n));
      expect(await fence.forget(2n)).toBe(0);
      await expect(fence.write('b', 6n)).rejects.toThrow(stale(7n));
      for (const [resource, token] of [
        ['a', 7n],
        ['b', 8n],
        ['c', 9n],
        ['new', 7n],
      ] as const)
        await fence.write(resource, token);
      expect(await fence.written('a')).toEqual([5n, 7n]);
    });

    it("S7: never applies a lower token's write after a higher one's while forget runs concurrently", async () => {
      const step = fc.record({
        resource: fc.constantFrom('a', 'b'),
        token: fc.bigInt({ min: 1n, max: 8n }),
        act: fc.constantFrom('raise' as const, 'write' as const, 'write' as const, 'forget' as const),
      });
      await fc.assert(
        fc.property(writersOf(step), async (writers) => {
          const fence = await make();
          let accepted = 0;
          await runConcurrently(writers, async ({ resource, token, act }) => {
            try {
              if (act === 'forget') await fence.forget(token);
              else await fence[act](resource, token);
              if (act === 'write') accepted += 1;
            } catch (error) {
              if (!isRepeatable(error))
                expect(error).toEqual(expect.objectContaining({ code: 'PAWL_STALE_TOKEN' }));
            }
          });
          const written = [await fence.written('a'), await fence.written('b')];
          expect(written.flat()).toHaveLength(accepted);
          for (const tokens of written) expect(tokens).toEqual(ascending(tokens));
        }),
        { numRuns: 40 },
      );
    }, 90_000);
  });
}

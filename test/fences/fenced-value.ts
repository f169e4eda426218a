import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { type Bearer, MAX_TOKEN } from '../../src/fences/index.ts';
import { expectReportedRejection } from './reported-rejection.ts';

/** A number behind a fence. It is 0 at the start. */
export interface FencedValue {
  raise(bearer: Bearer): Promise<void>;
  write(bearer: Bearer, value: number): Promise<void>;
  read(): Promise<number>;
}

const stale = expect.objectContaining({ code: 'PAWL_STALE_TOKEN' });

/** Missing and invalid tokens, with the error code that a fence must throw for each. */
export const INVALID_TOKENS: [string, unknown, string][] = [
  ['undefined', undefined, 'PAWL_MISSING_TOKEN'],
  ['null', null, 'PAWL_MISSING_TOKEN'],
  ['a lease without token', {}, 'PAWL_MISSING_TOKEN'],
  ['a number', 3, 'PAWL_INVALID_TOKEN'],
  ['a text', '3', 'PAWL_INVALID_TOKEN'],
  ['zero', 0n, 'PAWL_INVALID_TOKEN'],
  ['a negative token', -1n, 'PAWL_INVALID_TOKEN'],
  ['a token too high', MAX_TOKEN + 1n, 'PAWL_INVALID_TOKEN'],
];

/**
 * Adds the tests that every fence of an external resource must pass.
 *
 * @param make makes a new value behind the fence. It is only called inside the tests.
 */
export function fencedValue(make: () => Promise<FencedValue>): void {
  describe('the contract of every fence', () => {
    it('S7: rejects a lower token, and accepts an equal or higher one', async () => {
      const row = await make();
      await row.write(2n, 100);
      await expect(row.write(1n, 200)).rejects.toThrow(stale);
      expect(await row.read()).toBe(100);
      await row.write(2n, 150);
      await row.write({ token: 3n }, 160);
      expect(await row.read()).toBe(160);
    });

    it('S7: names the resource, the stale token and the highest accepted token in its error', async () => {
      const row = await make();
      await row.write(7n, 1);
      await expect(row.raise(6n)).rejects.toThrow(
        expect.objectContaining({
          resource: expect.any(String),
          token: 6n,
          highest: 7n,
          outcome: 'definite',
        }),
      );
    });

    it("S7: reports a rejected write or raise to the lease's client", async () => {
      const written = await make();
      await expectReportedRejection((bearer) => written.write(bearer, 1));
      const raised = await make();
      await expectReportedRejection((bearer) => raised.raise(bearer));
    });

    it.each(INVALID_TOKENS)('S7: rejects %s as a token, and writes nothing', async (_what, bearer, code) => {
      const row = await make();
      await expect(row.write(bearer as Bearer, 9)).rejects.toThrow(expect.objectContaining({ code }));
      await expect(row.raise(bearer as Bearer)).rejects.toThrow(expect.objectContaining({ code }));
      expect(await row.read()).toBe(0);
      await row.write(1n, 5);
      expect(await row.read()).toBe(5);
    });

    it('S7: compares tokens exactly, even above Number.MAX_SAFE_INTEGER', async () => {
      const row = await make();
      await row.write(MAX_TOKEN - 1n, 1);
      await row.write(MAX_TOKEN, 2);
      await expect(row.write(MAX_TOKEN - 1n, 3)).rejects.toThrow(
        expect.objectContaining({ highest: MAX_TOKEN, token: MAX_TOKEN - 1n }),
      );
      expect(await row.read()).toBe(2);
    });

    it('S8: prevents a lost update only if the new holder calls raise before it reads (docs/reference/fences-by-hand.md)', async () => {
      const run = async (raises: boolean) => {
        const row = await make();
        await row.write(1n, 100);
        const late = await row.read();
        if (raises) await row.raise(2n);
        const seen = await row.read();
        const refused = await row.write(1n, late + 1).then(
          () => false,
          () => true,
        );
        await row.write(2n, seen + 10);
        return { refused, value: await row.read() };
      };
      expect(await run(false)).toEqual({ refused: false, value: 110 });
      expect(await run(true)).toEqual({ refused: true, value: 110 });
    });

    it('S7, S8: rejects every token below the highest accepted one in random sequences of raises and writes', async () => {
      const step = fc.record({
        token: fc.bigInt({ min: 1n, max: 6n }),
        act: fc.constantFrom('raise' as const, 'write' as const),
      });
      await fc.assert(
        fc.property(fc.array(step, { maxLength: 15 }), async (steps) => {
          const row = await make();
          let highest = 0n;
          let expected = 0;
          for (const [i, { token, act }] of steps.entries()) {
            const done = act === 'raise' ? row.raise(token) : row.write(token, i);
            if (token < highest) await expect(done).rejects.toThrow(stale);
            else {
              await done;
              highest = token;
              if (act === 'write') expected = i;
            }
          }
          expect(await row.read()).toBe(expected);
        }),
        { numRuns: 15 },
      );
    }, 60_000);
  });
}

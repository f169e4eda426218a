import { describe, expect, it } from 'vitest';
import { memoryOnceStore, once } from '../../src/once/index.ts';

/** A checkout whose nested charge is turned away, because another call is running it. @returns the errors of it and its retry */
async function checkOutTwice(options: object, charge?: () => Promise<unknown>) {
  const store = memoryOnceStore();
  store.begin('charge', 'other', { runMs: 60_000, takeOver: false });
  charge ??= () => once(store, 'charge', () => 'paid', { onCrash: 'refuse' });
  const checkOut = () => once(store, 'checkout', charge, options).catch((error) => error);
  return [await checkOut(), await checkOut()];
}

describe('an operation of once that throws a retryable error', () => {
  it("O2: doesn't tell its caller to retry if that has blocked its key", async () => {
    const [first, retry] = await checkOutTwice({ onCrash: 'refuse' });
    expect(retry.code).toBe('PAWL_ONCE_UNFINISHED');
    expect(first).toMatchObject({
      code: retry.code,
      run: retry.run,
      retryable: false,
      cause: { code: 'PAWL_ONCE_RUNNING' },
    });
  });

  it.each([{ onCrash: 'repeat' }, { onCrash: 'refuse', didNothing: () => true }])(
    'O2: passes it on if a retry can run, with %j',
    async (options) => {
      expect(await checkOutTwice(options)).toMatchObject(
        Array(2).fill({ code: 'PAWL_ONCE_RUNNING', resource: 'charge' }),
      );
    },
  );

  it("U1: passes it on if it isn't one of Pawl's", async () => {
    const error = Object.assign(new Error('The provider is busy.'), { retryable: true });
    expect((await checkOutTwice({ onCrash: 'refuse' }, () => Promise.reject(error)))[0]).toBe(error);
  });
});

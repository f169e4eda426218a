import { expect } from 'vitest';
import { finishWithRetries } from '../../src/once/finish-retries.ts';
import { once, runOnce } from '../../src/once/once.ts';
import type { OnceStore } from '../../src/once/store.ts';
import { UnusedRuns } from '../../src/once/unused-runs.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { slowClock } from './slow-clock.ts';

const REFUSE = { onCrash: 'refuse' } as const;

/**
 * Checks that `once` records a payment although the database is interrupted right after it.
 *
 * @param recover starts when the first attempt to record the result has failed. The retries continue meanwhile.
 */
export async function expectRecordedDespite(
  store: OnceStore,
  interrupt: () => unknown,
  recover: () => unknown,
): Promise<void> {
  const key = crypto.randomUUID();
  let recovery: Promise<unknown> | undefined;
  const finish = (...args) =>
    store.finish(...args).catch((error) => {
      recovery ??= Promise.resolve(recover());
      throw error;
    });
  const pay = async () => {
    await interrupt();
    return 'paid';
  };
  const record = (text) => finishWithRetries(slowClock, { ...store, finish }, key, text, undefined);
  const result = await runOnce(new UnusedRuns(systemClock), store, key, pay, REFUSE, record).finally(
    () => recovery,
  );
  expect(result).toBe('paid');
  expect(recovery, 'an attempt has failed').toBeDefined();
  expect(await once(store, key, () => 'paid again', REFUSE)).toBe('paid');
}

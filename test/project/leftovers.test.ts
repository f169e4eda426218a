import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/index.ts';
import { memoryOnceStore, once } from '../../src/once/index.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { memoryEngine } from '../../src/testing/index.ts';
import { watchLeftovers } from '../support/leftovers.ts';

it.each([
  ['an open client', () => connect(memoryEngine()), /A client is open/],
  [
    'a pending timer',
    () => systemClock.setTimer(60_000, expect.unreachable),
    /A timer of 60000 ms is pending/,
  ],
  ['a changed variable', () => vi.stubEnv('PAWL_DB', 'x'), /process\.env\.PAWL_DB/],
  ['a replaced class', () => vi.stubGlobal('Response', class {}), /changed Response/],
  ['fake timers', () => vi.useFakeTimers(), /changed setTimeout/],
])('the check after each test file reports %s', async (_, leave, report) => {
  onTestFinished(() => void vi.unstubAllEnvs().unstubAllGlobals().useRealTimers());
  const findLeftovers = watchLeftovers();
  await leave();
  expect(await findLeftovers(0)).toContainEqual(expect.stringMatching(report));
});

it('that check accepts a closed client, and ends the retries of once after an outage', async () => {
  const findLeftovers = watchLeftovers();
  const pawl = await connect(memoryEngine());
  await pawl.withLock('x', () => {});
  await pawl.close();
  const fail = () => Promise.reject(new Error('down'));
  const store = { ...memoryOnceStore(), begin: fail, forget: fail };
  await expect(once(store, 'k', expect.unreachable, { onCrash: 'refuse' })).rejects.toThrow('down');
  expect(await findLeftovers()).toEqual([]);
});

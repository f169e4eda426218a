/** The write that records the start of a run gets no response, and reaches the store after its call has failed. */

import { expect, it, vi } from 'vitest';
import { memoryOnceStore } from '../../src/once/index.ts';
import { runOnce } from '../../src/once/once.ts';
import { UnusedRuns } from '../../src/once/unused-runs.ts';
import { SimulatedClock } from '../../src/testing/index.ts';

/** Fails a payment in an outage, delivers its start `lateMs` after the end of the outage, and lets `runMs` pass. */
async function afterLateStart(outageMs: number, lateMs: number) {
  const clock = new SimulatedClock();
  const [unused, store] = [new UnusedRuns(clock), memoryOnceStore(clock)];
  const pay = (through = store) => runOnce(unused, through, 'order', () => 'paid', { onCrash: 'refuse' });
  const timeOut = () => Promise.reject(new Error('The query has timed out.'));
  const endMs = clock.monotonicMs() + outageMs;
  const begin = vi.fn(timeOut);
  const forget = (key, run) => (clock.monotonicMs() < endMs ? timeOut() : store.forget(key, run));

  await expect(pay({ ...store, begin, forget })).rejects.toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
  await clock.advance(outageMs + lateMs);
  expect(store.begin(...begin.mock.lastCall)).toMatchObject({ state: 'begun' });
  await clock.advance(60_000);
  return { store, pay };
}

it.each([0, 20_000])(
  'G5: frees a key whose start arrives 3 seconds after an outage of %i ms',
  async (outageMs) => {
    const { pay } = await afterLateStart(outageMs, 3000);
    expect(await pay()).toBe('paid');
  },
);

it('O2: blocks and lists a key whose start arrives after the last cleanup', async () => {
  const { store, pay } = await afterLateStart(20_000, 30_000);
  await expect(pay()).rejects.toMatchObject({ code: 'PAWL_ONCE_UNFINISHED' });
  expect(store.unfinished()).toMatchObject([{ key: 'order' }]);
});

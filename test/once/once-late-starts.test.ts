/** The write that records the start of a run gets no response, and reaches the store after its call has failed. */

import { describe, expect, it, vi } from 'vitest';
import { memoryOnceStore } from '../../src/once/index.ts';
import { runOnce } from '../../src/once/once.ts';
import { UnusedRuns } from '../../src/once/unused-runs.ts';
import { sleep } from '../../src/runtime/clock.ts';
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
  await clock.advance(90_000);
  return { store, pay };
}

it.each([0, 20_000])(
  'G5: frees a key whose start arrives 3 seconds after an outage of %i ms',
  async (outageMs) => {
    const { pay } = await afterLateStart(outageMs, 3000);
    expect(await pay()).toBe('paid');
  },
);

describe('in a busy service', () => {
  /** A database that is down, and takes 100 ms to say so. `crash` is a start that it has committed without a response. */
  function setUp() {
    const clock = new SimulatedClock();
    const [unused, records] = [new UnusedRuns(clock), memoryOnceStore(clock)];
    let isDown = true;
    const failure = (code) => Promise.reject(Object.assign(new Error(code), { code }));
    const forget = (key, run) =>
      isDown ? sleep(clock, 100).then(() => failure('ECONNREFUSED')) : records.forget(key, run);
    const pay = (key, begin) =>
      runOnce(unused, { ...records, begin, forget }, key, () => 'paid', { onCrash: 'refuse' }).catch(
        () => {},
      );
    const crash = (key) => pay(key, (...args) => records.begin(...args) && failure('ECONNRESET'));
    async function flood(code: string) {
      for (let id = 0; id < 2000; id += 1)
        await pay(`later ${id}`, () => failure(code)).then(() => clock.advance(5));
    }
    async function blockedAfterwards() {
      isDown = false;
      await clock.advance(10_000);
      return records.list();
    }
    return { crash, flood, blockedAfterwards };
  }

  it('G5: frees the keys that reached the store, however many calls fail after them', async () => {
    const { crash, flood, blockedAfterwards } = setUp();
    for (let id = 0; id < 48; id += 1) await crash(`order ${id}`);
    await flood('ECONNRESET');
    expect(await blockedAfterwards()).toEqual([]);
  });

  it('G5: frees the keys of a second break, while the calls that got no connection are still queued', async () => {
    const { crash, flood, blockedAfterwards } = setUp();
    await flood('ECONNREFUSED');
    await crash('order');
    await flood('ECONNREFUSED');
    expect(await blockedAfterwards()).toEqual([]);
  });
});

it('O2: blocks and lists a key whose start arrives after the last cleanup', async () => {
  const { store, pay } = await afterLateStart(20_000, 30_000);
  await expect(pay()).rejects.toMatchObject({ code: 'PAWL_ONCE_UNFINISHED' });
  expect(store.unfinished()).toMatchObject([{ key: 'order' }]);
});

/** When a call with `'repeat'` may take over a run that looks crashed, in simulated time. */

import { describe, expect, it, vi } from 'vitest';
import { FenceUsageError } from '../../src/errors/fence-errors.ts';
import { memoryOnceStore, mysqlOnceStore, once, postgresOnceStore } from '../../src/once/index.ts';
import { runOnce } from '../../src/once/once.ts';
import { UnusedRuns } from '../../src/once/unused-runs.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { SimulatedClock } from '../../src/testing/index.ts';

const RUNNING = 'PAWL_ONCE_RUNNING';
const refused = () =>
  Promise.reject(Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' }));

/** Two processes share a database. During an outage, its calls fail or wait for the end. */
function setUp(during: 'fail' | 'wait' = 'fail') {
  const clock = new SimulatedClock();
  const records = memoryOnceStore(clock);
  let upMs = 0;
  const reach =
    (method: string) =>
    async (...args) => {
      const leftMs = upMs - clock.monotonicMs();
      if (leftMs > 0) await (during === 'wait' && method === 'begin' ? sleep(clock, leftMs) : refused());
      return records[method](...args);
    };
  const newProcess = () => {
    const store = Object.fromEntries(Object.keys(records).map((method) => [method, vi.fn(reach(method))]));
    const unused = new UnusedRuns(clock);
    const call = (operation, options = {}) =>
      runOnce(unused, store, 'export', operation, { onCrash: 'repeat', ...options }).catch(
        ({ code }) => code,
      );
    return { store, call };
  };
  const goDown = (ms: number) => (upMs = clock.monotonicMs() + ms);
  return { clock, goDown, first: newProcess(), second: newProcess() };
}

const fail = () => Promise.reject(new Error('The provider has timed out.'));

describe('after a long outage', () => {
  it.each([
    ['fail', {}],
    ['fail', { input: 1 }],
    ['wait', {}],
  ] as const)(
    'O2: retries that %s during it leave a living run alone, with the options %j',
    async (during, options) => {
      const { clock, goDown, first, second } = setUp(during);
      const again = vi.fn();
      void first.call(() => sleep(clock, 200_000).then(() => 'first'), options);
      await clock.advance(1000);
      goDown(120_000);
      let result;
      void (async () => {
        while (result !== 'first' && again.mock.calls.length === 0)
          [result] = [await second.call(again, options), await sleep(clock, 500)];
      })();
      await clock.advance(201_000);
      expect(again).not.toHaveBeenCalled();
      expect(result).toBe('first');
    },
  );

  it('O2: a run that had failed is repeated 15 seconds later, and a call with waitMs waits for that', async () => {
    const { clock, goDown, first, second } = setUp();
    await first.call(fail);
    goDown(1);
    expect(await second.call(() => 'again')).toBe('PAWL_ENGINE_UNAVAILABLE');
    await clock.advance(1);
    const [impatient, patient] = [2000, 20_000].map((waitMs) => second.call(() => 'again', { waitMs }));
    expect(await second.call(() => 'again')).toBe(RUNNING);
    await clock.advance(15_000);
    expect([await impatient, await patient]).toEqual([RUNNING, 'again']);
  });

  it('O2: a script whose database is slow to wake up still repeats a run that had failed', async () => {
    const { clock, goDown, first, second } = setUp('wait');
    await first.call(fail);
    goDown(10_000);
    const retry = second.call(() => 'again');
    await clock.advance(25_000);
    expect(await retry).toBe('again');
  });
});

describe('a process that has made no call for a while', () => {
  /** The second process uses the store, and then stays quiet through an outage that outlasts a run's 90 seconds. */
  async function afterOutage(
    operation: (clock: SimulatedClock) => unknown,
    { options = {}, dies = false } = {},
  ) {
    const { clock, goDown, first, second } = setUp();
    void first.call(() => operation(clock), options);
    await clock.advance(1000);
    await second.call(() => 'too early', { onCrash: 'refuse' });
    if (dies) first.store.renew.mockImplementation(async () => {});
    goDown(100_000);
    await clock.advance(100_000);
    const ended = vi.fn();
    void second.call(() => 'again').then(ended);
    await clock.advance(1);
    return { clock, ended };
  }
  const hang = () => new Promise(() => {});

  it('O2: leaves a living run alone just after an outage that it has missed', async () => {
    const { clock, ended } = await afterOutage(hang);
    await clock.advance(10_000);
    expect(ended).toHaveBeenCalledWith(RUNNING);
  });

  it('O2: still repeats a crashed run in one call, 10 seconds later', async () => {
    const { clock, ended } = await afterOutage(hang, { dies: true });
    expect(ended).not.toHaveBeenCalled();
    await clock.advance(11_000);
    expect(ended).toHaveBeenCalledWith('again');
  });

  it("O2: doesn't wait for a run that has thrown or exceeded its runMs", async () => {
    expect((await afterOutage(fail)).ended).toHaveBeenCalledWith('again');
    expect((await afterOutage(hang, { options: { runMs: 5000 } })).ended).toHaveBeenCalledWith('again');
  });

  it("O2: doesn't wait if it is new, because a short-lived function could then never repeat a run", async () => {
    const { clock, first, second } = setUp();
    first.store.renew.mockImplementation(async () => {});
    void first.call(hang);
    await clock.advance(100_000);
    expect(await second.call(() => 'again')).toBe('again');
  });
});

describe('a run that has failed is repeated immediately', () => {
  it('O2: after a broken connection, if the store has responded shortly before', async () => {
    const { clock, first } = setUp();
    await first.call(fail);
    await clock.advance(44_000);
    first.store.begin.mockImplementationOnce(refused);
    expect([await first.call(fail), await first.call(() => 'again')]).toEqual([
      'PAWL_ENGINE_UNAVAILABLE',
      'again',
    ]);
  });

  it('O2: after an error that is no outage', async () => {
    const { first, second } = setUp();
    await first.call(fail);
    second.store.begin.mockRejectedValueOnce(new FenceUsageError('export', 'This key is too long.'));
    expect([await second.call(fail), await second.call(() => 'again')]).toEqual([
      'PAWL_FENCE_USAGE',
      'again',
    ]);
  });
});

it.each([postgresOnceStore, mysqlOnceStore])(
  "O2: rejects 'repeat' without runMs before it sends anything, on a client that can't renew (%#)",
  async (storeOn) => {
    const query = vi.fn();
    await expect(once(storeOn({ query }), 'export', () => 1, { onCrash: 'repeat' })).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining('needs a runMs'),
    });
    expect(query).not.toHaveBeenCalled();
  },
);

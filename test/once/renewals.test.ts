import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, vi } from 'vitest';
import { memoryOnceStore, sqliteOnceStore } from '../../src/once/index.ts';
import { runOnce } from '../../src/once/once.ts';
import { TIMEOUT_MS } from '../../src/once/statement-queue.ts';
import { UnusedRuns } from '../../src/once/unused-runs.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { SimulatedClock } from '../../src/testing/index.ts';

/* How a run renews itself, in simulated time. `once-renewals.long.test.ts` has the locked rows of real servers. */

const RUNNING = 'PAWL_ONCE_RUNNING';
const never = () => new Promise(() => {});

/** @param wrap replaces methods of the store that `start` uses. `retry` is another process, which has the real store. */
function setUp(wrap = (_records, _wait) => ({})) {
  const clock = new SimulatedClock();
  const [unused, records] = [new UnusedRuns(clock), memoryOnceStore(clock)];
  const wait = (ms: number) => sleep(clock, ms);
  const store = { ...records, renew: vi.fn(records.renew), ...wrap(records, wait) };
  const call = (through, key, operation, options) =>
    runOnce(unused, through, key, operation, { onCrash: 'repeat', ...options }).catch(({ code }) => code);
  return {
    clock,
    store,
    wait,
    start: (operation, options = {}, key = 'k') => call(store, key, operation, options),
    retry: (options = {}, key = 'k') => call(records, key, () => 'again', options),
  };
}

describe('a run of once', () => {
  it.each(['repeat', 'refuse'])(
    "O1: stays running for a day with '%s', and then records its result",
    async (onCrash) => {
      const { clock, wait, start, retry } = setUp();
      void start(() => wait(86_400_000).then(() => 'first'), { onCrash });
      await clock.advance(86_399_000);
      expect(await retry({ onCrash })).toBe(RUNNING);
      await clock.advance(1000);
      expect(await retry({ onCrash })).toBe('first');
    },
  );

  it('O2: counts as crashed 90 seconds after its last renewal', async () => {
    const { clock, store, start, retry } = setUp();
    void start(never);
    await clock.advance(100_000);
    store.renew.mockRejectedValue(new Error('The process is cut off.'));
    await clock.advance(89_000);
    expect(await retry()).toBe(RUNNING);
    await clock.advance(1000);
    expect(await retry()).toBe('again');
  });

  it.each([
    ['its runMs', {}, { runMs: 30_000 }, 30_000],
    ['90 seconds on a store without renew', { renew: undefined }, {}, 90_000],
  ])('O2: counts as crashed after %s, even if it is alive', async (_, methods, options, limitMs) => {
    const { clock, start, retry } = setUp(() => methods);
    void start(never, options);
    await clock.advance(limitMs);
    expect(await retry()).toBe('again');
  });

  it('sends no renewal if it takes less than 5 seconds', async () => {
    const { clock, store, wait, start } = setUp();
    void start(() => wait(4999));
    await clock.advance(60_000);
    expect(store.renew).not.toHaveBeenCalled();
  });

  it('O1: shares its renewals with the other long runs', async () => {
    const { clock, store, start } = setUp();
    for (let id = 0; id < 600; id += 1) {
      void start(never, {}, `k${id}`);
      await clock.advance(70);
    }
    store.renew.mockClear();
    await clock.advance(120_000);
    expect(store.renew.mock.calls.length).toBeLessThanOrEqual((2 * 120_000) / 2500);
    expect(store.unfinished()).toEqual([]);
  });

  it('O1: is renewed immediately after a slow start', async () => {
    const { clock, start, retry } = setUp((records, wait) => ({
      begin: (...args) => Promise.all([records.begin(...args), wait(88_000)]).then(([state]) => state),
    }));
    void start(never);
    await clock.advance(91_000);
    expect(await retry()).toBe(RUNNING);
  });

  it('O1: is renewed while its result waits for the store', async () => {
    const { clock, start, retry } = setUp(() => ({ finish: never }));
    void start(() => 'first');
    await clock.advance(100_000);
    expect(await retry()).toBe(RUNNING);
  });

  it('O1: gets past one renewal that hangs, but lets no more than two pile up', async () => {
    const { clock, store, start, retry } = setUp();
    store.renew.mockImplementationOnce(never);
    void start(never);
    await clock.advance(100_000);
    expect(await retry()).toBe(RUNNING);
    store.renew.mockClear().mockImplementation(never);
    await clock.advance(100_000);
    expect(store.renew).toHaveBeenCalledOnce();
  });

  it('O1: outlasts dead connections, on which its renewals only fail after the timeout', async () => {
    const { clock, store, wait, start, retry } = setUp();
    const timeOut = () => wait(TIMEOUT_MS).then(() => Promise.reject(new Error('The connection is dead.')));
    store.renew.mockImplementationOnce(timeOut).mockImplementationOnce(timeOut);
    void start(never);
    for (let second = 0; second < 120; second += 1) {
      await clock.advance(1000);
      expect(await retry()).toBe(RUNNING);
    }
  });

  it("O2: doesn't stay blocked by a renewal that arrives after its error", async () => {
    const { clock, wait, start, retry } = setUp((records, wait) => ({
      renew: (...args) => wait(2000).then(() => records.renew(...args)),
    }));
    void start(() => wait(6000).then(() => Promise.reject(new Error('The provider has timed out.'))));
    await clock.advance(7000);
    expect(await retry()).toBe('again');
  });
});

describe('a renewal on SQLite', () => {
  const RUN = [{ key: 'k', run: 'one' }];

  function crashedIn(db: DatabaseSync) {
    const store = sqliteOnceStore(db);
    store.begin('k', 'one', { runMs: -1, takeOver: false });
    return store;
  }

  it("O6: doesn't join the application's transaction", () => {
    using db = new DatabaseSync(':memory:');
    const store = crashedIn(db);
    db.exec('BEGIN');
    store.renew(RUN, 60_000);
    expect(store.unfinished()).toEqual(RUN);
  });

  it('gives up on another writer instead of blocking the event loop, and restores the busy timeout', () => {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'pawl-once-'));
    const path = join(folder.path, 'app.db');
    using db = new DatabaseSync(path, { timeout: 600_000 });
    using writer = new DatabaseSync(path);
    const store = crashedIn(db);
    writer.exec('BEGIN IMMEDIATE');
    expect(() => store.renew(RUN, 60_000)).toThrow('locked');
    expect(db.prepare('PRAGMA busy_timeout').get().timeout).toBe(600_000);
  });
});

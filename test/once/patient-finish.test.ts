import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { FenceUsageError } from '../../src/errors/fence-errors.ts';
import { systemClock } from '../../src/index.ts';
import { memoryOnceStore, once, sqliteOnceStore } from '../../src/once/index.ts';
import { finishPatiently } from '../../src/once/patient-finish.ts';
import { withTraits } from '../../src/once/traits.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { resetWarnings } from '../../src/runtime/warnings.ts';
import { SimulatedTime } from '../../src/testing/index.ts';
import { allowWarning, expectWarning } from '../support/warnings.ts';

/* How `once` waits to record a result. `test/libraries/once-failovers.test.ts` has the outages of real servers. */

const REFUSE = { onCrash: 'refuse' } as const;
const UNRECORDED = { code: 'PAWL_ONCE_UNRECORDED' };
const READ_ONLY = new Error('The database is read-only.');
const RESET = Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' });

/** Records the result 1 in simulated time. Each attempt that starts before `outageMs` fails after `hangMs`. */
async function finishDuring(outageMs, { error = READ_ONLY, hangMs = 0, isPool = true, ...options } = {}) {
  const time = new SimulatedTime();
  const clock = time.clock();
  const startMs = clock.monotonicMs();
  const now = () => clock.monotonicMs() - startMs;
  const [attemptsMs, reports] = [[], []];
  async function finish(_key, text) {
    attemptsMs.push(now());
    if (now() >= outageMs) return text;
    await sleep(clock, hangMs);
    throw error;
  }
  const onUnrecorded = (...args) => reports.push([now(), ...args]);
  const all = { run: 'r', onUnrecorded, ...options };
  const store = withTraits({ isOutsideTransactions: () => isPool }, { finish });
  const call = finishPatiently(clock, store, 'k', '1', all)
    .catch((thrown) => thrown)
    .then((outcome) => ({ outcome, endMs: now(), attemptsMs, reports }));
  await time.advance(600_000);
  return call;
}

/** A store whose first `finish` fails, after it has called `meanwhile` with the real store. */
function failingOnce(meanwhile = (_store, ..._args) => {}) {
  const store = memoryOnceStore();
  const finish = vi.fn(store.finish).mockImplementationOnce((...args) => {
    meanwhile(store, ...args);
    throw READ_ONLY;
  });
  return withTraits({ isOutsideTransactions: () => true }, { ...store, finish });
}

describe('while once records a result', () => {
  it('O7: outlasts an error that it does not recognize, and reports the result after 5 seconds', async () => {
    expect(await finishDuring(119_000)).toMatchObject({ outcome: '1', reports: [[5000, 'k', '1']] });
  });

  it('O7: reports after 5 seconds of a hanging attempt, and tries again after it', async () => {
    const seen = await finishDuring(60_000, { hangMs: 60_000 });
    expect(seen).toMatchObject({ outcome: '1', attemptsMs: [0, 60_000], reports: [[5000, 'k', '1']] });
  });

  it('O7: reports nothing if the quick retries are enough', async () => {
    expect(await finishDuring(3000, { error: RESET })).toMatchObject({
      outcome: '1',
      reports: [],
    });
  });

  it.each([
    ['two minutes', {}, 120_000],
    ['keepMs', { keepMs: 7500 }, 8000],
  ])('O7: starts no attempt after %s', async (_, options, lastMs) => {
    const { outcome, endMs, attemptsMs } = await finishDuring(1e9, options);
    expect([outcome, attemptsMs.at(-1), endMs]).toEqual([READ_ONLY, lastMs - 1000, lastMs]);
  });

  it.each([
    [
      'a missing privilege',
      { error: new FenceUsageError('pawl_once', 'This database user may not use the table.') },
    ],
    ['a constraint', { error: Object.assign(new Error('violates check constraint'), { code: '23514' }) }],
    ['a closed pool', { error: new Error('Cannot use a pool after calling end on the pool') }],
    ['a single connection', { error: READ_ONLY, isPool: false }],
  ])("O7: doesn't wait for %s", async (_, options) => {
    expect(await finishDuring(1e9, options)).toMatchObject({
      outcome: options.error,
      endMs: 0,
      reports: [[0, 'k', '1']],
    });
  });

  it('O7: warns with the key, but without the result, if there is no onUnrecorded', async () => {
    expectWarning(
      'PAWL_ONCE_UNRECORDED',
      /^The operation "k" has happened in run r, but its result is not recorded yet\D*$/,
    );
    expect((await finishDuring(9000, { onUnrecorded: undefined })).outcome).toBe('1');
  });

  it.each([
    ['throws', () => JSON.parse('')],
    ['rejects', () => Promise.reject(new Error('The log is full.'))],
    ['hangs', () => new Promise(() => {})],
  ])('O7: keeps trying if onUnrecorded %s', async (_, onUnrecorded) => {
    allowWarning('PAWL_ONCE_UNRECORDED', 'not recorded yet');
    expect((await finishDuring(9000, { onUnrecorded })).outcome).toBe('1');
  });
});

describe('once', () => {
  it('O2: runs the operation once for concurrent calls', async () => {
    const [store, charge] = [failingOnce(), vi.fn(() => 1)];
    const calls = [1, 2, 3].map(() => once(store, 'k', charge, REFUSE).catch(({ code }) => code));
    expect(await Promise.all(calls)).toEqual([1, 'PAWL_ONCE_RUNNING', 'PAWL_ONCE_RUNNING']);
    expect(charge).toHaveBeenCalledOnce();
  });

  it("O7: doesn't retry a failed start", async () => {
    const begin = vi.fn(() => Promise.reject(RESET));
    const call = once({ ...memoryOnceStore(), begin }, 'k', expect.unreachable, {
      ...REFUSE,
      onCrash: 'repeat',
    });
    await expect(call).rejects.toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
    expect(begin).toHaveBeenCalledOnce();
  });

  it('O2: applies didNothing and keepMs', async () => {
    const [store, options] = [failingOnce(), { ...REFUSE, didNothing: () => true, keepMs: 600_000 }];
    await expect(once(store, 'k', () => Promise.reject(RESET), options)).rejects.toBe(RESET);
    expect(await once(store, 'k', () => 1, options)).toBe(1);
    expect(store.finish.mock.lastCall.slice(0, 3)).toEqual(['k', '1', 600_000]);
  });

  it("O5: passes on a nested once's error, and doesn't record its result, even under the same key", async () => {
    const store = memoryOnceStore();
    const nested = () =>
      once({ ...memoryOnceStore(), finish: () => Promise.reject(READ_ONLY) }, 'k', () => 1, REFUSE);
    await expect(once(store, 'k', nested, REFUSE)).rejects.toMatchObject(UNRECORDED);
    expect(store.unfinished()).toMatchObject([{ key: 'k' }]);
  });

  it.each([
    ['works', memoryOnceStore],
    ['fails', failingOnce],
  ])('O5: puts a result without a JSON form into its error if the store %s', async (_, open) => {
    const onUnrecorded = vi.fn();
    const call = once(open(), 'k', () => 1n, { ...REFUSE, onUnrecorded });
    await expect(call).rejects.toMatchObject({ ...UNRECORDED, value: 1n });
    expect(onUnrecorded).not.toHaveBeenCalled();
  });

  it.each([
    [undefined, undefined],
    [new Date(0), '1970-01-01T00:00:00.000Z'],
    [new Map([[1, 2]]), new Map([[1, 2]])],
  ])('O7: returns %o if only the response was lost', async (result, returned) => {
    if (result instanceof Map) expectWarning('PAWL_ONCE_PARTIAL_RESULT', 'Map');
    const [store, onUnrecorded] = [failingOnce((real, ...args) => real.finish(...args)), vi.fn()];
    expect(await once(store, 'k', () => result, { ...REFUSE, onUnrecorded })).toEqual(returned);
    expect(onUnrecorded).not.toHaveBeenCalled();
  });

  it('O7: accepts another spelling of its own result', async () => {
    const store = failingOnce((real) => real.finish('k', '{ "b": 2, "a": 1 }'));
    expect(await once(store, 'k', () => ({ a: 1, b: 2 }), REFUSE)).toEqual({ a: 1, b: 2 });
  });

  it.each([
    ['2', 2],
    ['', undefined],
  ])('O7: reports its result and warns if the key got %j meanwhile', async (other, stored) => {
    resetWarnings();
    expectWarning('PAWL_ONCE_UNRECORDED', 'may have happened twice');
    const [store, onUnrecorded] = [memoryOnceStore(), vi.fn()];
    function charge() {
      store.finish('k', other);
      return 1;
    }
    expect(await once(store, 'k', charge, { ...REFUSE, onUnrecorded })).toBe(stored);
    expect(onUnrecorded.mock.calls).toEqual([['k', '1']]);
  });

  it.each([
    [{ ...REFUSE, onUnrecorded: 'log' }, 'onUnrecorded must be a function'],
    [{ ...REFUSE, waitMs: '2000' }, 'waitMs option'],
    [{ ...REFUSE, waitMs: -1 }, 'waitMs option'],
    [{ ...REFUSE, waitms: 1 }, 'waitMs'],
    [{ ...REFUSE, signal: AbortSignal.abort() }, 'signal'],
  ])('C5: rejects the options %j before it runs the operation', async (options, text) => {
    await expect(once(memoryOnceStore(), 'k', expect.unreachable, options)).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining(text),
    });
  });

  it('O7: leaves no timer behind', async () => {
    const timers = new Set();
    const spy = vi.spyOn(systemClock, 'setTimer').mockImplementation((_, fire) => {
      timers.add(fire);
      return { cancel: () => timers.delete(fire) };
    });
    await once(memoryOnceStore(), 'k', () => 1, REFUSE).finally(() => spy.mockRestore());
    expect([...timers]).toEqual([]);
  });
});

describe('once on SQLite', () => {
  function open() {
    const db = new DatabaseSync(':memory:');
    onTestFinished(() => db.close());
    return { db, store: sqliteOnceStore(db) };
  }

  it("O6: doesn't hide a rollback", async () => {
    const { db, store } = open();
    const operation = () =>
      db.exec(`BEGIN; CREATE TRIGGER t BEFORE UPDATE ON pawl_once BEGIN SELECT RAISE(ROLLBACK, 'no'); END`);
    await expect(once(store, 'k', operation, REFUSE)).rejects.toMatchObject(UNRECORDED);
  });
});

describe('a store on a pool', () => {
  it.each([
    ['the store', (store) => store],
    ['an object that inherits from the store', (store) => Object.create(store)],
    ['a copy of the store', (store) => ({ ...store })],
    [
      'a tracing proxy',
      (store) =>
        new Proxy(store, {
          get:
            (_, name) =>
            async (...args) =>
              store[`${name}`](...args),
        }),
    ],
  ])('O7: keeps its patience as %s', async (_, wrap) => {
    expect(await once(wrap(failingOnce()), 'k', () => 1, REFUSE)).toBe(1);
  });
});

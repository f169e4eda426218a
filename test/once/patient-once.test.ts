import { getEventListeners } from 'node:events';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { FenceUsageError } from '../../src/errors/fence-errors.ts';
import { systemClock } from '../../src/index.ts';
import { memoryOnceStore, once, patientOnce, sqliteOnceStore } from '../../src/once/index.ts';
import { finishPatiently } from '../../src/once/patient-finish.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { SimulatedTime } from '../../src/testing/index.ts';
import { expectWarning } from '../support/warnings.ts';

/* The timing and the decisions of `patientOnce`. `test/libraries/once-failovers.test.ts` has the outages of real servers. */

const REFUSE = { onCrash: 'refuse' } as const;
const PATIENT = { ...REFUSE, onUnrecorded() {} };
const UNRECORDED = { code: 'PAWL_ONCE_UNRECORDED' };
const READ_ONLY = new Error('The database is read-only.');
const RESET = Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' });

/** Records the result 1 in simulated time. Each attempt that starts before `outageMs` fails after `hangMs`. */
async function finishDuring(outageMs, { error = READ_ONLY, hangMs = 0, abortMs = 1e9, ...options } = {}) {
  const time = new SimulatedTime();
  const clock = time.clock();
  const startMs = clock.monotonicMs();
  const now = () => clock.monotonicMs() - startMs;
  const [attemptsMs, reports, shutdown] = [[], [], new AbortController()];
  clock.setTimer(abortMs, () => shutdown.abort());
  async function finish(_key, text) {
    attemptsMs.push(now());
    if (now() >= outageMs) return text;
    await sleep(clock, hangMs);
    throw error;
  }
  const onUnrecorded = (...args) => reports.push([now(), ...args]);
  const all = { waitMs: 120_000, signal: shutdown.signal, onUnrecorded, ...options };
  const call = finishPatiently(clock, { finish }, 'k', '1', all)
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
  return { ...store, finish };
}

describe('while patientOnce records a result', () => {
  it('O7: outlasts an error that once gives up on, and reports the result immediately', async () => {
    expect(await finishDuring(119_000)).toMatchObject({ outcome: '1', reports: [[0, 'k', '1']] });
  });

  it('O7: reports after 5 seconds of a hanging attempt, and only starts waitMs after that attempt', async () => {
    const seen = await finishDuring(60_000, { hangMs: 60_000, waitMs: 1000 });
    expect(seen).toMatchObject({ outcome: '1', attemptsMs: [0, 60_000], reports: [[5000, 'k', '1']] });
  });

  it('O7: reports nothing if the retries of once are enough, which an aborted signal leaves alone', async () => {
    expect(await finishDuring(3000, { error: RESET, abortMs: 0 })).toMatchObject({
      outcome: '1',
      reports: [],
    });
  });

  it.each(['waitMs', 'keepMs', 'abortMs'])(
    'O7: starts no attempt after %s, and ends within a second',
    async (limit) => {
      const { outcome, endMs, attemptsMs } = await finishDuring(1e9, { [limit]: 7500 });
      expect([outcome, attemptsMs.at(-1), endMs]).toEqual([READ_ONLY, 7000, 8000]);
    },
  );

  it("O7: doesn't wait for a missing privilege", async () => {
    const error = new FenceUsageError('pawl_once', 'This database user may not use the table.');
    expect(await finishDuring(1e9, { error })).toMatchObject({
      outcome: error,
      endMs: 0,
      reports: [[0, 'k', '1']],
    });
  });

  it.each([
    ['throws', () => JSON.parse('')],
    ['rejects', () => Promise.reject(new Error('The log is full.'))],
    ['hangs', () => new Promise(() => {})],
  ])('O7: keeps trying if onUnrecorded %s', async (_, onUnrecorded) => {
    expect((await finishDuring(9000, { onUnrecorded })).outcome).toBe('1');
  });
});

describe('patientOnce', () => {
  it.each([
    [{}, 480_000],
    [{ runMs: 20_000, waitMs: 1000 }, 321_000],
    [{ runMs: Number.MAX_SAFE_INTEGER }, Number.MAX_SAFE_INTEGER],
  ])('O1: with %j, keeps other calls out for %i ms', async (options, totalMs) => {
    let nowMs = 0;
    const store = memoryOnceStore({ monotonicMs: () => nowMs });
    void patientOnce(store, 'k', () => new Promise(() => {}), { ...PATIENT, ...options });
    const codeAt = (ms) => {
      nowMs = ms;
      return once(store, 'k', expect.unreachable, REFUSE).catch(({ code }) => code);
    };
    expect(await codeAt(totalMs - 1)).toBe('PAWL_ONCE_RUNNING');
    expect(await codeAt(totalMs)).toBe('PAWL_ONCE_UNFINISHED');
  });

  it('O2: runs the operation once for concurrent calls', async () => {
    const [store, charge] = [failingOnce(), vi.fn(() => 1)];
    const calls = [1, 2, 3].map(() => patientOnce(store, 'k', charge, PATIENT).catch(({ code }) => code));
    expect(await Promise.all(calls)).toEqual([1, 'PAWL_ONCE_RUNNING', 'PAWL_ONCE_RUNNING']);
    expect(charge).toHaveBeenCalledOnce();
  });

  it("O7: doesn't retry a failed start", async () => {
    const begin = vi.fn(() => Promise.reject(RESET));
    const call = patientOnce({ ...memoryOnceStore(), begin }, 'k', expect.unreachable, {
      ...PATIENT,
      onCrash: 'repeat',
    });
    await expect(call).rejects.toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
    expect(begin).toHaveBeenCalledOnce();
  });

  it('O2: applies didNothing and keepMs', async () => {
    const [store, options] = [failingOnce(), { ...PATIENT, didNothing: () => true, keepMs: 600_000 }];
    await expect(patientOnce(store, 'k', () => Promise.reject(RESET), options)).rejects.toBe(RESET);
    expect(await patientOnce(store, 'k', () => 1, options)).toBe(1);
    expect(store.finish).toHaveBeenLastCalledWith('k', '1', 600_000);
  });

  it("O5: passes on a nested once's error, and doesn't record its result, even under the same key", async () => {
    const store = memoryOnceStore();
    const nested = () => once(failingOnce(), 'k', () => 1, REFUSE);
    await expect(patientOnce(store, 'k', nested, PATIENT)).rejects.toMatchObject(UNRECORDED);
    expect(store.unfinished()).toMatchObject([{ key: 'k' }]);
  });

  it.each([
    ['works', memoryOnceStore],
    ['fails', failingOnce],
  ])('O5: puts a result without a JSON form into its error if the store %s', async (_, open) => {
    const onUnrecorded = vi.fn();
    const call = patientOnce(open(), 'k', () => 1n, { ...REFUSE, onUnrecorded });
    await expect(call).rejects.toMatchObject({ ...UNRECORDED, value: 1n });
    expect(onUnrecorded).not.toHaveBeenCalled();
  });

  it.each([
    [undefined, undefined, ''],
    [new Date(0), '1970-01-01T00:00:00.000Z', '"1970-01-01T00:00:00.000Z"'],
    [new Map([[1, 2]]), new Map([[1, 2]]), expect.stringMatching(/^\{"pawl:dropped":.*\}$/)],
  ])('O7: returns %o as once would if only the response was lost', async (result, returned, json) => {
    if (result instanceof Map) expectWarning('PAWL_ONCE_PARTIAL_RESULT', 'Map');
    const [store, onUnrecorded] = [failingOnce((real, ...args) => real.finish(...args)), vi.fn()];
    expect(await patientOnce(store, 'k', () => result, { ...REFUSE, onUnrecorded })).toEqual(returned);
    expect(onUnrecorded.mock.calls).toEqual([['k', json]]);
  });

  it('O7: accepts another spelling of its own result', async () => {
    const store = failingOnce((real) => real.finish('k', '{ "b": 2, "a": 1 }'));
    expect(await patientOnce(store, 'k', () => ({ a: 1, b: 2 }), PATIENT)).toEqual({ a: 1, b: 2 });
  });

  it.each(['2', ''])('O7: reports its result and throws if the key got %j meanwhile', async (other) => {
    const [store, onUnrecorded] = [memoryOnceStore(), vi.fn()];
    function charge() {
      store.finish('k', other);
      return 1;
    }
    await expect(patientOnce(store, 'k', charge, { ...REFUSE, onUnrecorded })).rejects.toMatchObject({
      ...UNRECORDED,
      value: 1,
      message: expect.stringContaining('may have happened twice'),
    });
    expect(onUnrecorded.mock.calls).toEqual([['k', '1']]);
  });

  it.each([
    [undefined, 'patientOnce needs an onUnrecorded'],
    [REFUSE, 'patientOnce needs an onUnrecorded'],
    [{ ...PATIENT, onCrash: undefined }, 'patientOnce needs an onCrash'],
    [{ ...PATIENT, waitMs: '2000' }, 'waitMs option'],
    [{ ...PATIENT, waitMs: -1 }, 'waitMs option'],
    [{ ...PATIENT, waitms: 1 }, 'waitMs'],
    [{ ...PATIENT, runMs: 0 }, 'runMs'],
    [{ ...PATIENT, signal: new AbortController() }, 'controller.signal'],
  ])('C5: rejects the options %j before it runs the operation', async (options, text) => {
    await expect(patientOnce(memoryOnceStore(), 'k', expect.unreachable, options)).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining(text),
    });
  });

  it('C5: names itself if its arguments are in the wrong order', async () => {
    await expect(patientOnce('k', () => 1, PATIENT)).rejects.toThrow('The order is patientOnce(store,');
  });

  it('O7: leaves no timer or listener behind', async () => {
    const [timers, { signal }] = [new Set(), new AbortController()];
    const spy = vi.spyOn(systemClock, 'setTimer').mockImplementation((_, fire) => {
      timers.add(fire);
      return { cancel: () => timers.delete(fire) };
    });
    await patientOnce(memoryOnceStore(), 'k', () => 1, { ...PATIENT, signal }).finally(() =>
      spy.mockRestore(),
    );
    expect([...timers, ...getEventListeners(signal, 'abort')]).toEqual([]);
  });
});

describe('patientOnce on SQLite', () => {
  function open() {
    const db = new DatabaseSync(':memory:');
    onTestFinished(() => db.close());
    return { db, store: sqliteOnceStore(db) };
  }

  it('O7: sends the same statements as once', async () => {
    async function statementsOf(call, options) {
      const { db, store } = open();
      const spies = [vi.spyOn(db, 'exec'), vi.spyOn(db, 'prepare')];
      await call(store, 'k', () => 1, options);
      return spies.map((spy) => spy.mock.calls);
    }
    expect(await statementsOf(patientOnce, PATIENT)).toEqual(await statementsOf(once, REFUSE));
  });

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
  ])("O6: doesn't hide a rollback when it is given %s", async (_, wrap) => {
    expectWarning('PAWL_IGNORED_OPTION', 'patientOnce ignores waitMs');
    const { db, store } = open();
    const operation = () =>
      db.exec(`BEGIN; CREATE TRIGGER t BEFORE UPDATE ON pawl_once BEGIN SELECT RAISE(ROLLBACK, 'no'); END`);
    await expect(patientOnce(wrap(store), 'k', operation, PATIENT)).rejects.toMatchObject(UNRECORDED);
  });

  it('U1: adds no key to the store, which would break wrappers that loop over them', () => {
    expect(Reflect.ownKeys(open().store)).toEqual(Reflect.ownKeys(memoryOnceStore()));
  });

  it('O6: keeps its retries out of a transaction that begins during the wait', async () => {
    const { db, store } = open();
    function onUnrecorded() {
      db.exec('PRAGMA query_only = OFF; BEGIN');
      setImmediate(() => db.exec('ROLLBACK'));
    }
    await patientOnce(store, 'k', () => db.exec('PRAGMA query_only = ON') ?? 1, { ...REFUSE, onUnrecorded });
    expect(db.isTransaction).toBe(false);
    expect(await once(store, 'k', expect.unreachable, REFUSE)).toBe(1);
  });
});

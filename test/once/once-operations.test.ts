import { DatabaseSync } from 'node:sqlite';
import { setTimeout as delay } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { memoryOnceStore, type OnceOptions, once, sqliteOnceStore } from '../../src/once/index.ts';
import { SimulatedTime } from '../../src/testing/index.ts';

function setup() {
  const time = new SimulatedTime();
  return { time, store: memoryOnceStore(time.clock()) };
}

describe('once', () => {
  it('runs the operation on the first call, and returns its result to all later calls', async () => {
    const { store } = setup();
    const runs: unknown[] = [];
    const operation = (run: unknown) => {
      runs.push(run);
      return { n: runs.length };
    };
    for (const onCrash of ['refuse', 'repeat', 'refuse'] as const)
      expect(await once(store, 'k', operation, { onCrash })).toEqual({ n: 1 });
    expect(runs).toEqual([{ key: 'k', repeat: false }]);
  });

  it('throws PAWL_ONCE_RUNNING while another call is running the operation', async () => {
    const { store } = setup();
    const gate = Promise.withResolvers<number>();
    const first = once(store, 'k', () => gate.promise, { onCrash: 'refuse' });
    await expect(once(store, 'k', () => 2, { onCrash: 'repeat' })).rejects.toMatchObject({
      code: 'PAWL_ONCE_RUNNING',
    });
    gate.resolve(1);
    expect(await first).toBe(1);
  });

  it.each([
    ['refuse', false],
    ['repeat', true],
  ] as const)('follows onCrash "%s" after a crash (runs again: %s)', async (onCrash, again) => {
    const { store, time } = setup();
    void once(store, 'k', () => new Promise(() => {}), { onCrash, runMs: 100 });
    await time.advance(100);
    const second = once(store, 'k', ({ repeat }) => `repeat ${repeat}`, { onCrash });
    if (again) expect(await second).toBe('repeat true');
    else await expect(second).rejects.toMatchObject({ code: 'PAWL_ONCE_UNFINISHED' });
  });

  it('treats a failed operation as crashed, unless didNothing returns true', async () => {
    const failing = () => Promise.reject(new Error('failed'));
    for (const [options, repeat] of [
      [{ onCrash: 'repeat' }, true],
      [{ onCrash: 'repeat', didNothing: () => false }, true],
      [{ onCrash: 'repeat', didNothing: () => true }, false],
      [{ onCrash: 'refuse' }, 'refused'],
      [{ onCrash: 'refuse', didNothing: () => false }, 'refused'],
      [{ onCrash: 'refuse', didNothing: () => true }, false],
    ] as [OnceOptions, boolean | 'refused'][]) {
      const { store } = setup();
      await expect(once(store, 'k', failing, options)).rejects.toThrow('failed');
      const second = once(store, 'k', (run) => run.repeat, options);
      if (repeat === 'refused') await expect(second).rejects.toMatchObject({ code: 'PAWL_ONCE_UNFINISHED' });
      else expect(await second).toBe(repeat);
    }
  });

  it('still reports a repeat after an uncertain failure, even if a later run did nothing', async () => {
    const { store } = setup();
    const options: OnceOptions = {
      onCrash: 'repeat',
      didNothing: (error) => String(error).includes('refused'),
    };
    for (const message of ['timeout', 'connection refused'])
      await expect(once(store, 'k', () => Promise.reject(new Error(message)), options)).rejects.toThrow(
        message,
      );
    expect(await once(store, 'k', ({ repeat }) => repeat, options)).toBe(true);
  });

  it('stores undefined, null or any JSON value as the result', async () => {
    const { store } = setup();
    for (const [key, value] of Object.entries({
      nothing: undefined,
      null: null,
      text: 'x',
      list: [1, { a: 2 }],
    }))
      for (const operation of [() => value, () => 'not again'])
        expect(await once<unknown>(store, `result-${key}-1`, operation, { onCrash: 'refuse' })).toEqual(
          value,
        );
  });

  it('rejects an invalid key or option without creating a record', async () => {
    const { store } = setup();
    const usage = (messagePart: string) => ({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining(messagePart),
    });
    const refused = (key: unknown, options: unknown) =>
      once(store, key as string, () => 1, options as OnceOptions).catch((error: unknown) => error);
    expect(await refused('k', undefined)).toMatchObject(usage('once needs an onCrash option'));
    expect(await refused('k', 5)).toMatchObject(usage('options must be an object'));
    expect(await refused(42, {})).toMatchObject(usage('must be its key'));
    for (const options of [{}, { onCrash: 'ignore' }])
      expect(await refused('k', options)).toMatchObject(usage('once needs an onCrash option'));
    for (const wrong of [0, -1, 1.5, Number.NaN, '5'])
      for (const field of ['runMs', 'keepMs'])
        expect(await refused('k', { onCrash: 'refuse', [field]: wrong })).toMatchObject(
          usage('runMs and keepMs'),
        );
    for (const key of ['', 5])
      expect(await refused(key, { onCrash: 'refuse' })).toMatchObject(usage('non-empty'));
    expect(await once(store, 'k', () => 7, { onCrash: 'refuse', runMs: 1, keepMs: 1 })).toBe(7);
  });

  it('runs the operation again once keepMs has passed', async () => {
    const { store, time } = setup();
    let n = 0;
    const next = () => once(store, 'k', () => ++n, { onCrash: 'refuse', keepMs: 50 });
    expect([await next(), await next()]).toEqual([1, 1]);
    await time.advance(50);
    expect(await next()).toBe(2);
  });
});

describe('sqliteOnceStore', () => {
  it('accepts only plain identifiers as the table name', () => {
    const db = new DatabaseSync(':memory:');
    for (const table of ['main.records', '_r1', 'a'.repeat(63)]) sqliteOnceStore(db, { table });
    for (const table of ['', '1a', 'a b', ' a', 'a;', 'a.', 'a.b.c', 'a.1b', 'a.b;', 'a'.repeat(64), 5])
      expect(() => sqliteOnceStore(db, { table: table as string }), String(table)).toThrow(
        expect.objectContaining({ code: 'PAWL_FENCE_USAGE', resource: String(table) }),
      );
    db.close();
  });

  it('lists unfinished runs, and deleteExpired removes only expired results', async () => {
    const db = new DatabaseSync(':memory:');
    const store = sqliteOnceStore(db);
    const hour = { runMs: 3_600_000, takeOver: false };
    for (const key of ['given up', 'under way', 'kept', 'expired'])
      await store.begin(key, `run of ${key}`, hour);
    await store.giveUp('given up', 'run of given up');
    await store.finish('kept', '1', undefined);
    await store.finish('expired', '1', 1);
    await delay(5);
    expect(store.unfinished()).toEqual([{ key: 'given up', run: 'run of given up' }]);
    store.deleteExpired();
    const keys = db.prepare('SELECT key FROM pawl_once WHERE runs > 0 ORDER BY key').all();
    expect(keys).toEqual([{ key: 'given up' }, { key: 'kept' }, { key: 'under way' }]);
    db.close();
  });
});

import { spawn } from 'node:child_process';
import { once as nextEvent } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import { memoryOnceStore, type OnceStore, once, sqliteOnceStore } from '../../src/once/index.ts';
import { stateOf } from '../../src/once/sql/row.ts';
import { SimulatedTime } from '../../src/testing/index.ts';
import { allowWarning, expectWarning } from '../support/warnings.ts';
import { skipAhead } from './skip-ahead.ts';
import { keepsTheStoreContract } from './store-contract.ts';

const stores: [string, () => OnceStore][] = [
  ['in memory', () => memoryOnceStore()],
  ['in SQLite', () => sqliteOnceStore(new DatabaseSync(':memory:'))],
  [
    'in SQLite, with numbers read as bigints',
    () => sqliteOnceStore(new DatabaseSync(':memory:', { readBigInts: true })),
  ],
];
const hour = { runMs: 3_600_000, takeOver: false };

describe.each(stores)('the store of once %s', (_where, make) => {
  keepsTheStoreContract(make);
});

it('once records its result in SQLite even if another process is writing at that moment', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-once-'));
  const path = join(folder, 'once.db');
  const db = new DatabaseSync(path);
  onTestFinished(() => {
    db.close();
    rmSync(folder, { recursive: true });
  });
  const writer = `const db = new (require('node:sqlite').DatabaseSync)(process.argv[1]);
    db.exec('BEGIN IMMEDIATE'); console.log('writes'); setTimeout(() => db.exec('COMMIT'), 300)`;
  const done = once(
    sqliteOnceStore(db),
    'mail',
    async () => {
      await nextEvent(spawn(process.execPath, ['-e', writer, path]).stdout, 'data');
      return 'sent';
    },
    { onCrash: 'refuse' },
  );
  expect(await done).toBe('sent');
});

it("if SQLite can't commit, once doesn't start the operation, or reports its result as unrecorded", async () => {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-once-'));
  const open = () => new DatabaseSync(join(folder, 'once.db'), { timeout: 10 });
  const [db, reader] = [open(), open()];
  onTestFinished(() => {
    for (const each of [db, reader]) each.close();
    rmSync(folder, { recursive: true });
  });
  const store = sqliteOnceStore(db);
  // Without WAL, an open read transaction blocks the commits of other connections.
  const read = () => reader.exec('BEGIN; SELECT * FROM pawl_once');
  read();
  const never = once(store, 'mail', () => expect.unreachable(), { onCrash: 'refuse' });
  await expect(never).rejects.toThrow('database is locked');
  reader.exec('COMMIT');
  await expect(once(store, 'mail', read, { onCrash: 'refuse' })).rejects.toMatchObject({
    code: 'PAWL_ONCE_UNRECORDED',
  });
});

it.each(['DELETE FROM pawl_once', 'DROP TABLE pawl_once'])(
  'O12: after %s in SQLite, a store in service starts no operation until the records are back',
  async (wipe) => {
    using db = new DatabaseSync(':memory:');
    const store = sqliteOnceStore(db);
    const pay = (receipt) => once(store, 'k', () => receipt, { onCrash: 'refuse' }).catch(({ code }) => code);
    await pay('first');
    skipAhead(30_000);
    db.exec(`CREATE TABLE saved AS SELECT * FROM pawl_once; ${wipe}`);
    allowWarning('PAWL_ONCE_RECORDS_GONE', 'are gone');
    expect([await pay('second'), await pay('third')]).toEqual(Array(2).fill('PAWL_STORE_UNUSABLE'));
    db.exec('INSERT OR REPLACE INTO pawl_once SELECT * FROM saved');
    expect(await pay('fourth')).toBe('first');
  },
);

describe('expiry in memoryOnceStore', () => {
  it('lists runs that exceeded runMs as unfinished, and deleteExpired removes only expired results', async () => {
    const time = new SimulatedTime();
    const store = memoryOnceStore(time.clock());
    await once(store, 'short', () => 1, { onCrash: 'repeat', keepMs: 100 });
    await once(store, 'for ever', () => 1, { onCrash: 'repeat' });
    await store.begin('begun', 'x', { runMs: 100, takeOver: false });
    expect(store.unfinished()).toEqual([]);
    await time.advance(100);
    expect(store.unfinished()).toEqual([{ key: 'begun', run: 'x' }]);
    store.deleteExpired();
    // `finish` creates a missing record. For an existing one, it returns the stored value.
    expect(await store.finish('for ever', '2', undefined)).toBe('1');
    expect(await store.finish('short', '2', undefined)).toBe('2');
    expect(store.unfinished()).toEqual([{ key: 'begun', run: 'x' }]);
  });

  it('ends a run exactly at runMs, and expires a result exactly at keepMs', async () => {
    const time = new SimulatedTime();
    const store = memoryOnceStore(time.clock());
    await store.begin('k', 'one', { runMs: 100, takeOver: false });
    await time.advance(99);
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'running' });
    await time.advance(1);
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'unfinished', run: 'one' });
    await store.finish('k', '1', 50);
    await time.advance(49);
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'done', value: '1' });
    await time.advance(1);
    expect(await store.begin('k', 'two', hour)).toEqual({ state: 'begun', repeat: false });
  });
});

describe('stateOf', () => {
  const row = { run: 'r', done: 0, value: null, over: 0 } as const;
  it.each([
    ['that has gone', undefined, false, undefined],
    ['of a run', row, false, { state: 'running' }],
    ['of a run, as Postgres says it', { ...row, over: false }, true, { state: 'running' }],
    ['of a run that is over', { ...row, over: 1 }, false, { state: 'unfinished', run: 'r' }],
    ['of a run that is over, to who takes over', { ...row, over: true }, true, undefined],
    ['of a value', { ...row, done: 1, value: '5' }, false, { state: 'done', value: '5' }],
    ['of no value', { ...row, done: 1 }, false, { state: 'done', value: '' }],
    ['of a value that has expired', { ...row, done: 1, value: '5', over: 1 }, false, undefined],
  ] as const)('returns the right state for a record %s', (_what, found, takeOver, state) => {
    expect(stateOf(found, { runMs: 1, takeOver })).toEqual(state);
  });
});

describe('once', () => {
  const options = { onCrash: 'refuse' } as const;

  it("throws PAWL_ONCE_UNRECORDED and doesn't run again if the result can't be serialized", async () => {
    const store = memoryOnceStore(new SimulatedTime().clock());
    let times = 0;
    const effect = () => {
      times += 1;
      return {
        toJSON() {
          throw 'not today';
        },
      };
    };
    await expect(once(store, 'k', effect, options)).rejects.toMatchObject({
      code: 'PAWL_ONCE_UNRECORDED',
      message: expect.stringContaining('not today'),
    });
    await expect(once(store, 'k', effect, options)).rejects.toThrow('succeeded');
    expect(times).toBe(1);
  });

  it('returns the original result to the first caller if JSON would silently change it', async () => {
    expectWarning('PAWL_ONCE_PARTIAL_RESULT', 'JSON cannot represent');
    const store = memoryOnceStore(new SimulatedTime().clock());
    class Hidden {
      #id = 1;
      get id() {
        return this.#id;
      }
    }
    const values = [new Response('sent'), new Set([1]), [Number.NaN], () => 1, new Hidden(), new Error('no')];
    for (const [i, value] of values.entries())
      expect(await once(store, `${i}`, () => value, options)).toBe(value);
  });

  it("can be retried if the store's response to begin was lost", async () => {
    const store = memoryOnceStore(new SimulatedTime().clock());
    const begin = async (...args) => {
      store.begin(...args);
      throw new Error('lost');
    };
    await expect(once({ ...store, begin }, 'k', () => 1, options)).rejects.toThrow('lost');
    expect(await once(store, 'k', () => 2, options)).toBe(2);
  });

  it.each([
    ['rejects', (error) => Promise.reject(error)],
    [
      'throws',
      (error) => {
        throw error;
      },
    ],
  ])(
    "C5: throws a retryable error without running the operation if the store's begin %s",
    async (_, fail) => {
      const cause = new Error('connect ECONNREFUSED');
      const store = { ...memoryOnceStore(new SimulatedTime().clock()), begin: () => fail(cause) };
      const error = await once(store, 'k', () => expect.unreachable(), options).catch((error) => error);
      expect(error).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE', retryable: true, outcome: 'definite' });
      expect(error.cause).toBe(cause);
    },
  );

  it.each([
    { code: '3D000', message: 'database "shop" does not exist' },
    { code: '28000', message: 'role "app" does not exist' },
    { code: '08P01', message: 'no such database: shop' },
    { code: 'ER_BAD_DB_ERROR', errno: 1049, message: "Unknown database 'shop'" },
    { code: 18, message: 'Authentication failed.' },
  ])('treats a failed login as retryable only if the store has worked before: $message', async (fields) => {
    const cause = Object.assign(new Error(), fields);
    const working = memoryOnceStore(new SimulatedTime().clock());
    const store = { ...working };
    const refused = () => {
      store.begin = () => Promise.reject(cause);
      return once(store, 'k', () => expect.unreachable(), options).catch((error) => error);
    };
    expect(await refused()).toMatchObject({ code: 'PAWL_STORE_UNUSABLE', retryable: false, cause });
    store.begin = working.begin;
    await once(store, 'other', () => 1, options);
    expect(await refused()).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE', retryable: true, cause });
  });

  it("throws a usage error for an invalid store, an invalid response to begin, or an operation that isn't a function", async () => {
    const store = memoryOnceStore(new SimulatedTime().clock());
    const usage = { code: 'PAWL_FENCE_USAGE' };
    for (const wrong of [{}, ...[undefined, null, {}].map((answer) => ({ ...store, begin: () => answer }))])
      await expect(once(wrong, 'k', () => expect.unreachable(), options)).rejects.toMatchObject(usage);
    await expect(once(store, 'k', Promise.resolve(1), options)).rejects.toMatchObject(usage);
    expect(await once(store, 'k', () => 2, options)).toBe(2);
  });

  it('includes the result in its error if recording fails, whatever the store threw', async () => {
    const store = memoryOnceStore(new SimulatedTime().clock());
    for (const [key, thrown] of [
      ['text', 'gone'],
      ['error', new Error('gone')],
    ] as const) {
      const failing: OnceStore = {
        ...store,
        finish: () => {
          throw thrown;
        },
      };
      await expect(once(failing, key, () => 7, options)).rejects.toMatchObject({
        code: 'PAWL_ONCE_UNRECORDED',
        value: 7,
        message: expect.stringContaining('gone'),
      });
    }
  });

  it("rethrows the operation's error even if didNothing throws too", async () => {
    const store = memoryOnceStore(new SimulatedTime().clock());
    const fails = () => Promise.reject(new Error('of the effect'));
    // The user writes `didNothing`, so it may throw an error too. An example is `error.response.status`, if there was no
    // response.
    const didNothing = () => {
      throw new TypeError('of the question');
    };
    await expect(once(store, 'k', fails, { onCrash: 'refuse', didNothing })).rejects.toThrow('of the effect');
    await expect(once(store, 'k', fails, { onCrash: 'refuse' })).rejects.toMatchObject({
      code: 'PAWL_ONCE_UNFINISHED',
    });
  });

  it("rethrows the operation's error even if the store then fails too", async () => {
    const store = memoryOnceStore(new SimulatedTime().clock());
    const failing: OnceStore = {
      ...store,
      giveUp: () => Promise.reject(new Error('of the store')),
      forget: () => Promise.reject(new Error('of the store')),
    };
    for (const onCrash of ['refuse', 'repeat'] as const)
      await expect(
        once(failing, onCrash, () => Promise.reject(new Error('of the effect')), { onCrash }),
      ).rejects.toThrow('of the effect');
  });
});

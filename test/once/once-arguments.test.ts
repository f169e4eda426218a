import { expect, it } from 'vitest';
import { memoryOnceStore, onceStore } from '../../src/once/index.ts';
import { pay, startPayment } from './call-contract.ts';

const USAGE = 'PAWL_FENCE_USAGE';

it("O8: ignores the order of an input's fields, but not of its items", async () => {
  const store = memoryOnceStore();
  await pay(store, { a: [1, 2], b: { c: 1, d: 2 } }, () => 'paid');
  expect(await pay(store, { b: { d: 2, c: 1 }, a: [1, 2], e: undefined })).toBe('paid');
  expect(await pay(store, { a: [2, 1], b: { c: 1, d: 2 } })).toBe('PAWL_ONCE_MISMATCH');
});

it('O8: accepts an empty DTO as input, but not an instance that hides its data', async () => {
  class RefundDto {}
  class Money {
    #cents = 5;
    toString() {
      return `${this.#cents}`;
    }
  }
  const store = memoryOnceStore();
  await pay(store, new RefundDto(), () => 'paid');
  expect([await pay(store, {}), await pay(store, new Money())]).toEqual(['paid', USAGE]);
});

it.each([new Map(), Promise.resolve(5), { amount: Number.NaN }, 5n])(
  "O8: rejects the input %o, which JSON can't hold",
  async (input) => {
    expect(await pay(memoryOnceStore(), input)).toBe(USAGE);
  },
);

it("O8: a store of the user's own rejects input, but can wait", async () => {
  const { list: _, ...store } = memoryOnceStore();
  expect(await pay(store, 5)).toBe(USAGE);
  const payment = await startPayment(store, { input: undefined });
  const click = pay(store, undefined, undefined, { waitMs: 60_000 });
  await payment.end('paid');
  expect(await click).toBe('paid');
});

it.each([
  { run: undefined, happened: false },
  { value: undefined },
  { happened: 'false' },
  { happened: false, value: 1 },
  { happened: true, value: Promise.resolve(1) },
  { happened: true, result: 1 },
])('O9: settle rejects %o, and changes nothing', async (outcome) => {
  const store = memoryOnceStore();
  await pay(store, 5, () => JSON.parse(''));
  const [before] = await store.list();
  await expect(store.settle('k', { run: before.run, ...outcome })).rejects.toMatchObject({ code: USAGE });
  expect(await store.list()).toEqual([before]);
});

it('O9: list rejects a missing key instead of listing every run', async () => {
  await expect(memoryOnceStore().list({ key: undefined })).rejects.toMatchObject({ code: USAGE });
});

it.each(['./once.db', 'redis://localhost', { query() {} }])(
  'O10: onceStore rejects %o, and names the other stores',
  (url) => {
    expect(() => onceStore(url)).toThrow('sqliteOnceStore');
  },
);

it('O10: without a URL, only the first call of onceStore fails', async () => {
  await expect(onceStore(undefined).list()).rejects.toThrow('environment variable');
});

// Nothing connects in these tests.
it.each([
  ['mongodb://db.invalid', {}, "name of your application's database"],
  ['mongodb://db.invalid/?replicaSet=rs', {}, "name of your application's database"],
  ['mongodb://db.invalid/admin?tls=true', {}, "{ database: 'admin' }"],
  ['mongodb://db.invalid/shop?dbName=admin', {}, "{ database: 'admin' }"],
  ['mongodb://db.invalid/shop', { table: 'a$b' }, 'names that MongoDB allows'],
  ['mongodb://app:a@b@db.invalid/shop', {}, 'percent-encoded'],
  ['postgres://db.invalid/app?schema=shop', {}, 'ignores schema=shop'],
  ['postgres://db.invalid/app?search_path=public_old,public', {}, 'ignores search_path'],
  ['postgres://db.invalid/app?query_timeout=5s', {}, 'query_timeout'],
  ['postgres://db.invalid/app', { table: 'my-shop.pawl_once' }, 'table option'],
  ['mysql://db.invalid', {}, 'a host and a database'],
  ['mysql://db.invalid/shop?ssl-mode=maybe', {}, 'ssl-mode'],
  ['mysql://db.invalid/shop', { table: 'my-shop.pawl_once' }, 'table option'],
])('O10: onceStore itself rejects %s with %j', (url, options, text) => {
  expect(() => onceStore(url, options)).toThrow(text);
});

it.each([
  ['mongodb://db.invalid/shop?authSource=admin', {}],
  ['mongodb://db.invalid/administration', {}],
  ['mongodb://db.invalid/?dbName=shop', {}],
  ['postgres://db.invalid/app?schema=public', {}],
  ['postgres://db.invalid/app?search_path=public,extensions', {}],
  ['postgres://db.invalid/app?schema=shop', { table: 'shop.pawl_once' }],
  ['postgres://db.invalid/app?sslrootcert=missing-during-the-build.pem', {}],
  ['mysql://db.invalid/shop?ssl-ca=missing-during-the-build.pem', {}],
])('O10: onceStore accepts %s with %j', async (url, options) => {
  await expect(onceStore(url, options).close()).resolves.toBeUndefined();
});

import { expect, it } from 'vitest';
import { memoryOnceStore, once, onceStore } from '../../src/once/index.ts';
import { pay, startPayment } from './call-contract.ts';

const USAGE = 'PAWL_FENCE_USAGE';

it("O8: ignores the order of an input's fields, but not of its items", async () => {
  const store = memoryOnceStore();
  await pay(store, { a: [1, 2], b: { c: 1, d: 2 } }, () => 'paid');
  expect(await pay(store, { b: { d: 2, c: 1 }, a: [1, 2], e: undefined })).toBe('paid');
  expect(await pay(store, { a: [2, 1], b: { c: 1, d: 2 } })).toBe('PAWL_ONCE_MISMATCH');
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

it.each(['', '/', '/?replicaSet=rs'])(
  'O1: onceStore rejects mongodb://HOST%s, which names no database',
  async (rest) => {
    const store = onceStore(`mongodb://127.0.0.1:1${rest}`);
    const call = once(store, 'charge-1', () => expect.unreachable(), { onCrash: 'refuse' });
    await expect(call).rejects.toThrow('needs the name of the database');
  },
);

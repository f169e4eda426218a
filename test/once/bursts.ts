import { expect, it, onTestFinished } from 'vitest';
import { once, onceStore } from '../../src/once/index.ts';

export const REFUSE = { onCrash: 'refuse', onUnrecorded() {} } as const;

export const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}-${i}`);

let tables = 0;

/** A store with a table of its own, which exists and has its marker. Each payment results in its key, or in the code of its error. */
export async function payments(url: string, table = `payments_${++tables}`) {
  const store = onceStore(url, { table });
  onTestFinished(() => store.close());
  const charged: string[] = [];
  const pay = (key: string, options: object = {}, provider?: Promise<unknown>) => {
    const charge = async () => {
      charged.push(key);
      await provider;
      return key;
    };
    return once(store, key, charge, { ...REFUSE, ...options }).catch(({ code }) => code);
  };
  const payAll = (keys: string[], options?: object, provider?: Promise<unknown>) =>
    Promise.all(keys.map((key) => pay(key, options, provider)));
  await once(store, 'first', () => 1, REFUSE);
  return { store, table, charged, pay, payAll };
}

/** What must hold for concurrent calls of `onceStore` on any SQL server, also behind a pooler. */
export function burstContract(url: () => string): void {
  it('O3, O13: gives each call of a burst its own result, and the same in a replay', async () => {
    const { charged, payAll } = await payments(url());
    const keys = keysOf('order', 300);
    expect([await payAll(keys), await payAll(keys.toReversed())]).toEqual([keys, keys.toReversed()]);
    expect(charged).toHaveLength(keys.length);
  });

  it('O11: never has more than 100 operations of a burst without their results', async () => {
    const { charged, pay } = await payments(url());
    let [recorded, mostUnknown] = [0, 0];
    const count = () => (mostUnknown = Math.max(mostUnknown, charged.length - recorded++));
    await Promise.all(keysOf('order', 2000).map((key) => pay(key).then(count)));
    expect(mostUnknown).toBeLessThanOrEqual(100);
  });

  it('O1, O8: runs a key once if two stores each get it twice, in opposite orders', async () => {
    const one = await payments(url());
    const other = await payments(url(), one.table);
    const keys = keysOf('order', 40).flatMap((key) => [key, key]);
    const options = { waitMs: 60_000, input: 1 };
    const results = await Promise.all([one.payAll(keys, options), other.payAll(keys.toReversed(), options)]);
    expect(results).toEqual([keys, keys.toReversed()]);
    expect([...one.charged, ...other.charged].toSorted()).toEqual(keysOf('order', 40).toSorted());
    const replays = await Promise.all(keys.map((key, i) => one.pay(key, { input: i % 2 })));
    expect(replays).toEqual(keys.map((key, i) => (i % 2 ? key : 'PAWL_ONCE_MISMATCH')));
  });

  it('O1: lets the calls that wait for one key share their reads', async () => {
    const { store, charged, pay, payAll } = await payments(url());
    const provider = Promise.withResolvers();
    const first = pay('order', {}, provider.promise);
    await expect.poll(() => charged).toEqual(['order']);
    const { list } = store;
    let [reads, inFlight, mostInFlight] = [0, 0, 0];
    store.list = (...args) => {
      mostInFlight = Math.max(mostInFlight, ++inFlight);
      if (++reads === 5) provider.resolve();
      return list(...args).finally(() => inFlight--);
    };
    expect([await payAll(Array(100).fill('order'), { waitMs: 60_000 }), await first]).toEqual([
      Array(100).fill('order'),
      'order',
    ]);
    expect(mostInFlight).toBe(1);
  });

  it('O3, O13: keeps each result for its own keepMs', async () => {
    const { charged, pay, payAll } = await payments(url());
    await Promise.all([pay('brief', { keepMs: 1 }), pay('long', { keepMs: 3_600_000 }), pay('forever')]);
    await expect.poll(() => payAll(['brief', 'long', 'forever']).then(() => charged.length)).toBe(4);
    expect(charged.at(-1)).toBe('brief');
  });
}

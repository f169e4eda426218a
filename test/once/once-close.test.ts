import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { once, onceStore } from '../../src/once/index.ts';
import { OpenCalls } from '../../src/once/own/open-calls.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { pay, startPayment } from './call-contract.ts';

async function twoStores() {
  const database = new PostgresDatabase();
  await database.create();
  const stores = [onceStore(database.url), onceStore(database.url)];
  onTestFinished(() => Promise.all(stores.map((store) => store.close())));
  return stores;
}

describe.skipIf(!havePostgres())('the close of onceStore', () => {
  it('O10: happens at the end of a block with await using', async () => {
    const [store, other] = await twoStores();
    {
      await using disposed = store;
      void pay(disposed, 5, () => sleep(100, 'paid'));
    }
    expect([await pay(other, 5), await pay(store, 5)]).toEqual(['paid', 'PAWL_ENGINE_UNAVAILABLE']);
  });

  it.each([0, 2])(
    'G5, O10: first frees a key whose start got no response, even if %i deletions fail',
    async (failures) => {
      const [store, other] = await twoStores();
      const { begin, forget } = store;
      const broken = () =>
        Promise.reject(Object.assign(new Error('read ECONNRESET'), { code: 'ECONNRESET' }));
      let attempts = 0;
      store.begin = (...args) => begin(...args).then(broken);
      store.forget = (...args) => sleep(50).then(() => (attempts++ < failures ? broken() : forget(...args)));
      expect(await pay(store, 5)).toBe('PAWL_ENGINE_UNAVAILABLE');
      await store.close();
      expect(await other.list()).toEqual([]);
    },
  );

  it('O10: waits for a payment and its nested call, but not for a double click, and then rejects calls', async () => {
    const [store, other] = await twoStores();
    const payment = await startPayment(store);
    const click = pay(store, 5, undefined, { waitMs: 600_000 });
    const onClosed = vi.fn();
    const closing = store.close().then(onClosed);
    expect(await click).toBe('PAWL_ONCE_RUNNING');
    expect(onClosed).not.toHaveBeenCalled();
    await payment.end(once(store, 'nested', () => 'paid', { onCrash: 'refuse' }));
    await closing;
    expect([await pay(store, 5), await pay(other, 5)]).toEqual(['PAWL_ENGINE_UNAVAILABLE', 'paid']);
  });

  it('O10: only waits for a hung operation until its runMs has passed, but still records its result', async () => {
    const [store, other] = await twoStores();
    const payment = await startPayment(store, { runMs: 200 });
    await store.close();
    expect(await pay(store, 5)).toBe('PAWL_ENGINE_UNAVAILABLE');
    expect([await payment.end('paid'), await pay(other, 5)]).toEqual(['paid', 'paid']);
    await expect(store.list()).rejects.toThrow('is closed');
  });

  it('O10: lets each order of several loops finish its nested call', async () => {
    const [store, other] = await twoStores();
    const call = (key, operation) => once(store, key, operation, { onCrash: 'refuse' });
    const loop = async (name) => {
      for (let id = 0; ; id += 1)
        await call(`order-${name}-${id}`, async () => {
          void store.close();
          await sleep(20);
          await call(`receipt-${name}-${id}`, () => {});
        });
    };
    const ends = await Promise.all([1, 2, 3].map((name) => loop(name).catch(({ message }) => message)));
    expect(ends).toEqual(Array(3).fill(expect.stringContaining('has not run "order-')));
    expect(await other.list()).toEqual([]);
  });

  it('O10: stops a loop of payments between two of them', async () => {
    const [store, other] = await twoStores();
    const loop = async () => {
      for (let id = 0; ; id += 1)
        await once(store, `order-${id}`, () => void store.close(), { onCrash: 'refuse' });
    };
    await expect(loop()).rejects.toMatchObject({ outcome: 'definite' });
    expect(await other.list()).toEqual([]);
  });
});

it('O10: close waits for a minute for an operation without runMs, however old that is', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  const [calls, onClosed] = [new OpenCalls(), vi.fn()];
  void calls.enter('k').during(undefined, () => new Promise(() => {}));
  await vi.advanceTimersByTimeAsync(3_600_000);
  const closing = calls.drain().then(onClosed);
  await vi.advanceTimersByTimeAsync(59_000);
  expect(onClosed).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(1000);
  await closing;
});

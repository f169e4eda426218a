import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { once, onceStore } from '../../src/once/index.ts';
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

  it('O10: only waits for a hung operation until its runMs has passed', async () => {
    const [store] = await twoStores();
    const payment = await startPayment(store, { runMs: 200 });
    await store.close();
    expect(await payment.end('paid')).toBe('PAWL_ONCE_UNRECORDED');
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

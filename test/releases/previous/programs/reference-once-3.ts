import { once, onceStore } from 'pawl/fences/once';

const store = onceStore(process.env.DATABASE_URL);
const payments = {
  findByReference: async (key: string) => (key === 'charge-order-7' ? { id: 'ch_1' } : undefined),
};
const attempt = (key: string, operation: () => Promise<{ id: string }>) =>
  once(store, key, operation, { onCrash: 'refuse' }).then(
    ({ id }) => id,
    (error) => error.code,
  );
const keys = ['charge-order-7', 'charge-order-8', 'mail-7'];
for (const key of keys) await attempt(key, () => Promise.reject(new Error('The request timed out.')));

for (const { key, run, state } of await store.list()) {
  if (state === 'running' || !key.startsWith('charge-order-')) continue;
  const charge = await payments.findByReference(key);
  if (charge) await store.settle(key, { run, happened: true, value: { id: charge.id } });
}

const retries = keys.map((key) => attempt(key, async () => ({ id: 'ch_2' })));
console.log(...(await Promise.all(retries))); // prints: ch_1 PAWL_ONCE_UNFINISHED PAWL_ONCE_UNFINISHED
await store.close();

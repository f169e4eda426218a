import { once, postgresOnceStore } from 'pawl/fences/once';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const payments = {
  findByReference: async (key: string) => (key === 'charge-order-7' ? { id: 'ch_1' } : undefined),
};
const attempt = (key: string, operation: () => Promise<{ id: string }>) =>
  once(postgresOnceStore(pool), key, operation, { onCrash: 'refuse' }).then(
    ({ id }) => id,
    (error) => error.code,
  );
const keys = ['charge-order-7', 'charge-order-8', 'mail-7'];
for (const key of keys) await attempt(key, () => Promise.reject(new Error('The request timed out.')));

const store = postgresOnceStore(pool); // Unlike oncePool, this has no timeout.
for (const { key } of await store.unfinished()) {
  if (!key.startsWith('charge-order-')) continue; // Leave other operations alone.
  const charge = await payments.findByReference(key);
  if (charge) await store.finish(key, JSON.stringify({ id: charge.id }), undefined);
}

const retries = keys.map((key) => attempt(key, async () => ({ id: 'ch_2' })));
console.log(...(await Promise.all(retries))); // prints: ch_1 PAWL_ONCE_UNFINISHED PAWL_ONCE_UNFINISHED
await pool.end();

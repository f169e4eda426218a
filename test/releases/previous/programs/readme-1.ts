import { connect } from 'pawl';
import { Pool, type PoolClient } from 'pg';
import { once, onceStore } from 'pawl/fences/once';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);
await pool.query('CREATE TABLE tax (invoice int, amount int)');
const taxService = { quote: async (_invoice: number) => 19 };
const saveTax = (tx: PoolClient, id: number, tax: number) =>
  tx.query('INSERT INTO tax VALUES ($1, $2)', [id, tax]);
const syncPrices = async (_lease: unknown) => {};
const charge = async ({ idempotencyKey }: { idempotencyKey: string }) => console.log(idempotencyKey);

await pawl.withLock('invoice:42', async (lease) => {
  const tax = await taxService.quote(42); // Slow work.
  // Rejected if this process stalled and a newer holder has since run such a transaction.
  await lease.transaction(pool, (tx) => saveTax(tx, 42, tax));
});
pawl.every('sync-prices', '0 * * * *', (lease) => syncPrices(lease), { onCrash: 'repeat' });

const store = onceStore(process.env.DATABASE_URL);
await once(store, 'charge-order-7', ({ key }) => charge({ idempotencyKey: key }), {
  onCrash: 'repeat',
});
// prints: charge-order-7

console.log((await pool.query('SELECT * FROM tax')).rows); // prints: [ { invoice: 42, amount: 19 } ]
await pawl.close();
await store.close();
await pool.end();

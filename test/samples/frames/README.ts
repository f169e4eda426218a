import { connect } from 'pawl';
import { Pool, type PoolClient } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);
await pool.query('CREATE TABLE tax (invoice int, amount int)');
const taxService = { quote: async (_invoice: number) => 19 };
const saveTax = (tx: PoolClient, id: number, tax: number) =>
  tx.query('INSERT INTO tax VALUES ($1, $2)', [id, tax]);
const syncPrices = async (_lease: unknown) => {};
const charge = async ({ idempotencyKey }: { idempotencyKey: string }) => console.log(idempotencyKey);

// sample: taxService.quote
// sample: pawl.every(
// sample: onceStore(
// prints: charge-order-7

console.log((await pool.query('SELECT * FROM tax')).rows); // prints: [ { invoice: 42, amount: 19 } ]
await pawl.close();
await store.close();
await pool.end();

import { connect } from 'pawl';
import { Pool, type PoolClient } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);
await pool.query('CREATE TABLE tax (invoice int, amount int)');
const taxService = { quote: async (_invoice: number) => 19 };
const saveTax = (tx: PoolClient, id: number, tax: number) =>
  tx.query('INSERT INTO tax VALUES ($1, $2)', [id, tax]);

await pawl.withLock('invoice:42', { fenced: true }, async (lease) => {
  const tax = await taxService.quote(42); // Slow work, in one process at a time.
  // Rejected if this process stalled and a newer holder has since run such a transaction.
  await lease.transaction(pool, (tx) => saveTax(tx, 42, tax));
});

console.log((await pool.query('SELECT * FROM tax')).rows); // prints: [ { invoice: 42, amount: 19 } ]
await pawl.close();
await pool.end();

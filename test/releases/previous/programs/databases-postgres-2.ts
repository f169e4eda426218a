import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const pawl = await connect(pool);
await pool.query('CREATE TABLE invoice AS SELECT 42 AS id, 0 AS total');

await pawl.withLock('invoice:42', async (lease) => {
  await lease.transaction(pool, (tx) =>
    tx.query('UPDATE invoice SET total = total + 100 WHERE id = 42'),
  );
});

console.log(`total ${(await pool.query('TABLE invoice')).rows[0].total}`);
await pawl.close();
await pool.end();

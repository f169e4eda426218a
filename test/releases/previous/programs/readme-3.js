import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
await pool.query('CREATE TABLE IF NOT EXISTS invoice (id int PRIMARY KEY, total int)');
await pool.query('INSERT INTO invoice VALUES (42, 0) ON CONFLICT DO NOTHING');
const pawl = await connect(pool);

await pawl.withLock('invoice:42', async (lease) => {
  const amount = 100; // The result of your slow work.
  const { rows } = await lease.transaction(pool, (tx) =>
    tx.query('UPDATE invoice SET total = total + $1 WHERE id = 42 RETURNING *', [amount]),
  );
  console.log(`The total is ${rows[0].total}, written with token ${lease.token}`);
});
await pawl.close();
await pool.end();

import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
await pool.query('CREATE TABLE IF NOT EXISTS invoice (id int PRIMARY KEY, total int)'); // your migrations do this
await pool.query('INSERT INTO invoice VALUES (42, 0) ON CONFLICT DO NOTHING');
const pawl = await connect(pool); // the locks are in Postgres too, for all your servers

const working = pawl.withLock('invoice:42', { fenced: true }, async (lease) => {
  const amount = await slowWork();
  const total = await lease.transaction(pool, async (tx) => {
    const { rows } = await tx.query('SELECT total FROM invoice WHERE id = 42');
    await tx.query('UPDATE invoice SET total = $1 WHERE id = 42', [rows[0].total + amount]);
    return rows[0].total + amount;
  });
  console.log(`The total is ${total}, written with token ${lease.token}`);
});
await working.catch((error) => {
  console.error(error.message);
  process.exitCode = 1;
});
await pawl.close();
await pool.end();

async function slowWork() {
  return 100; // the hours of this month, for example
}

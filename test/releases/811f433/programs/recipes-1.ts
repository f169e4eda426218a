import { connect, isPawlError } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
await pool.query('CREATE TABLE IF NOT EXISTS invoice (id int PRIMARY KEY, total int)'); // your migrations do this
await pool.query('INSERT INTO invoice VALUES (42, 0) ON CONFLICT DO NOTHING');
const pawl = await connect(pool);

for (let attempt = 1; ; attempt += 1) {
  try {
    await pawl.withLock('invoice:42', { fenced: true }, async (lease) => {
      const { rows } = await lease.transaction(pool, (tx) => tx.query('SELECT total FROM invoice WHERE id = 42'));
      console.log('counting the hours');
      const total = await addHours(rows[0].total);
      await lease.transaction(pool, (tx) => tx.query('UPDATE invoice SET total = $1 WHERE id = 42', [total]));
    });
    break;
  } catch (error) {
    // If the error is retryable, nothing was written. For example, this process was paused and lost its lock.
    if (attempt === 5 || !isPawlError(error) || !error.retryable) throw error;
    console.log(`not written (${error.code}), trying again`);
  }
}
console.log('written');
await pawl.close();
await pool.end();

async function addHours(total: number) {
  await new Promise((resolve) => setTimeout(resolve, 1000)); // your slow work
  return total + 50 * 8;
}

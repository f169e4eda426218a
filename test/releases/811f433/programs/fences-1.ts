import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool(); // from PGHOST, PGPORT, …
await pool.query('CREATE TABLE IF NOT EXISTS invoice (id int PRIMARY KEY, total int)');
await pool.query('INSERT INTO invoice VALUES (42, 100) ON CONFLICT DO NOTHING');
const pawl = await connect(pool);
const slowWork = async () => 50;

await pawl.withLock('invoice:42', { fenced: true }, async (lease) => {
  const more = await slowWork();
  await lease.transaction(pool, async (tx) => {
    const { rows } = await tx.query('SELECT total FROM invoice WHERE id = 42');
    await tx.query('UPDATE invoice SET total = $1 WHERE id = 42', [rows[0].total + more]);
  });
});

// The same in one call:
await pawl.transaction('invoice:42', pool, (tx) => tx.query('UPDATE invoice SET total = total + 1 WHERE id = 42'));
console.log((await pool.query('SELECT total FROM invoice')).rows);
await pawl.close();
await pool.end();

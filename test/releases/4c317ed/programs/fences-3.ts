import { Pool } from 'pg';
import { StaleTokenError } from 'pawl/fences';
import { postgresFence } from 'pawl/fences/postgres';

const pool = new Pool(); // from PGHOST, PGPORT, …
await pool.query('CREATE TABLE account (id int PRIMARY KEY, balance int)');
await pool.query('INSERT INTO account VALUES (1, 100)');
const fence = postgresFence();

const lease = { token: 2n }; // a lease of any lock
await fence.raise(pool, 'account:1', lease);
const { rows } = await pool.query('SELECT balance FROM account WHERE id = 1');
await fence.transaction(pool, 'account:1', lease, async (client) => {
  await client.query('UPDATE account SET balance = $1 WHERE id = 1', [rows[0].balance + 50]);
});

const client = await pool.connect();
try {
  await fence.begin(client, { token: 1n }, 'account:1'); // in place of BEGIN
  await client.query('UPDATE account SET balance = 0 WHERE id = 1');
  await client.query('COMMIT');
} catch (error) {
  await client.query('ROLLBACK');
  if (!(error instanceof StaleTokenError)) throw error;
  console.log(error.message);
} finally {
  client.release();
  await pool.end();
}

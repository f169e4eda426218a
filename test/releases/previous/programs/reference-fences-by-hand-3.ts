import { Pool } from 'pg';
import { columnFence } from 'pawl/fences/postgres';

const pool = new Pool();
await pool.query('CREATE TABLE invoice (id int PRIMARY KEY, paid boolean, fence bigint)');
await pool.query('INSERT INTO invoice VALUES (42, false)');
const lease = { token: 7n };


// The table has a bigint column named "fence". The token will be parameter $2.
const fence = columnFence('invoice:42', lease, { position: 2 });

const { rowCount } = await pool.query(
  `UPDATE invoice SET paid = true, ${fence.set} WHERE id = $1 AND ${fence.where}`,
  [42, ...fence.values],
);
const written = await fence.settle(pool, rowCount, 'invoice WHERE id = $1', [42]);

console.log(`written: ${written}`);
await pool.end();

import { Pool } from 'pg';
import { postgresFence } from 'pawl/fences/postgres';

const pool = new Pool();
await pool.query('CREATE TABLE account (id int PRIMARY KEY, balance int)');
await pool.query('INSERT INTO account VALUES (1, 100)');

async function deposit(lease: { token: bigint }) {

const fence = postgresFence();

await fence.transaction(pool, 'account:1', lease, (client) =>
  client.query('UPDATE account SET balance = balance + 50 WHERE id = 1'),
);
}

await deposit({ token: 2n });
await deposit({ token: 1n }).catch((error) => console.log(error.message));
await pool.end();

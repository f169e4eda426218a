import { postgresFence } from 'pawl/fences/postgres';
import { Pool, type PoolClient } from 'pg';

const pool = new Pool();

// sample: adapt<

const kept = await postgresFence().transaction(db, 'note:1', { token: 7n }, async (run) => {
  await run('CREATE TABLE note (text text)');
  return run;
});
// The transaction has ended, so the guard must reject this statement.
await kept('DROP TABLE note').catch((error) => console.log(error.code));
await pool.end();

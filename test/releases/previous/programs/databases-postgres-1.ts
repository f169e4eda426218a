import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
pool.on('error', console.error); // Otherwise a database restart crashes your process.
const pawl = await connect(pool);

await pawl.withLock('invoice:42', async (lease) => {
  console.log(`I have the lock, with token ${lease.token}`);
});
await pawl.close();
await pool.end();

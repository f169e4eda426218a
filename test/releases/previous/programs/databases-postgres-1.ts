import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
// Without both listeners, a database restart can crash your process.
pool.on('error', console.error);
pool.on('connect', (client) => client.on('error', () => {}));
const pawl = await connect(pool);

await pawl.withLock('invoice:42', async (lease) => {
  console.log(`I have the lock, with token ${lease.token}`);
});
await pawl.close();
await pool.end();

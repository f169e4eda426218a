import { createPawl } from 'pawl';
import { postgresOnceStore } from 'pawl/fences/once';
import { Pool } from 'pg';

const connectionString = process.env.DATABASE_URL;
export const pool = new Pool({ connectionString });
export const pawl = createPawl(pool);

const oncePool = new Pool({
  connectionString,
  max: 5,
  connectionTimeoutMillis: 60_000,
  query_timeout: 60_000,
});
oncePool.on('error', (error) => console.error(error.message));
export const onceStore = postgresOnceStore(oncePool);

export async function close() {
  await pawl.close();
  await pool.end();
  await oncePool.end();
}

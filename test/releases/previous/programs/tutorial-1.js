import { createPawl } from 'pawl';
import { onceStore } from 'pawl/fences/once';
import { Pool } from 'pg';

const connectionString = process.env.DATABASE_URL;
export const pool = new Pool({ connectionString });
export const pawl = createPawl(pool);
export const store = onceStore(connectionString);

export async function close() {
  await pawl.close();
  await pool.end();
}

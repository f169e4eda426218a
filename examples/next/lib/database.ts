import { drizzle } from 'drizzle-orm/node-postgres';
import { createPawl } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({
  connectionString: process.env.DATABASE_URL,
  keepAlive: true,
  keepAliveInitialDelayMillis: 10_000,
});
pool.on('error', (error) => console.error(`An idle connection failed: ${error.message}`));

export const db = drizzle(pool);

/** Connects at its first use, so `next build` needs no database. */
export const pawl = createPawl(db, { log: ({ level, message }) => console[level](message) });

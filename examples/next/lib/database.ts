import { drizzle } from 'drizzle-orm/node-postgres';
import { connect, type Pawl } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
pool.on('error', (error) => console.error(`An idle connection failed: ${error.message}`));

export const db = drizzle(pool);

let connecting: Promise<Pawl> | undefined;

/** Connects at first use, because `next build` loads this file too, and has no database. */
export function locks(): Promise<Pawl> {
  connecting ??= connect(db).catch((error) => {
    connecting = undefined;
    throw error;
  });
  return connecting;
}

import { Kysely, PostgresDialect } from 'kysely';
import { connect } from 'pawl';
import { Pool } from 'pg';

const pool = new Pool({ connectionString: process.env.DATABASE_URL });
const db = new Kysely<{ invoice: { id: number; total: number } }>({ dialect: new PostgresDialect({ pool }) });
const pawl = await connect(pool);

// sample: tx.updateTable

console.log(await db.selectFrom('invoice').selectAll().execute());
await pawl.close();
await db.destroy();

import { Kysely, PostgresDialect, type Transaction } from 'kysely';
import { createPawl } from 'pawl';
import { Pool } from 'pg';

const connectionString = process.env.DATABASE_URL ?? 'postgres://localhost/shop';
type Tables = { invoice: { id: number; total: number } };
const db = new Kysely<Tables>({ dialect: new PostgresDialect({ pool: new Pool({ connectionString }) }) });

// sample: Transaction<Tables>

console.log(await db.selectFrom('invoice').selectAll().execute());
await pawl.close();
await db.destroy();

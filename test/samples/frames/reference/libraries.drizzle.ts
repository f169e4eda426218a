import { eq } from 'drizzle-orm';
import { drizzle, type NodePgDatabase } from 'drizzle-orm/node-postgres';
import { integer, pgTable } from 'drizzle-orm/pg-core';
import { createPawl } from 'pawl';

const connectionString = process.env.DATABASE_URL ?? 'postgres://localhost/shop';
const db = drizzle(connectionString);
const invoice = pgTable('invoice', { id: integer().primaryKey(), total: integer().notNull() });

// sample: NodePgDatabase

console.log(await db.select().from(invoice));
await pawl.close();
await db.$client.end();

import { eq } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { integer, pgTable } from 'drizzle-orm/pg-core';
import { connect } from 'pawl';

const db = drizzle(String(process.env.DATABASE_URL));
const invoice = pgTable('invoice', { id: integer().primaryKey(), total: integer().notNull() });
const pawl = await connect(db);

// sample: tx.update(invoice)

console.log(await db.select().from(invoice));
await pawl.close();
await db.$client.end();

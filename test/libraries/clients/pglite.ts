import { eq, sql } from 'drizzle-orm';
import { integer, pgTable } from 'drizzle-orm/pg-core';
import { drizzle } from 'drizzle-orm/pglite';
import { Kysely, sql as kyselySql, PGliteDialect } from 'kysely';
import { drizzleLogger, kyselyLogger } from './logger.ts';
import { READ, statements } from './sql.ts';

/* All clients share the one instance of their database, which outlives them. */
const close = () => {};

export async function pglite({ instance: db }) {
  return {
    ...statements(db, (tx, text) => tx.exec(text)),
    read: async (tx) => (await tx.query(READ)).rows[0].total,
    transaction: (work) => db.transaction(work),
    close,
  };
}

export async function drizzleOnPglite({ instance: client }) {
  const db = drizzle({ client, logger: drizzleLogger });
  const invoice = pgTable('invoice', { id: integer(), total: integer() });
  return {
    ...statements(db, (tx, text) => tx.execute(sql.raw(text))),
    read: async (tx) => (await tx.select().from(invoice).where(eq(invoice.id, 1)))[0].total,
    transaction: (work) => db.transaction(work),
    savepoint: (tx, work) => tx.transaction(work),
    close,
  };
}

export async function kyselyOnPglite({ instance: pglite }) {
  const db = new Kysely({ dialect: new PGliteDialect({ pglite }), log: kyselyLogger });
  return {
    ...statements(db, (tx, text) => kyselySql.raw(text).execute(tx)),
    read: async (tx) => (await tx.selectFrom('invoice').selectAll().execute())[0].total,
    transaction: (work) => db.transaction().execute(work),
    close,
  };
}

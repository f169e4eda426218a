import { eq, sql } from 'drizzle-orm';
import { int, mysqlTable } from 'drizzle-orm/mysql-core';
import { integer, pgTable } from 'drizzle-orm/pg-core';
import { integer as sqliteInteger, sqliteTable } from 'drizzle-orm/sqlite-core';
import { mysql2, openBetterSqlite, pgPool, postgresJs } from './drivers.ts';
import { drizzleLogger } from './logger.ts';
import { manualTransaction, statements } from './sql.ts';

export const TABLES = {
  postgres: pgTable('invoice', { id: integer(), total: integer() }),
  mysql: mysqlTable('invoice', { id: int(), total: int() }),
  sqlite: sqliteTable('invoice', { id: sqliteInteger(), total: sqliteInteger() }),
};

export async function over(entry: string, dialect: string, { db: client, close }, options = {}) {
  const db = (await import(`drizzle-orm/${entry}`)).drizzle({ client, logger: drizzleLogger, ...options });
  const invoice = TABLES[dialect];
  const select = (tx) => tx.select().from(invoice).where(eq(invoice.id, 1));
  const update = (tx, total) => tx.update(invoice).set({ total }).where(eq(invoice.id, 1));
  const run = (tx, text) => tx[dialect === 'sqlite' ? 'run' : 'execute'](sql.raw(text));
  const common = { ...statements(db, run), close };
  if (entry === 'better-sqlite3' || entry === 'bun-sqlite') {
    return {
      ...common,
      read: (tx) => select(tx).get().total,
      write: (tx, total) => update(tx, total).run(),
      // Drizzle's own transaction is synchronous here, so it cannot wait for `lease.fence`.
      transaction: (work) => manualTransaction(db, run, work, 'BEGIN IMMEDIATE'),
    };
  }
  return {
    ...common,
    read: async (tx) => (await select(tx))[0].total,
    write: update,
    transaction: (work) => db.transaction(work),
    savepoint: (tx, work) => tx.transaction(work),
  };
}

export async function drizzle(address) {
  if (address.dialect === 'postgres') return over('node-postgres', 'postgres', await pgPool(address));
  if (address.dialect === 'mysql') return over('mysql2', 'mysql', await mysql2(address));
  const db = (await import('@libsql/client')).createClient({ url: `file:${address.url}` });
  return over('libsql', 'sqlite', { db, close: () => db.close() });
}

export async function drizzleOnPostgresJs(address) {
  return over('postgres-js', 'postgres', await postgresJs(address));
}

export async function drizzleOnBetterSqlite({ url }) {
  const db = await openBetterSqlite(url);
  return over('better-sqlite3', 'sqlite', { db, close: () => db.close() });
}

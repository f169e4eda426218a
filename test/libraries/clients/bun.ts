import { HOST } from '../databases/database.ts';
import { over } from './drizzle.ts';
import { methods } from './redis.ts';
import { BUSY_TIMEOUT_MS, manualTransaction, READ, statements } from './sql.ts';

/* These clients exist only in Bun. */

export async function bunSql({ url, driver }) {
  const sql = new Bun.SQL(url, driver);
  return {
    ...statements(sql, (tx, text) => tx.unsafe(text)),
    read: async (tx) => (await tx`SELECT total FROM invoice WHERE id = ${1}`)[0].total,
    commit: (tx) => tx`COMMIT`,
    transaction: (work) => sql.begin(work),
    savepoint: (tx, work) => tx.savepoint(work),
    close: () => sql.close({ timeout: 0.1 }),
  };
}

export async function drizzleOnBunSql(address) {
  return over('bun-sql', 'postgres', await bunSql(address));
}

export async function bunSqlOnSqlite({ url }) {
  const sql = new Bun.SQL(`sqlite://${url}`);
  return { ...statements(sql, (tx, text) => tx.unsafe(text)), close: () => sql.close() };
}

export async function bunSqlite({ url }) {
  const { Database } = await import('bun:sqlite');
  const db = new Database(url);
  db.run(`PRAGMA busy_timeout = ${BUSY_TIMEOUT_MS}`);
  const run = (tx, text) => tx.run(text);
  return {
    ...statements(db, run),
    read: (tx) => tx.query(READ).get().total,
    transaction: (work) => manualTransaction(db, run, work, 'BEGIN IMMEDIATE'),
    close: () => db.close(),
  };
}

export async function drizzleOnBunSqlite(address) {
  return over('bun-sqlite', 'sqlite', await bunSqlite(address));
}

export async function bunRedis({ port, account }) {
  const login = account.username === undefined ? '' : `${account.username}:${account.password}@`;
  const { tls } = account;
  const db = new Bun.RedisClient(`${tls ? 'rediss' : 'redis'}://${login}${HOST}:${port}`, tls && { tls });
  return methods(db, () => db.close());
}

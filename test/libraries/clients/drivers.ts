import { logStatement } from './logger.ts';
import { BUSY_TIMEOUT_MS, manualTransaction, READ, statements } from './sql.ts';

const ignore = () => {};
const query = (tx, text) => tx.query(text);
const pgMethods = (db) => ({
  ...statements(db, query),
  read: async (tx) => (await tx.query(READ)).rows[0].total,
  close: () => db.end(),
});

/** The option of a `pg` pool for the libraries that don't listen for a borrowed connection's errors. See `known-issues.md`. */
export const WITH_ERROR_LISTENER = { onConnect: (client) => void client.on('error', ignore) };

export async function pgPool({ url, driver }, from = 'pg') {
  const { default: pg } = await import(from);
  const pool = new pg.Pool({ connectionString: url, ...driver }).on('error', ignore);
  return {
    ...pgMethods(pool),
    async transaction(work) {
      const connection = (await pool.connect()).on('error', ignore);
      await manualTransaction(connection, query, work).finally(() =>
        connection.off('error', ignore).release(),
      );
    },
  };
}

export async function pgClient({ url, driver }) {
  const { default: pg } = await import('pg');
  const client = new pg.Client({ connectionString: url, ...driver }).on('error', ignore);
  await client.connect();
  return { ...pgMethods(client), transaction: (work) => manualTransaction(client, query, work) };
}

export async function postgresJs({ url, driver }, from = 'postgres') {
  const { default: postgres } = await import(from);
  const sql = postgres(url, {
    onnotice: ignore,
    debug: (_connection, text) => logStatement(text),
    ...driver,
  });
  return {
    ...statements(sql, (tx, text) => tx.unsafe(text)),
    read: async (tx) => (await tx`SELECT total FROM invoice WHERE id = ${1}`)[0].total,
    transaction: (work) => sql.begin(work),
    savepoint: (tx, work) => tx.savepoint(work),
    close: () => sql.end({ timeout: 0 }),
  };
}

export async function mysql2({ url, driver }, from = 'mysql2') {
  const { default: mysql } = await import(`${from}/promise`);
  return onMysqlPool(mysql.createPool(driver === undefined ? url : { uri: url, ...driver }));
}

export async function mysql2Cluster({ url, driver, options }) {
  const { default: mysql } = await import('mysql2/promise');
  const cluster = mysql.createPoolCluster(options);
  cluster.add({ uri: url, ...driver });
  return onMysqlPool(cluster);
}

function onMysqlPool(pool) {
  return {
    ...statements(pool, query),
    read: async (tx) => (await tx.execute(READ))[0][0].total,
    async transaction(work) {
      const connection = await pool.getConnection();
      await manualTransaction(connection, query, work).finally(() => connection.release());
    },
    close: () => pool.end(),
  };
}

function synchronous(db) {
  const exec = (tx, text) => tx.exec(text);
  return {
    ...statements(db, exec),
    read: (tx) => tx.prepare(READ).get().total,
    transaction: (work) => manualTransaction(db, exec, work, 'BEGIN IMMEDIATE'),
    close: () => db.close(),
  };
}

export async function nodeSqlite({ url }) {
  const { DatabaseSync } = await import('node:sqlite');
  return synchronous(new DatabaseSync(url, { timeout: BUSY_TIMEOUT_MS }));
}

export async function openBetterSqlite(path: string) {
  const { default: Database } = await import('better-sqlite3');
  return new Database(path, { timeout: BUSY_TIMEOUT_MS, verbose: logStatement });
}

export async function betterSqlite({ url }) {
  return synchronous(await openBetterSqlite(url));
}

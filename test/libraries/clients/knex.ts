import createKnex from 'knex';
import { mysql2, pgPool } from './drivers.ts';
import { logStatement } from './logger.ts';
import { BUSY_TIMEOUT_MS, statements } from './sql.ts';

const SETTINGS = {
  postgres: (url) => ({ client: 'pg', connection: url }),
  mysql: (url) => ({ client: 'mysql2', connection: url }),
  sqlite: (filename) => ({
    client: 'better-sqlite3',
    connection: { filename },
    useNullAsDefault: true,
    pool: { afterCreate: (db, done) => done(null, db.exec(`PRAGMA busy_timeout = ${BUSY_TIMEOUT_MS}`)) },
  }),
};

/** Knex on a pool that belongs to the client that `open` returns. */
export async function knexOnPool(
  address,
  open = address.dialect === 'postgres' ? pgPool : mysql2,
  poolOf = (db) => db,
) {
  const { db, close } = await open(address);
  const client = await knex({ ...address, options: { connection: undefined, connectionPool: poolOf(db) } });
  // A connection that Knex opened itself would go to the driver's default server, which isn't the test's.
  client.db.client.driver = {};
  return { ...client, close };
}

export async function knex({ dialect, url, options }) {
  const db = createKnex({ ...SETTINGS[dialect](url), log: { warn() {} }, ...options });
  db.on('query', ({ sql }) => logStatement(sql));
  return {
    ...statements(db, (tx, text) => tx.raw(text)),
    read: async (tx) => (await tx('invoice').where({ id: 1 }).first()).total,
    write: (tx, total) => tx('invoice').where({ id: 1 }).update({ total }),
    transaction: (work) => db.transaction(work),
    savepoint: (tx, work) => tx.transaction(work),
    close: () => db.destroy(),
  };
}

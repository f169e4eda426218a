import createKnex from 'knex';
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

export async function knex({ dialect, url }) {
  const db = createKnex({ ...SETTINGS[dialect](url), log: { warn() {} } });
  return {
    ...statements(db, (tx, text) => tx.raw(text)),
    read: async (tx) => (await tx('invoice').where({ id: 1 }).first()).total,
    write: (tx, total) => tx('invoice').where({ id: 1 }).update({ total }),
    transaction: (work) => db.transaction(work),
    savepoint: (tx, work) => tx.transaction(work),
    close: () => db.destroy(),
  };
}

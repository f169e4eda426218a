import { DataSource, EntitySchema } from 'typeorm';
import { logStatement } from './logger.ts';
import { BUSY_TIMEOUT_MS, statements } from './sql.ts';

const Invoice = new EntitySchema({
  name: 'invoice',
  columns: { id: { type: 'int', primary: true }, total: { type: 'int' } },
});

const logger = {
  logQuery: logStatement,
  logQueryError: (_error, text) => logStatement(text),
  logQuerySlow: (_ms, text) => logStatement(text),
  logSchemaBuild() {},
  logMigration() {},
  log() {},
};

export async function typeorm({ dialect, url, options }) {
  const where =
    dialect === 'sqlite'
      ? { type: 'better-sqlite3', database: url, timeout: BUSY_TIMEOUT_MS }
      : { type: dialect, url };
  const db = await new DataSource({ ...where, entities: [Invoice], logger, ...options }).initialize();
  return {
    ...statements(db, (tx, text) => tx.query(text)),
    read: async (tx) => (await tx.findOneByOrFail(Invoice, { id: 1 })).total,
    write: (tx, total) => tx.update(Invoice, 1, { total }),
    transaction: (work) => db.transaction(work),
    savepoint: (tx, work) => tx.transaction(work),
    close: () => db.destroy(),
  };
}

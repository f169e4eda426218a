import { mysql2, openBetterSqlite, pgPool } from './drivers.ts';
import { kyselyLogger } from './logger.ts';
import { statements } from './sql.ts';

const DIALECTS = {
  postgres: async ({ PostgresDialect }, address) =>
    new PostgresDialect({ pool: address.options?.pool ?? (await pgPool(address)).db }),
  mysql: async ({ MysqlDialect }, address) => new MysqlDialect({ pool: (await mysql2(address)).db.pool }),
  sqlite: async ({ SqliteDialect }, { url }) => new SqliteDialect({ database: await openBetterSqlite(url) }),
};

export async function kysely(address, from = 'kysely') {
  const { Kysely, sql, ...dialects } = await import(from);
  const db = new Kysely({
    dialect: await DIALECTS[address.dialect](dialects, address),
    log: address.options?.log ?? kyselyLogger,
  });
  return {
    ...statements(db, (tx, text) => sql.raw(text).execute(tx)),
    read: async (tx) => (await tx.selectFrom('invoice').selectAll().where('id', '=', 1).execute())[0].total,
    write: (tx, total) => tx.updateTable('invoice').set({ total }).where('id', '=', 1).execute(),
    transaction: (work) => db.transaction().execute(work),
    close: () => db.destroy(),
  };
}

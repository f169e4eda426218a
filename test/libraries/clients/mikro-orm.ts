import { createRequire } from 'node:module';
import { logStatement } from './logger.ts';
import { BUSY_TIMEOUT_MS, statements } from './sql.ts';

export function oldestMikroOrm(address) {
  return mikroOrm(address, createRequire(import.meta.resolve('mikro-orm-oldest/package.json')));
}

const requireLeaking = createRequire(import.meta.resolve('mikro-orm-leaking/package.json'));

/** Loads a package as MikroORM 7.2.5 sees it, whose Kysely keeps a connection after a failed `ROLLBACK`. */
export const loadLeaking = createRequire(requireLeaking.resolve('@mikro-orm/postgresql'));

/** With a dialect from the application, MikroORM neither reveals the pool nor handles its connections' errors. */
export async function mikroOrmOnDialect(address, loadKysely = (name) => import(name), load = undefined) {
  const { PostgresDialect } = await loadKysely('kysely');
  const { Pool } = await import('pg');
  const pool = new Pool({ connectionString: address.url, ...address.options }).on('error', () => {});
  return mikroOrm({ ...address, options: { driverOptions: new PostgresDialect({ pool }) } }, load);
}

export async function mikroOrm({ dialect, url, options }, load = (name) => import(name)) {
  const { EntitySchema, MikroORM } = await load(
    `@mikro-orm/${dialect === 'postgres' ? 'postgresql' : dialect}`,
  );
  const Invoice = new EntitySchema({
    name: 'Invoice',
    properties: { id: { type: 'number', primary: true }, total: { type: 'number' } },
  });
  const where = dialect === 'sqlite' ? { dbName: url } : { clientUrl: url };
  const orm = await MikroORM.init({
    ...where,
    entities: [Invoice],
    ensureDatabase: false,
    debug: ['query'],
    logger: logStatement,
    ...options,
  });
  const db = orm.em.fork();
  if (dialect === 'sqlite') await db.execute(`PRAGMA busy_timeout = ${BUSY_TIMEOUT_MS}`);
  return {
    ...statements(db, (em, text) => em.execute(text)),
    orm,
    Invoice,
    // Read without `refresh`, as users do, so that tests notice if an entity cached by an earlier transaction is returned.
    read: async (em) => (await em.findOneOrFail(Invoice, 1)).total,
    async write(em, total) {
      (await em.findOneOrFail(Invoice, 1, { refresh: true })).total = total;
      await em.flush();
    },
    transaction: (work) => orm.em.fork().transactional(work),
    // MikroORM keeps the changes of a failed savepoint in its identity map.
    savepoint: (em, work) => em.transactional(work).finally(() => em.clear()),
    close: () => orm.close(true),
  };
}

/** The ORMs of the suite `orms`, with their default settings, in the versions that `test/libraries` installs. */
import { createRequire } from 'node:module';
import { installLibraries } from '../test/libraries/install.ts';
import { resources } from './resources.ts';

installLibraries();
const library = createRequire(new URL('../test/libraries/', import.meta.url));
const { PrismaClient } = await import('../test/libraries/generated/postgresql/client.ts');
const { PrismaPg } = library('@prisma/adapter-pg');
const { eq } = library('drizzle-orm');
const { drizzle } = library('drizzle-orm/node-postgres');
const { integer, pgTable } = library('drizzle-orm/pg-core');
const { Kysely, PostgresDialect } = library('kysely');
const { Pool } = library('pg');

/** A client with its own connections. */
export interface Orm {
  readonly db: ReturnType<typeof library>;
  /** Runs the library's own transaction. */
  transaction(callback: (tx: unknown) => unknown): Promise<unknown>;
  update(tx: Orm['db'], id: number): Promise<unknown>;
}

export const ORMS: Record<string, (url: string) => Orm> = {
  Drizzle(url) {
    const db = drizzle({ client: poolAt(url) });
    const invoice = pgTable('invoice', { id: integer(), total: integer() });
    return {
      db,
      transaction: (callback) => db.transaction(callback),
      update: (tx, id) => tx.update(invoice).set({ total: id }).where(eq(invoice.id, id)),
    };
  },
  Kysely(url) {
    const db = new Kysely({ dialect: new PostgresDialect({ pool: poolAt(url) }) });
    return {
      db,
      transaction: (callback) => db.transaction().execute(callback),
      update: (tx, id) => tx.updateTable('invoice').set({ total: id }).where('id', '=', id).execute(),
    };
  },
  "Prisma on the application's pool": (url) => prisma(poolAt(url)),
  'Prisma on its own pool': (url) => prisma({ connectionString: url }),
};

function prisma(poolOrSettings: unknown): Orm {
  const db = new PrismaClient({ adapter: new PrismaPg(poolOrSettings) });
  resources.defer(() => db.$disconnect());
  return {
    db,
    transaction: (callback) => db.$transaction(callback),
    update: (tx, id) => tx.invoice.update({ where: { id }, data: { total: id } }),
  };
}

function poolAt(connectionString: string): unknown {
  return resources.adopt(new Pool({ connectionString }), (pool) => pool.end());
}

import { pgPool } from './drivers.ts';
import { logStatement } from './logger.ts';
import { statements } from './sql.ts';

const ADAPTERS = {
  postgres: async (url, driver) =>
    new (await import('@prisma/adapter-pg')).PrismaPg({ connectionString: url, ...driver }),
  mysql: async (url) => new (await import('@prisma/adapter-mariadb')).PrismaMariaDb(url),
  sqlite: async (path) => new (await import('@prisma/adapter-libsql')).PrismaLibSql({ url: `file:${path}` }),
};

/** Prisma's own limits of 5 s and 2 s are too short for a busy machine, and would end a stopped holder in place of Pawl. */
const transactionOptions = { timeout: 120_000, maxWait: 120_000 };

export async function prisma({ dialect, url, options, driver }) {
  const provider = dialect === 'postgres' ? 'postgresql' : dialect;
  const { PrismaClient } = await import(`../generated/${provider}/client.ts`);
  const db = new PrismaClient({
    adapter: await ADAPTERS[dialect](url, driver),
    transactionOptions,
    log: [{ level: 'query', emit: 'event' }],
    ...options,
  });
  db.$on('query', ({ query }) => logStatement(query));
  return {
    ...statements(db, (tx, text) => tx.$executeRawUnsafe(text)),
    read: async (tx) => (await tx.invoice.findUniqueOrThrow({ where: { id: 1 } })).total,
    write: (tx, total) => tx.invoice.update({ where: { id: 1 }, data: { total } }),
    transaction: (work) => db.$transaction(work),
    savepoint: (tx, work) => tx.$transaction(work),
    close: () => db.$disconnect(),
  };
}

/** Prisma on the application's own pool from `pg`. */
export async function prismaOnPool(address) {
  const [{ PrismaPg }, { db: pool }] = [await import('@prisma/adapter-pg'), await pgPool(address)];
  const adapter = new PrismaPg(pool, { disposeExternalPool: true });
  return { ...(await prisma({ ...address, options: { adapter } })), pool };
}

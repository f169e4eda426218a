import { has } from './adapter.ts';
import type { SqlHandle } from './sql.ts';

/**
 * Where each library keeps the size of its pool, starting from the `owner` of its handle. Drizzle has its driver's. Kysely and
 * Prisma 8 keep their pools private.
 */
const SIZE_PATHS = [
  'options.max', // pg and postgres.js
  'max', // Bun.SQL
  'pool.config.connectionLimit', // mysql2
  'pool.max', // Knex and MikroORM
  'connectionPool.options.max',
  'connectionPool.config.connectionLimit',
  'options.pool.max', // Sequelize
  'options.extra.max', // TypeORM
  'options.extra.connectionLimit',
  'options.poolSize',
  'adapter.externalPool.options.max', // Prisma
  'adapter.config.max',
  'adapter.config.connectionLimit',
];

/** Whether the client is a pool with only one connection, on which a `BEGIN` stays open for the statements that follow it. */
export function isPoolOfOne({ owner, inTransaction }: SqlHandle): boolean {
  if (inTransaction !== false) return false;
  // MikroORM keeps its options in a private field.
  const root = has<{ getAll(): unknown }>(owner, 'getAll', 'getPlatform') ? owner.getAll() : owner;
  const sizes = SIZE_PATHS.map((path) =>
    path.split('.').reduce<unknown>((part, name) => Object(part)[name], root),
  );
  return Number(sizes.find((size) => typeof size === 'number' || typeof size === 'string')) === 1;
}

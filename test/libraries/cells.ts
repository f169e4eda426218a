import type { FenceClient, FenceConformanceOptions } from 'pawl/testing';
import * as bun from './clients/bun.ts';
import * as drivers from './clients/drivers.ts';
import { drizzle, drizzleOnBetterSqlite, drizzleOnPostgresJs } from './clients/drizzle.ts';
import { knex, knexOnPool } from './clients/knex.ts';
import { kysely } from './clients/kysely.ts';
import { mikroOrm, mikroOrmOnDialect, oldestMikroOrm } from './clients/mikro-orm.ts';
import { mongodb, mongoose } from './clients/mongodb.ts';
import { ownAdapter } from './clients/own-adapter.ts';
import { drizzleOnPglite, kyselyOnPglite, pglite } from './clients/pglite.ts';
import { prisma } from './clients/prisma.ts';
import { prisma8, serverlessPrisma8 } from './clients/prisma-8.ts';
import { ioredis, nodeRedis } from './clients/redis.ts';
import { sequelize, sequelizeOnMariadb } from './clients/sequelize.ts';
import { typeorm } from './clients/typeorm.ts';

type Lacks = FenceConformanceOptions['lacks'];

/** One library on one database. `libraries.md` and `known-issues.md` in `docs/reference` have the same tables. */
export interface Cell {
  readonly library: string;
  readonly database: string;
  readonly lacks: Lacks;
  /** The library exists only in Bun, so `bun.test.ts` runs the cell. */
  readonly isInBun?: boolean;
  connect(address): Promise<FenceClient>;
}

const MYSQL: Lacks = { fenceCallTimeout: 'a time limit would outlast the transaction' };

const REDIS: Lacks = {
  transactions: 'the work returns commands',
  savepoints: 'Redis has none',
  fenceCall: 'Redis has no transaction that reads',
  severalLocks: 'a script checks one token',
};

export const LACKS_OF_DATABASE: Record<string, Lacks> = {
  MySQL: MYSQL,
  MariaDB: MYSQL,
  SQLite: { server: 'the database is a file' },
  PGlite: { server: 'the database is in the process' },
  MongoDB: { savepoints: 'MongoDB has none' },
  Redis: REDIS,
  'Redis Sentinel': REDIS,
  'Redis Cluster': { ...REDIS, forget: 'no script can read a key that all slots share' },
};

const NO_NESTING: Lacks = { savepoints: 'the library has no nested transactions' };
const SYNCHRONOUS: Lacks = { ...NO_NESTING, asyncWork: 'the driver is synchronous' };
const SQL = ['Postgres', 'MySQL', 'SQLite'];
const ANY_REDIS = ['Redis', 'Redis Cluster', 'Redis Sentinel'];

function row(library: string, databases: string[], connect, lacks: Lacks = {}): Cell[] {
  return databases.map((database) => ({
    library,
    database,
    connect,
    lacks: lacks.support ? lacks : { ...LACKS_OF_DATABASE[database], ...lacks },
  }));
}

/** The same client with the package `<name>-oldest`, which is the oldest version that Pawl supports. */
const oldest = (connect, name: string) => (address) => connect(address, `${name}-oldest`);

const inBun = (cells: Cell[]) => cells.map((cell) => ({ ...cell, isInBun: true }));

export const CELLS: readonly Cell[] = [
  row('Prisma', SQL, prisma),
  row('Prisma 8', ['Postgres'], prisma8),
  row('Prisma 8, one serverless connection', ['Postgres'], serverlessPrisma8, {
    reconnection: 'it is one connection',
  }),
  row('Drizzle', ['Postgres', 'MySQL'], drizzle),
  row('Drizzle', ['SQLite'], drizzleOnBetterSqlite, SYNCHRONOUS),
  row('Drizzle on postgres.js', ['Postgres'], drizzleOnPostgresJs),
  row('Drizzle on libsql', ['SQLite'], drizzle, { support: 'use better-sqlite3' }),
  row('Drizzle', ['PGlite'], drizzleOnPglite),
  inBun(row('Drizzle on Bun', ['Postgres'], bun.drizzleOnBunSql)),
  inBun(row('Drizzle on Bun', ['SQLite'], bun.drizzleOnBunSqlite, SYNCHRONOUS)),
  row('Kysely', SQL, kysely, NO_NESTING),
  row('Kysely', ['PGlite'], kyselyOnPglite, NO_NESTING),
  row('Kysely, oldest', SQL, oldest(kysely, 'kysely'), NO_NESTING),
  row('Knex', SQL, knex),
  row('Knex, connectionPool', ['Postgres'], knexOnPool),
  row('TypeORM', ['Postgres', 'MySQL'], typeorm),
  row('TypeORM', ['SQLite'], typeorm, { support: 'all transactions share one connection' }),
  row('Sequelize', SQL, sequelize),
  row('Sequelize', ['MariaDB'], sequelizeOnMariadb),
  row('MikroORM', SQL, mikroOrm),
  row('MikroORM, Kysely dialect', ['Postgres'], mikroOrmOnDialect),
  row('MikroORM, oldest', ['Postgres', 'MySQL'], oldestMikroOrm),
  row('pg', ['Postgres'], drivers.pgPool, NO_NESTING),
  row('pg, oldest', ['Postgres'], oldest(drivers.pgPool, 'pg'), NO_NESTING),
  row('pg, one Client', ['Postgres'], drivers.pgClient, {
    ...NO_NESTING,
    reconnection: 'it is one connection',
  }),
  row('postgres.js', ['Postgres'], drivers.postgresJs),
  row('postgres.js, oldest', ['Postgres'], oldest(drivers.postgresJs, 'postgres'), {
    fenceCall: 'its transaction outlives its connection',
  }),
  row('PGlite', ['PGlite'], pglite, NO_NESTING),
  inBun(row('Bun.SQL', ['Postgres'], bun.bunSql)),
  inBun(row('Bun.SQL', ['SQLite'], bun.bunSqlOnSqlite, { support: 'use bun:sqlite' })),
  row('mysql2', ['MySQL', 'MariaDB'], drivers.mysql2, NO_NESTING),
  row('mysql2, oldest', ['MySQL'], oldest(drivers.mysql2, 'mysql2'), NO_NESTING),
  row('node:sqlite', ['SQLite'], drivers.nodeSqlite, SYNCHRONOUS),
  row('better-sqlite3', ['SQLite'], drivers.betterSqlite, SYNCHRONOUS),
  inBun(row('bun:sqlite', ['SQLite'], bun.bunSqlite, SYNCHRONOUS)),
  row('mongodb', ['MongoDB'], mongodb),
  row('mongodb, oldest', ['MongoDB'], oldest(mongodb, 'mongodb')),
  row('Mongoose', ['MongoDB'], mongoose),
  row('mongodb', ['MongoDB, single server'], mongodb, { support: 'a single server has no transactions' }),
  row('Mongoose', ['MongoDB, single server'], mongoose, { support: 'a single server has no transactions' }),
  row('ioredis', ANY_REDIS, ioredis),
  row('ioredis, oldest', ANY_REDIS, oldest(ioredis, 'ioredis')),
  row('node-redis', ANY_REDIS, nodeRedis),
  row('node-redis, oldest', ['Redis'], oldest(nodeRedis, 'redis')),
  inBun(row('Bun.redis', ['Redis'], bun.bunRedis)),
  row('your own adapter', ['Postgres'], ownAdapter, NO_NESTING),
].flat();

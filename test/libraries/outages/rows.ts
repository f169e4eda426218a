import { CELLS } from '../cells.ts';
import { mysql2Cluster, WITH_ERROR_LISTENER } from '../clients/drivers.ts';

/*
 * A library reports a missing connection differently, depending on which of its limits is reached first. So each library has a row
 * for each way to limit it. All of them have a pool of one connection, so that one transaction can occupy it.
 */

const MS = 400;

const PG_POOL = { max: 1, connectionTimeoutMillis: MS };
const LISTENING_PG_POOL = { ...PG_POOL, ...WITH_ERROR_LISTENER };
const MYSQL_POOL = { connectionLimit: 1, connectTimeout: MS };
const IMPATIENT_MYSQL_POOL = { ...MYSQL_POOL, waitForConnections: false };

const ON_PG = { connectionTimeoutMillis: { driver: PG_POOL } };
const ON_LISTENING_PG = { connectionTimeoutMillis: { driver: LISTENING_PG_POOL } };
const POSTGRES_JS_POOL = { max: 1, connect_timeout: MS / 1000 };
const ON_POSTGRES_JS = {
  connect_timeout: { driver: POSTGRES_JS_POOL },
  queue_timeout: { driver: { max: 1, queue_timeout: MS / 1000 } },
};
const ON_BUN = { connectionTimeout: { driver: { max: 1, connectionTimeout: 1 } } };
const ON_MYSQL2 = { waitForConnections: { driver: IMPATIENT_MYSQL_POOL } };
const MYSQL2 = { ...ON_MYSQL2, queueLimit: { driver: { ...MYSQL_POOL, queueLimit: 1 } } };
const MONGODB_POOL = { maxPoolSize: 1, minHeartbeatFrequencyMS: 100 };
const ON_MONGODB = {
  waitQueueTimeoutMS: {
    driver: { ...MONGODB_POOL, waitQueueTimeoutMS: MS, serverSelectionTimeoutMS: MS, connectTimeoutMS: MS },
  },
};

const inTarn = (limit: string) => ({ [limit]: { options: { pool: { min: 0, max: 1, [limit]: MS } } } });
const knex = (urlOption: string, connectTimeout: string) => ({
  ...inTarn('acquireTimeoutMillis'),
  ...inTarn('createTimeoutMillis'),
  [connectTimeout]: ({ url }) => ({
    options: { pool: { min: 0, max: 1 }, connection: { [urlOption]: url, [connectTimeout]: MS } },
  }),
});
const sequelize = (connectTimeout: string) => ({
  acquire: { options: { pool: { max: 1, acquire: MS } } },
  [connectTimeout]: { options: { pool: { max: 1 }, dialectOptions: { [connectTimeout]: MS } } },
});

/** For each database and library, what to add to the address that its function in `../clients` gets. */
const LIMITS = {
  Postgres: {
    Prisma: ON_PG,
    'Prisma 8': { connectionTimeoutMillis: ({ url }) => ({ options: { url, poolOptions: PG_POOL } }) },
    Drizzle: ON_PG,
    'Drizzle on postgres.js': ON_POSTGRES_JS,
    'Drizzle on Bun': ON_BUN,
    Kysely: ON_LISTENING_PG,
    'Kysely, oldest': ON_LISTENING_PG,
    Knex: knex('connectionString', 'connectionTimeoutMillis'),
    'Knex, connectionPool': ON_LISTENING_PG,
    TypeORM: { connectTimeoutMS: { options: { poolSize: 1, connectTimeoutMS: MS } } },
    Sequelize: sequelize('connectionTimeoutMillis'),
    MikroORM: { connectionTimeoutMillis: { options: { pool: { max: 1 }, driverOptions: PG_POOL } } },
    'MikroORM, Kysely dialect': { connectionTimeoutMillis: { options: LISTENING_PG_POOL } },
    'MikroORM, oldest': inTarn('acquireTimeoutMillis'),
    pg: ON_PG,
    'pg, oldest': ON_PG,
    'postgres.js': ON_POSTGRES_JS,
    // If the query for types fails on a new connection, this version has an unhandled rejection. See `known-issues.md`.
    'postgres.js, oldest': { connect_timeout: { driver: { ...POSTGRES_JS_POOL, fetch_types: false } } },
    'Bun.SQL': ON_BUN,
    'your own adapter': ON_PG,
  },
  MySQL: {
    Prisma: { acquireTimeout: ({ url }) => ({ url: `${url}?connectionLimit=1&acquireTimeout=${MS}` }) },
    Drizzle: ON_MYSQL2,
    Kysely: ON_MYSQL2,
    'Kysely, oldest': ON_MYSQL2,
    Knex: knex('uri', 'connectTimeout'),
    TypeORM: { waitForConnections: { options: { extra: IMPATIENT_MYSQL_POOL } } },
    Sequelize: sequelize('connectTimeout'),
    MikroORM: { waitForConnections: { options: { pool: { max: 1 }, driverOptions: IMPATIENT_MYSQL_POOL } } },
    'MikroORM, oldest': inTarn('acquireTimeoutMillis'),
    mysql2: {
      ...MYSQL2,
      'a pool cluster': { connect: mysql2Cluster, driver: MYSQL_POOL, options: { restoreNodeTimeout: MS } },
    },
    'mysql2, oldest': MYSQL2,
  },
  MariaDB: { Sequelize: sequelize('connectTimeout'), mysql2: ON_MYSQL2 },
  MongoDB: { mongodb: ON_MONGODB, 'mongodb, oldest': ON_MONGODB, Mongoose: ON_MONGODB },
};

/** `once` has no store for Redis, and the others have no connections. */
const UNAFFECTED = /^(Redis|SQLite|PGlite)/;

const SUPPORTED = CELLS.filter(({ database, lacks }) => !lacks.support && !UNAFFECTED.test(database));

/** Every supported library with its default settings. */
export const PLAIN_ROWS = SUPPORTED.map((cell) => ({
  ...cell,
  title: `${cell.library} on ${cell.database}`,
}));

/** Every supported library with each of its limits. A single connection can't recover, as `known-issues.md` says. */
export const LIMITED_ROWS = PLAIN_ROWS.filter(({ lacks }) => !lacks.reconnection).flatMap((row) => {
  const limits = LIMITS[row.database]?.[row.library];
  if (limits === undefined) throw new Error(`Add the ways to limit the pool of ${row.title} to LIMITS.`);
  return Object.entries(limits).map(([name, limit]) => ({
    ...row,
    title: `${row.title}, with ${name}`,
    connect(address) {
      const { connect = row.connect, ...settings } = typeof limit === 'function' ? limit(address) : limit;
      return connect({ ...address, ...settings });
    },
  }));
});

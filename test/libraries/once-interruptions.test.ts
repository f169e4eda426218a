import { once as emitted } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { MikroORM } from '@mikro-orm/postgresql';
import { PrismaMariaDb } from '@prisma/adapter-mariadb';
import { PrismaPg } from '@prisma/adapter-pg';
import { drizzle } from 'drizzle-orm/node-postgres';
import knex from 'knex';
import { Kysely, PostgresDialect } from 'kysely';
import { createConnection } from 'mysql2/promise';
import pg from 'pg';
import postgres from 'postgres';
import { Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { mysqlOnceStore, once, postgresOnceStore } from '../../src/once/index.ts';
import { expectRecordedDespite } from '../once/interrupted-payment.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { prisma8 } from './clients/prisma-8.ts';
import { eventually } from './eventually.ts';
import { PrismaClient as MysqlPrisma } from './generated/mysql/client.ts';
import { PrismaClient as PostgresPrisma } from './generated/postgresql/client.ts';

/* Each library has its own query timeout, and wraps the driver's errors in its own way. */

const TIMEOUT_MS = 3000;
const ignore = () => {};
const pool = (settings) => new pg.Pool(settings).on('error', ignore);
const sequelize = (dialect, { user, host, port, database, ...dialectOptions }) =>
  new Sequelize({ dialect, username: user, host, port, database, dialectOptions, logging: false });

const POSTGRES = {
  kind: 'Postgres',
  have: havePostgres,
  Server: PostgresServer,
  createStore: postgresOnceStore,
  settings: (folder, port) => ({
    host: folder,
    port,
    user: 'postgres',
    database: 'postgres',
    query_timeout: TIMEOUT_MS,
  }),
  socketName: (port) => `.s.PGSQL.${port}`,
  async connectAdmin({ port }) {
    const client = new pg.Client({ host: '127.0.0.1', port, user: 'postgres' });
    await client.connect();
    return client;
  },
  libraries: {
    pg: pool,
    'postgres.js': (settings) =>
      postgres({ ...settings, query_timeout: TIMEOUT_MS / 1000, onnotice: ignore }),
    Drizzle: (settings) => drizzle({ client: pool(settings) }),
    Kysely: (settings) => new Kysely({ dialect: new PostgresDialect({ pool: pool(settings) }) }),
    Knex: (connection) => knex({ client: 'pg', connection, log: { warn: ignore } }),
    Prisma: (settings) => new PostgresPrisma({ adapter: new PrismaPg(settings) }),
    'Prisma 8': async (settings) => (await prisma8({ options: { pg: pool(settings) } })).db,
    Sequelize: (settings) => sequelize('postgres', settings),
    TypeORM: (extra) => new DataSource({ type: 'postgres', extra }).initialize(),
    MikroORM: ({ host, port, user, database, ...driverOptions }) =>
      MikroORM.init({
        host,
        port,
        user,
        dbName: database,
        driverOptions,
        discovery: { warnWhenNoEntities: false },
      }),
  },
};

const MARIADB = {
  kind: 'MariaDB',
  have: haveMariadb,
  Server: MariadbServer,
  createStore: mysqlOnceStore,
  settings: (folder, port) => ({
    socketPath: join(folder, 'socket'),
    host: '127.0.0.1',
    port,
    user: 'root',
    database: 'test',
  }),
  socketName: () => 'socket',
  // Pawl uses TypeORM's mysql2 connection directly, which has no timeout for all queries.
  withoutTimeout: 'TypeORM',
  connectAdmin: ({ address }) => createConnection(address),
  libraries: {
    // This pool retries connecting by itself, and only reports an error after `acquireTimeout`. With more connections, it would
    // still be opening some when the socket is removed, which causes an unhandled rejection inside the driver.
    Prisma: (settings) =>
      new MysqlPrisma({
        adapter: new PrismaMariaDb({
          ...settings,
          queryTimeout: TIMEOUT_MS,
          acquireTimeout: TIMEOUT_MS,
          connectionLimit: 1,
        }),
      }),
    Sequelize: (settings) =>
      sequelize('mariadb', { ...settings, queryTimeout: TIMEOUT_MS, connectTimeout: 10_000 }),
    TypeORM: (extra) => new DataSource({ type: 'mysql', database: 'test', extra }).initialize(),
  },
};

/** A Unix socket that leads to a server, and can disappear as it does during a restart. */
function socketTo(port: number, path: string) {
  const clients = new Set<Socket>();
  const server = createServer((client) => {
    clients.add(client);
    pipeline(client, connect(port, '127.0.0.1'), client, ignore);
  });
  return {
    open: () => emitted(server.listen(path), 'listening'),
    remove() {
      server.close();
      for (const client of clients) client.destroy();
    },
  };
}

describe.each([POSTGRES, MARIADB].filter(({ have }) => have()))('once on $kind', (database) => {
  const server = new database.Server();
  const libraries = Object.keys(database.libraries);
  beforeAll(() => server.start());
  afterAll(() => server.stop());

  let tables = 0;
  async function setUp(library: string, onTestFinished) {
    const folder = await mkdtemp(join(tmpdir(), 'pawl-socket-'));
    const socket = socketTo(server.port, join(folder, database.socketName(server.port)));
    await socket.open();
    const db = await database.libraries[library](database.settings(folder, server.port));
    onTestFinished(async () => {
      const client = db.$client ?? db;
      await (client.$disconnect ?? client.end ?? client.destroy ?? client.close).call(client);
      socket.remove();
      await rm(folder, { recursive: true });
    });
    const table = `once_${++tables}`;
    return { socket, table, store: database.createStore(db.em?.fork() ?? db, { table }) };
  }

  // Some libraries load more code on first use, which can block a busy process until the other tests' queries time out.
  beforeAll(async () => {
    for (const library of libraries) {
      await using cleanup = new AsyncDisposableStack();
      const { store } = await setUp(library, (close) => cleanup.defer(close));
      await eventually(() => once(store, crypto.randomUUID(), () => 'loaded', { onCrash: 'refuse' }));
    }
  }, 600_000);

  it.concurrent.for(libraries.filter((library) => library !== database.withoutTimeout))(
    'records its result after a query timeout of %s',
    async (library, { onTestFinished }) => {
      const { store, table } = await setUp(library, onTestFinished);
      const blocker = await database.connectAdmin(server);
      onTestFinished(() => blocker.end());
      await blocker.query('BEGIN');
      await expectRecordedDespite(
        store,
        () => blocker.query(`SELECT 1 FROM ${table} FOR UPDATE`),
        () => blocker.query('COMMIT'),
      );
    },
  );

  it.concurrent.for(libraries)(
    'records its result through %s although the Unix socket is missing for a while',
    async (library, { onTestFinished }) => {
      const { store, socket } = await setUp(library, onTestFinished);
      // The pause lets the pool notice that its connections are closed, so that the first attempt has to open a new one.
      await expectRecordedDespite(store, () => sleep(200, socket.remove()), socket.open);
    },
  );
});

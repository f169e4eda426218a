import { createConnection } from 'mysql2/promise';
import pg from 'pg';
import { haveMariadb, MariadbServer } from '../../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../../support/servers/mysql-server.ts';
import { havePgBouncer, PgBouncer } from '../../support/servers/postgres-poolers.ts';
import { PostgresServer } from '../../support/servers/postgres-server.ts';
import { HOST } from '../databases/database.ts';
import { mongodbDeployment } from '../databases/mongodb.ts';
import { LEAN } from '../databases/mysql.ts';

/*
 * Each database has a healthy server, and others that stay full. A test's relay leads to one of those for a while, so its client
 * gets a real server's error without disturbing other tests.
 */

const ignore = () => {};

async function start(server, cleanup: AsyncDisposableStack): Promise<number> {
  cleanup.defer(() => server.stop());
  await server.start();
  return server.port;
}

async function startPostgres(cleanup) {
  const occupied = async (server) => {
    const port = await start(server, cleanup);
    const client = new pg.Client({ host: HOST, port, user: 'postgres' }).on('error', ignore);
    await client.connect();
    await client.query('BEGIN');
    return port;
  };
  const port = await start(new PostgresServer(['fsync = off', 'max_connections = 300']), cleanup);
  return {
    healthy: port,
    full: await occupied(new PostgresServer(['max_connections = 1', 'superuser_reserved_connections = 0'])),
    fullPooler: await occupied(new PgBouncer({ port }, ['max_client_conn = 1'])),
    busyPooler: await occupied(
      new PgBouncer({ port }, ['default_pool_size = 1', 'query_wait_timeout = 0.1']),
    ),
  };
}

const TOO_MANY_CONNECTIONS = 1040;

async function startMysql(Server, options: string[], cleanup) {
  const servers = [new Server(options), new Server([...options, '--max-connections=10'])];
  const [healthy, full] = await Promise.all(servers.map((server) => start(server, cleanup)));
  try {
    for (;;) (await createConnection(servers[1].address)).on('error', ignore);
  } catch (error) {
    if (error.errno !== TOO_MANY_CONNECTIONS) throw error;
  }
  return { healthy, full };
}

const mongodb = mongodbDeployment();

async function startMongodb(cleanup) {
  await start(mongodb, cleanup);
  const database = await (await mongodb.reserve())();
  await database.stop();
  return { healthy: database.server.port };
}

/** `start` returns the ports of a database's servers. */
export const SERVERS = {
  Postgres: { have: havePgBouncer, start: startPostgres },
  MySQL: { have: haveMysql, start: (cleanup) => startMysql(MysqlServer, LEAN, cleanup) },
  MariaDB: { have: haveMariadb, start: (cleanup) => startMysql(MariadbServer, [], cleanup) },
  MongoDB: { have: mongodb.have, start: startMongodb },
};

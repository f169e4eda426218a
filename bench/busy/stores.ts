/** The stores of the suite `busy`. */
import { createPool } from 'mysql2/promise';
import { haveMariadb, MariadbServer } from '../../test/support/servers/mariadb-server.ts';
import { haveMongodb, MongodbReplicaSet } from '../../test/support/servers/mongodb-server.ts';
import { havePgBouncer, PgBouncer } from '../../test/support/servers/postgres-poolers.ts';
import { havePostgres, PostgresServer } from '../../test/support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../../test/support/servers/redis-server.ts';
import { postgresPool } from '../postgres-locks.ts';
import { resources, started } from '../resources.ts';
import { withoutTls } from '../tls.ts';

/** Returns the connection string of an empty database. @param id a number that no earlier call has used */
export type CreateDatabase = (id: number) => Promise<string>;

export interface Store {
  readonly have: () => boolean;
  readonly start: () => Promise<CreateDatabase>;
  readonly peer?: string;
  /** Whether the clients connect to a lock server in front of the store. */
  readonly isServed?: boolean;
  /** Whether the calls come from the Python client. */
  readonly isPython?: boolean;
  /** How much longer the warm-up takes for each client, because their first calls conflict until all of them are in the queue. */
  readonly joinMs?: number;
  /** Makes the lock a semaphore. */
  readonly permits?: number;
}

export const STORES: Record<string, Store> = {
  Postgres: { have: havePostgres, start: startPostgres, peer: 'advisory lock' },
  Redis: { have: haveRedis, start: startRedis, peer: 'redis-semaphore' },
  MariaDB: { have: haveMariadb, start: startMariadb, peer: 'GET_LOCK' },
  Server: { have: havePostgres, start: startPostgres, isServed: true },
  MongoDB: { have: haveMongodb, start: startMongodb, joinMs: 500 },
  PgBouncer: { have: havePgBouncer, start: () => startPostgres(true) },
  Semaphore: { have: havePostgres, start: startPostgres, permits: 3 },
  Python: { have: havePostgres, start: startPostgres, isServed: true, isPython: true },
};

async function startPostgres(isPooled = false): Promise<CreateDatabase> {
  const server = await started(new PostgresServer(['max_connections = 300']));
  const pool = postgresPool(server.port);
  // Each measurement has its own database, and PgBouncer would keep the connections to all earlier ones.
  const settings = ['max_client_conn = 300', 'server_idle_timeout = 5'];
  const { port } = isPooled ? await started(new PgBouncer(server, settings)) : server;
  return async (id) => {
    await pool.query(`CREATE DATABASE busy${id}`);
    return `postgres://postgres@127.0.0.1:${port}/busy${id}`;
  };
}

async function startRedis(): Promise<CreateDatabase> {
  const { port } = await started(new RedisServer(), false, ['--databases', '1000']);
  return async (id) => `redis://127.0.0.1:${port}/${id}`;
}

async function startMariadb(): Promise<CreateDatabase> {
  const flags = ['--innodb-flush-log-at-trx-commit=1', '--innodb-log-file-size=96M', '--max-connections=300'];
  const { address, port } = await started(new MariadbServer(flags));
  const pool = resources.adopt(createPool(address), (opened) => opened.end());
  return async (id) => {
    await pool.query(`CREATE DATABASE busy${id}`);
    return withoutTls(`mysql://root@127.0.0.1:${port}/busy${id}`);
  };
}

async function startMongodb(): Promise<CreateDatabase> {
  const [{ port }] = (await started(new MongodbReplicaSet())).members;
  return async (id) => `mongodb://127.0.0.1:${port}/busy${id}?directConnection=true`;
}

import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { EtcdServer, haveEtcd } from '../support/servers/etcd-server.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { haveZooKeeper, ZooKeeperServer } from '../support/servers/zookeeper-server.ts';
import type { Kind, Store } from './stores.ts';

const SERVERS = {
  sqlite: { have: () => true },
  postgres: {
    have: havePostgres,
    make: () => new PostgresServer(),
    addressOf: ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`,
  },
  mysql: { have: haveMysql, make: () => new MysqlServer(), addressOf: ({ address }) => address },
  mariadb: { have: haveMariadb, make: () => new MariadbServer(), addressOf: ({ address }) => address },
  mongodb: { have: haveMongodb, make: () => new MongodbReplicaSet(), addressOf: ({ address }) => address },
  redis: {
    have: haveRedis,
    make: () => new RedisServer(),
    addressOf: ({ port }) => `redis://127.0.0.1:${port}`,
  },
  etcd: { have: haveEtcd, make: () => new EtcdServer(), addressOf: ({ endpoints }) => endpoints[0] },
  zookeeper: {
    have: haveZooKeeper,
    make: () => new ZooKeeperServer(),
    addressOf: ({ port }) => `127.0.0.1:${port}`,
  },
};

export const KINDS = Object.keys(SERVERS) as Kind[];

export function haveStore(kind: Kind): boolean {
  return SERVERS[kind].have();
}

/**
 * Starts an empty store on a server of its own.
 *
 * @param beforeStart receives the server, for example to put files into its folder
 */
export async function startStore(
  kind: Kind,
  beforeStart?: (server) => void,
): Promise<Store & AsyncDisposable> {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-release-'));
  const server = SERVERS[kind].make?.();
  beforeStart?.(server);
  await server?.start();
  return {
    kind,
    address: SERVERS[kind].addressOf?.(server) ?? join(folder, 'locks.db'),
    dataFile: join(folder, 'data.db'),
    async [Symbol.asyncDispose]() {
      await server?.stop();
      await rm(folder, { recursive: true, force: true });
    },
  };
}

import { Redis } from 'ioredis';
import { vi } from 'vitest';
import { documentedUser } from '../../engines/redis/documented-acl.ts';
import { urlOf } from '../../engines/store-url.ts';
import { haveStore, startStore } from '../../releases/test-stores.ts';
import { haveMariadb, MariadbServer } from '../../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../../support/servers/postgres-server.ts';
import { RedisSentinel } from '../../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';
import { HOST } from '../databases/database.ts';
import { LEAN } from '../databases/mysql.ts';
import { urlOf as redisUrlOf } from './redis-clients.ts';

async function started(cleanup: AsyncDisposableStack, server, ...args) {
  cleanup.defer(() => server.stop());
  await server.start(...args);
  return server;
}

const at = (url: string) => ({ url, port: Number(new URL(url).port) });
const redisAt = ({ port }, database: number) => ({ port, database, url: redisUrlOf({ port, database }) });
const store = (kind) => ({
  have: () => haveStore(kind),
  start: async (cleanup) => at(urlOf(cleanup.use(await startStore(kind)))),
});
const mysql = (have, Server, flags) => ({
  have,
  start: async (cleanup) =>
    at((await started(cleanup, new Server([...flags, '--max-connect-errors=1000000']))).address),
});

/** Only outside database 0 can a connection end up in the wrong one. */
const startRedis = async (cleanup) =>
  redisAt(await started(cleanup, new RedisServer(), false, documentedUser(3)), 3);

/** `start` returns what the rows need to reach the server. */
export const SERVERS = {
  postgres: {
    have: havePostgres,
    async start(cleanup) {
      const { port } = await started(cleanup, new PostgresServer(['fsync = off', 'max_connections = 300']));
      return at(`postgres://postgres@${HOST}:${port}/postgres`);
    },
  },
  // The relay has to read the requests, so the server offers no TLS.
  mysql: mysql(haveMysql, MysqlServer, [...LEAN, '--tls-version=']),
  mariadb: mysql(haveMariadb, MariadbServer, ['--max-connections=500']),
  mongodb: store('mongodb'),
  etcd: store('etcd'),
  zookeeper: store('zookeeper'),
  redis: { have: haveRedis, start: startRedis },
  sentinel: {
    have: haveRedis,
    async start(cleanup) {
      const primary = await startRedis(cleanup);
      return {
        ...primary,
        entry: { port: (await started(cleanup, new RedisSentinel(), primary.port)).port },
      };
    },
  },
  cluster: {
    have: haveRedis,
    async start(cleanup) {
      // It has only one node, because ioredis subscribes at a random one, which must be behind the relay.
      const flags = [
        '--cluster-enabled',
        'yes',
        '--cluster-announce-ip',
        HOST,
        ...documentedUser(0),
        '+@all',
      ];
      const cluster = await started(cleanup, new RedisServer(), false, flags);
      const admin = cleanup.adopt(new Redis(cluster.port, HOST), (each) => each.disconnect());
      await admin.cluster('ADDSLOTSRANGE', 0, 16383);
      await vi.waitUntil(async () => (await admin.cluster('INFO')).includes('cluster_state:ok'), 60_000);
      return redisAt(cluster, 0);
    },
  },
};

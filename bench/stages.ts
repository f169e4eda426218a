import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { advisoryLocks } from '../packages/lab/src/torture/peers/advisory-locks.ts';
import { etcd3Lock } from '../packages/lab/src/torture/peers/etcd3-lock.ts';
import { RETRY_MS } from '../packages/lab/src/torture/peers/peer.ts';
import { redisSemaphoreMutex } from '../packages/lab/src/torture/peers/redis-semaphore-mutex.ts';
import { redlockPackage } from '../packages/lab/src/torture/peers/redlock-package.ts';
import { setNxPx } from '../packages/lab/src/torture/peers/set-nx-px.ts';
import { zookeeperRecipe } from '../packages/lab/src/torture/peers/zookeeper-recipe.ts';
import { etcdEngine } from '../src/engines/etcd/index.ts';
import { memoryEngine } from '../src/engines/memory/index.ts';
import { postgresEngine } from '../src/engines/postgres/index.ts';
import { redisEngine } from '../src/engines/redis/index.ts';
import { redlock } from '../src/engines/redlock/index.ts';
import { sqliteEngine } from '../src/engines/sqlite/index.ts';
import { zookeeperEngine } from '../src/engines/zookeeper/index.ts';
import { EtcdServer, haveEtcd } from '../test/engines/etcd-server.ts';
import { havePostgres, PostgresServer } from '../test/engines/postgres-server.ts';
import { haveRedis, RedisServer } from '../test/engines/redis-server.ts';
import { haveZooKeeper, ZooKeeperServer } from '../test/engines/zookeeper-server.ts';
import { bareEtcd } from './bare-etcd.ts';
import { ASKED_AGAIN, type Contestant, peer, type Stage, TTL_MS } from './contestant.ts';
import { onEngine } from './pawl-client.ts';
import { connectPostgres } from './postgres-pool.ts';

const REDLOCK_INSTANCES = 5;
const REDLOCK_RETRIES = 'retries every 200 ± 100 ms, its default';
/** Most connections to Postgres that all clients of Pawl may have together. */
const ENGINE_CONNECTIONS = 80;

const inProcess: Stage = {
  server: 'none',
  names: ['memory', 'sqlite'],
  available: () => true,
  start: async (onStop) => {
    const folder = mkdtempSync(join(tmpdir(), 'pawl-bench-'));
    onStop(async () => rmSync(folder, { recursive: true, force: true }));
    return [
      memory(),
      onEngine('sqlite', async () => ({ engine: await sqliteEngine({ path: join(folder, 'pawl.db') }) })),
    ];
  },
};

function memory(): Contestant {
  // All clients share this engine, so no client closes it.
  const engine = memoryEngine();
  return onEngine('memory', async () => ({ engine, close: () => {} }));
}

const postgres: Stage = {
  server: 'postgres',
  names: ['postgres', 'advisory-locks'],
  available: havePostgres,
  start: async (onStop) => {
    const server = new PostgresServer();
    onStop(() => server.stop());
    await server.start();
    const engine = onEngine('postgres', async (clients) => {
      const pool = connectPostgres(server.port, Math.min(10, Math.floor(ENGINE_CONNECTIONS / clients)));
      const engine = await postgresEngine({ pool });
      return { engine, close: () => engine.close().then(() => pool.end()) };
    });
    return [
      engine,
      peer('advisory-locks', 'queue, with a connection for each waiter', [server.port], advisoryLocks),
    ];
  },
};

async function connectRedis(port: number): Promise<Redis> {
  const client = new Redis({ port, host: '127.0.0.1', lazyConnect: true });
  // The benchmark stops the server at its end. The client then reports a lost connection, which is no error here.
  client.on('error', () => {});
  await client.connect();
  return client;
}

function redisRow(name: string, port: number): Contestant {
  return onEngine(name, async () => {
    const client = await connectRedis(port);
    const engine = redisEngine({ client });
    return { engine, close: () => engine.close().then(() => client.disconnect()) };
  });
}

const redis: Stage = {
  server: 'redis',
  names: ['redis', 'set-nx-px', 'redis-semaphore', 'redlock-1'],
  available: haveRedis,
  start: async (onStop) => {
    const server = new RedisServer();
    onStop(() => server.stop());
    await server.start();
    const { port } = server;
    return [
      redisRow('redis', port),
      peer('set-nx-px', ASKED_AGAIN, [port], setNxPx),
      peer('redis-semaphore', 'retries every 10 ms, its default', [port], redisSemaphoreMutex),
      peer('redlock-1', REDLOCK_RETRIES, [port], redlockPackage),
    ];
  },
};

const redisFlushed: Stage = {
  server: 'redis, appendfsync always',
  names: ['redis-flushed', 'set-nx-px-flushed'],
  available: haveRedis,
  start: async (onStop) => {
    const server = new RedisServer();
    onStop(() => server.stop());
    await server.start(true);
    return [
      redisRow('redis-flushed', server.port),
      peer('set-nx-px-flushed', ASKED_AGAIN, [server.port], setNxPx),
    ];
  },
};

/**
 * Timeout of a request to one Redis server, in ms. With 512 acquires at the same time, this process is busy and reads answers
 * late. Redlock's default timeout would be too short for that.
 */
const INSTANCE_TIMEOUT_MS = 2000;

/** Pawl's implementation of Redlock, a lock on several Redis servers. This lock has no queue, so waiters retry. */
function pawlRedlock(name: string, ports: readonly number[]): Contestant {
  return {
    name,
    kind: 'engine',
    waits: 'retries every 100 to 200 ms, its default',
    connect: async () => {
      const clients = await Promise.all(ports.map(connectRedis));
      const locks = redlock({ clients, instanceTimeoutMs: INSTANCE_TIMEOUT_MS });
      return {
        acquire: async (lock) => {
          const lease = await locks.acquire(lock, { ttlMs: TTL_MS });
          return () => lease.release();
        },
        close: async () => {
          for (const client of clients) client.disconnect();
        },
      };
    },
  };
}

const fiveRedis: Stage = {
  server: 'five redis',
  names: ['pawl-redlock-5', 'redlock-5'],
  available: haveRedis,
  start: async (onStop) => {
    const servers = Array.from({ length: REDLOCK_INSTANCES }, () => new RedisServer());
    onStop(async () => {
      await Promise.all(servers.map((server) => server.stop()));
    });
    for (const server of servers) await server.start();
    const ports = servers.map(({ port }) => port);
    return [pawlRedlock('pawl-redlock-5', ports), peer('redlock-5', REDLOCK_RETRIES, ports, redlockPackage)];
  },
};

const etcd: Stage = {
  server: 'etcd',
  names: ['etcd', 'etcd-bare', 'etcd-bare-lock', 'etcd3'],
  available: haveEtcd,
  start: async (onStop) => {
    const server = new EtcdServer();
    onStop(() => server.stop());
    await server.start();
    const { endpoints } = server;
    return [
      onEngine('etcd', async () => ({ engine: await etcdEngine({ endpoints }) })),
      bareEtcd('etcd-bare', endpoints, 2),
      bareEtcd('etcd-bare-lock', endpoints, 1),
      peer('etcd3', `rejects; the bench retries every ${RETRY_MS} ms`, [server.port(0)], etcd3Lock),
    ];
  },
};

const zookeeper: Stage = {
  server: 'zookeeper',
  names: ['zookeeper', 'zookeeper-recipe'],
  available: haveZooKeeper,
  start: async (onStop) => {
    const server = new ZooKeeperServer();
    onStop(() => server.stop());
    await server.start();
    const connect = `127.0.0.1:${server.port}`;
    return [
      onEngine('zookeeper', async () => ({ engine: zookeeperEngine({ connect }) })),
      peer('zookeeper-recipe', 'queue, by a watch', [server.port], zookeeperRecipe),
    ];
  },
};

/** The benchmark measures one stage after the other, so only one server runs at a time. */
export const stages: readonly Stage[] = [
  inProcess,
  postgres,
  redis,
  redisFlushed,
  fiveRedis,
  etcd,
  zookeeper,
];

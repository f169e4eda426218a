import { setTimeout as sleep } from 'node:timers/promises';
import { EtcdServer, lackForEtcd } from './servers/etcd.ts';
import type { LocalServer } from './servers/local-server.ts';
import { lackForPostgres, PostgresServer } from './servers/postgres.ts';
import { lackForRedis, RedisServer } from './servers/redis.ts';
import { lackForZooKeeper, ZooKeeperServer } from './servers/zookeeper.ts';

const REDLOCK_INSTANCES = 5;
/** How long a killed server stays down, in ms. */
const AWAY_MS = 300;

export interface Target {
  readonly name: string;
  readonly kind: 'pawl' | 'peer';
  /** The npm packages that this lock needs. */
  readonly packages: readonly string[];
}

/** Servers that are running. */
export interface Servers {
  readonly ports: readonly number[];
  /** Kills one server and restarts it with its data. */
  readonly restart?: () => Promise<void>;
}

type OnStop = (stop: () => Promise<void>) => void;

/** Locks that use the same servers. They are measured at the same time and get the same faults. */
export interface Group {
  readonly targets: readonly Target[];
  /** Says what is missing on this machine to run the servers. `undefined` if nothing is missing. */
  lack(): string | undefined;
  /**
   * Starts the servers.
   *
   * @param onStop is called before the servers start. It gets a function that stops them.
   */
  start(onStop: OnStop): Promise<Servers>;
}

function pawl(name: string, ...packages: readonly string[]): Target {
  return { name, kind: 'pawl', packages };
}

function peer(name: string, ...packages: readonly string[]): Target {
  return { name, kind: 'peer', packages };
}

/**
 * Starts all servers. Each call of `restart` then kills one server and starts it again. The calls go through the servers in
 * order.
 */
async function startAll(servers: readonly LocalServer[], onStop: OnStop): Promise<Servers> {
  let over = false;
  onStop(async () => {
    over = true;
    for (const server of servers) await server.stop();
  });
  for (const server of servers) await server.start();
  let turn = 0;
  return {
    ports: servers.map(({ port }) => port),
    restart: async () => {
      const server = servers[turn++ % servers.length];
      await server?.kill();
      await sleep(AWAY_MS);
      if (!over) await server?.start();
    },
  };
}

/** All locks that `pawl-lab torture` can measure. */
export const groups: readonly Group[] = [
  {
    targets: [pawl('sqlite')],
    lack: () => undefined,
    start: async () => ({ ports: [] }),
  },
  {
    targets: [pawl('postgres', 'pg'), peer('advisory-locks', 'pg')],
    lack: lackForPostgres,
    start: (onStop) => startAll([new PostgresServer()], onStop),
  },
  {
    targets: [
      pawl('redis', 'ioredis'),
      peer('set-nx-px', 'ioredis'),
      peer('redis-semaphore', 'redis-semaphore', 'ioredis'),
      peer('verrou', '@verrou/core', 'ioredis'),
    ],
    lack: lackForRedis,
    start: (onStop) => startAll([new RedisServer()], onStop),
  },
  {
    targets: [peer('redlock', 'redlock', 'ioredis')],
    lack: lackForRedis,
    start: (onStop) =>
      startAll(
        Array.from({ length: REDLOCK_INSTANCES }, () => new RedisServer()),
        onStop,
      ),
  },
  {
    targets: [pawl('etcd', '@grpc/grpc-js'), peer('etcd3', 'etcd3')],
    lack: lackForEtcd,
    start: (onStop) => startAll([new EtcdServer()], onStop),
  },
  {
    targets: [pawl('zookeeper'), peer('zookeeper-recipe', 'node-zookeeper-client')],
    lack: lackForZooKeeper,
    start: (onStop) => startAll([new ZooKeeperServer()], onStop),
  },
];

/** The names of all locks, in the order of the report. */
export const TARGET_NAMES: readonly string[] = groups.flatMap(({ targets }) =>
  targets.map(({ name }) => name),
);

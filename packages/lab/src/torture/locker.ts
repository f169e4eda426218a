import { join } from 'node:path';
import type { Engine, Lease } from 'pawl';
import type { OpenPeer } from './peers/peer.ts';

/** How a worker gets its lock: from Pawl on an engine, or from a peer. A peer is a lock of another project. */
export interface LockerSettings {
  readonly kind: 'pawl' | 'peer';
  /** The name of the engine or of the peer. */
  readonly name: string;
  /** The worker reaches the lock's servers through these ports of this machine. */
  readonly ports: readonly number[];
  /** The folder for the files of a run. */
  readonly folder: string;
}

export interface Grant {
  /** The lease has the token for the fence. Peers have no tokens, so their grants have no lease. */
  readonly lease?: Lease;
  release(): Promise<unknown>;
}

export interface Locker {
  acquire(lock: string): Promise<Grant>;
  close(): Promise<unknown>;
}

/* Workers start often. So each worker imports only the packages that it needs. */

const ENGINES: Readonly<Record<string, (port: number, folder: string) => Promise<Engine>>> = {
  sqlite: async (_port, folder) => {
    const { sqliteEngine } = await import('pawl/engines/sqlite');
    return sqliteEngine({ path: join(folder, 'locks.db') });
  },
  postgres: async (port) => {
    const [{ Pool }, { postgresEngine }] = [
      (await import('pg')).default,
      await import('pawl/engines/postgres'),
    ];
    const connectionString = `postgres://postgres@127.0.0.1:${port}/postgres`;
    return postgresEngine({ pool: new Pool({ connectionString }) });
  },
  redis: async (port) => {
    const [{ Redis }, { redisEngine }] = [await import('ioredis'), await import('pawl/engines/redis')];
    const client = new Redis(port, { maxRetriesPerRequest: 1 });
    // Ignore this event: calls to the engine fail too, and the worker reports their errors.
    client.on('error', () => {});
    return redisEngine({ client });
  },
  etcd: async (port) => {
    const { etcdEngine } = await import('pawl/engines/etcd');
    return etcdEngine({ endpoints: [`http://127.0.0.1:${port}`] });
  },
  zookeeper: async (port) => {
    const { zookeeperEngine } = await import('pawl/engines/zookeeper');
    return zookeeperEngine({ connect: `127.0.0.1:${port}/torture`, minTtlMs: 500 });
  },
};

const PEERS: Readonly<Record<string, () => Promise<OpenPeer>>> = {
  redlock: async () => (await import('./peers/redlock-package.ts')).redlockPackage,
  'set-nx-px': async () => (await import('./peers/set-nx-px.ts')).setNxPx,
  'redis-semaphore': async () => (await import('./peers/redis-semaphore-mutex.ts')).redisSemaphoreMutex,
  verrou: async () => (await import('./peers/verrou-lock.ts')).verrouLock,
  etcd3: async () => (await import('./peers/etcd3-lock.ts')).etcd3Lock,
  'zookeeper-recipe': async () => (await import('./peers/zookeeper-recipe.ts')).zookeeperRecipe,
  'advisory-locks': async () => (await import('./peers/advisory-locks.ts')).advisoryLocks,
};

export async function openLocker(
  { kind, name, ports, folder }: LockerSettings,
  ttlMs: number,
): Promise<Locker> {
  if (kind === 'peer') {
    const openPeer = await PEERS[name]?.();
    if (openPeer === undefined) throw new Error(`The lab does not know a lock library named ${name}.`);
    const client = await openPeer(ports, ttlMs);
    return {
      acquire: async (lock) => ({ release: await client.acquire(lock) }),
      close: () => client.close(),
    };
  }
  const engine = await ENGINES[name]?.(ports[0] ?? 0, folder);
  if (engine === undefined) throw new Error(`The lab does not know a Pawl engine named ${name}.`);
  const { connect } = await import('pawl');
  const pawl = await connect(engine, { log() {} });
  return {
    acquire: async (lock) => {
      const lease = await pawl.acquire(lock, { ttlMs });
      return { lease, release: () => lease.release() };
    },
    close: () => pawl.close(),
  };
}

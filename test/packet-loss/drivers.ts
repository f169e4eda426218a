import type { Lease, Where } from 'pawl';
import { MariadbServer } from '../support/servers/mariadb-server.ts';
import { PostgresServer } from '../support/servers/postgres-server.ts';
import { RedisServer } from '../support/servers/redis-server.ts';
import type { Scene } from './namespace.ts';

const host = '127.0.0.1';
const ignore = () => {};

/** An application's own database client. */
export interface Application {
  /** The port of its server. */
  readonly port: number;
  readonly client: Where;
  /** Runs a fenced transaction through `client`. */
  transact(lease: Lease): Promise<unknown>;
}

async function portOf(server: { port: number; start(): Promise<void> }): Promise<number> {
  await server.start();
  return server.port;
}

/** Each function starts a server, and connects its driver with the given options. */
export const DRIVERS: Record<string, (scene: Scene, options: object) => Promise<Application>> = {
  async pg({ keep }, options) {
    const [{ Pool }, port] = [await import('pg'), await portOf(keep(new PostgresServer()))];
    // By default, the pool would close the idle connection before a keepalive probe could find it.
    const client = new Pool({ host, port, user: 'postgres', idleTimeoutMillis: 0, ...options }).on(
      'error',
      ignore,
    );
    return { port, client, transact: (lease) => lease.transaction(client, (tx) => tx.query('SELECT 1')) };
  },
  async postgres({ keep }, options) {
    const [{ default: postgres }, port] = [
      await import('postgres'),
      await portOf(keep(new PostgresServer())),
    ];
    const client = postgres({ host, port, user: 'postgres', onnotice: ignore, ...options });
    return { port, client, transact: (lease) => lease.transaction(client, (tx) => tx`SELECT 1`) };
  },
  async mysql2({ keep }, options) {
    const [{ createPool }, port] = [await import('mysql2/promise'), await portOf(keep(new MariadbServer()))];
    const client = createPool({ host, port, user: 'root', database: 'test', ...options });
    return { port, client, transact: (lease) => lease.transaction(client, (tx) => tx.query('SELECT 1')) };
  },
  async mongodb({ keep }, options) {
    const { MongoClient } = await import('mongodb');
    const { MongodbReplicaSet } = await import('../support/servers/mongodb-server.ts');
    const set = keep(new MongodbReplicaSet());
    await set.start();
    const client = await new MongoClient(set.address, options).connect();
    return {
      port: set.members[0].port,
      client,
      transact: (lease) => lease.transaction(client, async () => {}),
    };
  },
  async ioredis({ keep }, options) {
    const [{ Redis }, port] = [await import('ioredis'), await portOf(keep(new RedisServer()))];
    const client = new Redis({ host, port, ...options }).on('error', ignore);
    return { port, client, transact: (lease) => lease.transaction(client, async () => [['INCR', 'n']]) };
  },
  async redis({ keep }, options) {
    const [{ createClient }, port] = [await import('redis'), await portOf(keep(new RedisServer()))];
    const client = await createClient({ socket: { host, port }, ...options })
      .on('error', ignore)
      .connect();
    return { port, client, transact: (lease) => lease.transaction(client, async () => [['INCR', 'n']]) };
  },
  async 'redis with a watchdog'(scene, options) {
    const application = await DRIVERS.redis(scene, options);
    const client = application.client as import('redis').RedisClientType;
    let isWaiting = false;
    setInterval(async () => {
      if (!client.isReady) return;
      if (isWaiting) {
        client.destroy();
        await client.connect().catch(ignore);
        return;
      }
      isWaiting = true;
      await client.ping().catch(ignore);
      isWaiting = false;
    }, 5000);
    return application;
  },
};

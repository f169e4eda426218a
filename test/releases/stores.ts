import { DatabaseSync } from 'node:sqlite';
import type { Release } from './release.ts';

/* Opens the same store, and the same fence, with the code of any release. */

export type Kind = 'sqlite' | 'postgres' | 'mysql' | 'mariadb' | 'mongodb' | 'redis' | 'etcd' | 'zookeeper';

export interface Store {
  readonly kind: Kind;
  readonly address: string;
  /** An SQLite file for the data of the application, where the store itself is no database. */
  readonly dataFile: string;
}

/** Today's sources, in the place of a release. */
export const TODAY = { name: 'today', load: (entry: string) => import(entry), toString: () => 'today' };

export type Code = Release | typeof TODAY;

/** The name of the engine and the fence for this kind of store. */
export const engineOf = (kind: Kind) => (kind === 'mariadb' ? 'mysql' : kind);

/**
 * A client of the locks, and the fence and the store of `once` that a user of this store would have.
 *
 * @param serverUrl a lock server that the client uses instead of the store
 */
export async function openWith(code: Code, { kind, address, dataFile }: Store, serverUrl?: string) {
  const load = (entry: string) => code.load(entry);
  const closers = [];
  const once = await load('pawl/fences/once');
  const make = (await load(`pawl/engines/${engineOf(kind)}`))[`${engineOf(kind)}Engine`];
  let engine;
  let raise;
  let onceStore;
  if (kind === 'postgres') {
    const pool = new (await import('pg')).Pool({ connectionString: address });
    closers.push(() => pool.end());
    const fence = (await load('pawl/fences/postgres')).postgresFence();
    [engine, onceStore] = [await make({ pool }), once.postgresOnceStore(pool)];
    raise = (resource, token) => fence.raise(pool, resource, token);
  } else if (engineOf(kind) === 'mysql') {
    const client = (await import('mysql2/promise')).createPool(address);
    closers.push(() => client.end());
    const fence = (await load('pawl/fences/mysql')).mysqlFence();
    await fence.migrate(client);
    [engine, onceStore] = [await make({ client }), once.mysqlOnceStore(client)];
    raise = (resource, token) => fence.raise(client, resource, token);
  } else if (kind === 'mongodb') {
    const client = new (await import('mongodb')).MongoClient(address);
    closers.push(() => client.close());
    const fence = (await load('pawl/fences/mongodb')).mongodbFence();
    [engine, onceStore] = [await make({ client }), once.mongodbOnceStore(client)];
    raise = (resource, token) => fence.raise(client, resource, token);
  } else if (kind === 'redis') {
    const client = new (await import('ioredis')).Redis(address);
    closers.push(() => client.disconnect());
    const fence = (await load('pawl/fences/redis')).redisFence(client);
    engine = await make({ client });
    raise = (resource, token) => fence.raise(resource, token);
  } else {
    const options = {
      sqlite: { path: address },
      etcd: { endpoints: [address] },
      zookeeper: { connect: address },
    };
    engine = await make(options[kind]);
  }
  if (onceStore === undefined) {
    const db = new DatabaseSync(dataFile, { timeout: 30_000 });
    closers.push(() => db.close());
    const fence = (await load('pawl/fences/sqlite')).sqliteFence(db);
    onceStore = once.sqliteOnceStore(db);
    raise ??= async (resource, token) => fence.raise(resource, token);
  }
  const { connect, open } = await load('pawl');
  // In the first release, `connect` takes only the address of a server.
  const pawl = code.name === '4c317ed' ? open(engine) : await connect(serverUrl ?? engine);
  return {
    pawl,
    engine,
    raise,
    onceStore,
    once: (key, effect, options = {}) => once.once(onceStore, key, effect, { onCrash: 'refuse', ...options }),
    async close() {
      await pawl.close();
      await engine.close();
      for (const close of closers) await close();
    },
  };
}

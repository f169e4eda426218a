import { DatabaseSync } from 'node:sqlite';
import { RELEASES, type Release, release } from './release.ts';

/* Opens the same store, and the same fence, with the code of any release. */

export type Kind = 'sqlite' | 'postgres' | 'mysql' | 'mariadb' | 'mongodb' | 'redis' | 'etcd' | 'zookeeper';

export interface Store {
  readonly kind: Kind;
  readonly address: string;
  /** An SQLite file for the data of the application, where the store itself is no database. */
  readonly dataFile: string;
}

/** The name of today's code, in the place of the name of a release. */
export const TODAY = 'today';

/** Imports an entry point of a release, or of today's sources. */
export function loaderOf(name: string): (entry: string) => Promise<Record<string, unknown>> {
  const release = RELEASES.find((each) => each.name === name);
  return (entry) => (name === TODAY ? import(entry) : release.load(entry));
}

const engineOf = (kind: Kind) => (kind === 'mariadb' ? 'mysql' : kind);

/** Those of the kinds of store for which the release has an engine. */
export function kindsOf(release: Release, kinds: readonly Kind[]): Kind[] {
  return kinds.filter((kind) => release.has(`pawl/engines/${engineOf(kind)}`));
}

/** A client of the locks, and the fence and the store of `once` that a user of this store would have. */
export async function openWith(name: string, { kind, address, dataFile }: Store) {
  const load = loaderOf(name);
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
  const pawl = name === release('0.1.0', '4c317ed').name ? open(engine) : await connect(engine);
  return {
    pawl,
    raise,
    once: (key, effect) => once.once(onceStore, key, effect, { onCrash: 'refuse' }),
    async close() {
      await pawl.close();
      await engine.close();
      for (const close of closers) await close();
    },
  };
}

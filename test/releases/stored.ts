import { execFile, execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync, gzipSync } from 'node:zlib';
import { Redis } from 'ioredis';
import { Client } from 'pg';
import type { Release } from './release.ts';
import type { Kind, Store } from './stores.ts';

/** What `fill-child.ts` has stored. */
export interface Facts {
  readonly tokens: Record<string, string>;
  readonly exported: string;
  readonly hasJob: boolean;
}

/** Lets a process of the release fill the store. The process is killed while it holds locks with a TTL of `ttlMs`. */
export function fill(release: Release, store: Store, ttlMs: number): Promise<Facts> {
  const child = fileURLToPath(new URL('fill-child.ts', import.meta.url));
  return new Promise((resolve, reject) => {
    execFile(process.execPath, [child, release.name, JSON.stringify(store), `${ttlMs}`], (error, output) =>
      error?.signal === 'SIGKILL' ? resolve(JSON.parse(output)) : reject(error),
    );
  });
}

/** The stores whose data is kept as a file. In etcd and ZooKeeper, sessions belong to the server, so only `fill` makes them. */
export const SAVED_KINDS: readonly Kind[] = ['sqlite', 'postgres', 'redis'];

const fileOf = (release: Release, kind: Kind) => join(release.fixtures, `stored-${kind}.json.gz`);
const sqliteFiles = ({ kind, address, dataFile }: Store) => ({
  data: dataFile,
  ...(kind === 'sqlite' ? { locks: address, log: `${address}-wal` } : {}),
});

/** Saves everything in the store as a fixture of the release. */
export async function save(release: Release, store: Store, facts: Facts): Promise<void> {
  const saved = { facts, files: {}, keys: {} };
  for (const [name, path] of Object.entries(sqliteFiles(store)))
    if (existsSync(path)) saved.files[name] = readFileSync(path, 'base64');
  if (store.kind === 'postgres') {
    const dump = execFileSync('pg_dump', ['--inserts', '--no-owner', store.address], { encoding: 'utf8' });
    // Lines with a backslash are commands for psql.
    saved.sql = dump.replace(/^\\.*$/gm, '');
  }
  if (store.kind === 'redis') {
    const redis = new Redis(store.address);
    for (const key of await redis.keys('*'))
      saved.keys[key] = (await redis.dumpBuffer(key)).toString('base64');
    redis.disconnect();
  }
  writeFileSync(fileOf(release, store.kind), gzipSync(JSON.stringify(saved)));
}

/** Puts what {@link save} saved into an empty store. */
export async function restore(release: Release, store: Store): Promise<Facts> {
  const { facts, files, sql, keys } = JSON.parse(gunzipSync(readFileSync(fileOf(release, store.kind))));
  for (const [name, bytes] of Object.entries(files)) writeFileSync(sqliteFiles(store)[name], bytes, 'base64');
  if (store.kind === 'postgres') {
    const client = new Client(store.address);
    await client.connect();
    await client.query(sql).finally(() => client.end());
  }
  if (store.kind === 'redis') {
    const redis = new Redis(store.address);
    for (const [key, bytes] of Object.entries(keys))
      await redis.restore(key, 0, Buffer.from(bytes, 'base64'));
    redis.disconnect();
  }
  return facts;
}

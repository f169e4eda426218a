import { execFile, execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gunzipSync, gzipSync } from 'node:zlib';
import { Redis } from 'ioredis';
import { BSON, MongoClient } from 'mongodb';
import { createConnection } from 'mysql2/promise';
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
export const SAVED_KINDS: readonly Kind[] = ['sqlite', 'postgres', 'mysql', 'mongodb', 'redis'];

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
  if (store.kind === 'mysql') saved.sql = await dumpMysql(store.address);
  if (store.kind === 'mongodb') saved.collections = await dumpMongodb(store.address);
  if (store.kind === 'redis') {
    const redis = new Redis(store.address);
    for (const key of await redis.keys('*'))
      saved.keys[key] = (await redis.dumpBuffer(key)).toString('base64');
    redis.disconnect();
  }
  writeFileSync(fileOf(release, store.kind), gzipSync(JSON.stringify(saved)));
}

async function dumpMysql(uri: string): Promise<string> {
  const client = await createConnection({
    uri,
    rowsAsArray: true,
    supportBigNumbers: true,
    dateStrings: true,
    jsonStrings: true,
  });
  const rows = async (sql: string) => (await client.query(sql))[0];
  const statements = [];
  for (const [table] of await rows('SHOW TABLES')) {
    statements.push((await rows(`SHOW CREATE TABLE ${table}`))[0][1]);
    const columns = (await rows(`SHOW COLUMNS FROM ${table} WHERE Extra <> 'STORED GENERATED'`)).map(
      ([name]) => client.escapeId(name),
    );
    for (const row of await rows(`SELECT ${columns} FROM ${table}`))
      statements.push(client.format(`INSERT INTO ${table} (${columns}) VALUES (?)`, [row]));
  }
  await client.end();
  return statements.join(';\n');
}

async function dumpMongodb(address: string) {
  await using client = new MongoClient(address, { promoteValues: false });
  const collections = [];
  for (const each of await client.db().collections()) {
    const documents = BSON.EJSON.stringify(await each.find().toArray(), { relaxed: false });
    collections.push({ name: each.collectionName, indexes: await each.indexes(), documents });
  }
  return collections;
}

/** Puts what {@link save} saved into an empty store. */
export async function restore(release: Release, store: Store): Promise<Facts> {
  const { facts, files, sql, keys, collections } = JSON.parse(
    gunzipSync(readFileSync(fileOf(release, store.kind))),
  );
  for (const [name, bytes] of Object.entries(files)) writeFileSync(sqliteFiles(store)[name], bytes, 'base64');
  if (store.kind === 'postgres') {
    const client = new Client(store.address);
    await client.connect();
    await client.query(sql).finally(() => client.end());
  }
  if (store.kind === 'mysql') {
    const client = await createConnection({ uri: store.address, multipleStatements: true });
    await client.query(sql).finally(() => client.end());
  }
  if (store.kind === 'mongodb') {
    await using client = new MongoClient(store.address);
    for (const { name, indexes, documents } of collections) {
      await client.db().command({ createIndexes: name, indexes });
      await client
        .db()
        .collection(name)
        .insertMany(BSON.EJSON.parse(documents, { relaxed: false }));
    }
  }
  if (store.kind === 'redis') {
    const redis = new Redis(store.address);
    for (const [key, bytes] of Object.entries(keys))
      await redis.restore(key, 0, Buffer.from(bytes, 'base64'));
    redis.disconnect();
  }
  return facts;
}

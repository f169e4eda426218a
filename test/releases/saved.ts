import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { gunzipSync } from 'node:zlib';
import type { Edit } from './dumps/dump.ts';
import * as etcd from './dumps/etcd.ts';
import * as mongodb from './dumps/mongodb.ts';
import * as mysql from './dumps/mysql.ts';
import * as postgres from './dumps/postgres.ts';
import * as redis from './dumps/redis.ts';
import * as sqlite from './dumps/sqlite.ts';
import * as zookeeper from './dumps/zookeeper.ts';
import type { Layout } from './layouts.ts';
import type { Kind, Store } from './stores.ts';
import { startStore } from './test-stores.ts';

/* Gives tests the data that a release has stored. `saving/recipes.ts` lists what there is. */

export const DUMPS = { sqlite, postgres, mysql, mariadb: mysql, mongodb, redis, etcd };

export function savedFile(recipe: string, layout: Layout, kind?: Kind): string {
  const name = kind === undefined ? layout : `${layout}-${kind}`;
  return fileURLToPath(new URL(`saved/${recipe}/${name}.json.gz`, import.meta.url));
}

/** @returns the dumps of the store and of its `dataFile`, and as `facts` what the recipe has returned. */
export function readSaved(recipe: string, layout: Layout, kind?: Kind) {
  return JSON.parse(gunzipSync(readFileSync(savedFile(recipe, layout, kind))).toString());
}

/** Puts saved data into a running store. It leaves out the parts for which `store` has no place. @returns the facts */
export async function restore(
  recipe: string,
  layout: Layout,
  store: Partial<Store>,
  edit: Edit = (text) => text,
) {
  const { facts, dump, data } = readSaved(recipe, layout, store.kind);
  if (store.address && dump) await DUMPS[store.kind].restore(store.address, dump, edit);
  if (store.dataFile && data) sqlite.restore(store.dataFile, data, edit);
  return facts;
}

/** Starts a server of its own with saved data. */
export async function startSaved(recipe: string, layout: Layout, kind: Kind) {
  const isInFiles = kind === 'zookeeper';
  const store = await startStore(kind, (server) => {
    if (isInFiles) zookeeper.restore(server.folder, readSaved(recipe, layout, kind).dump);
  });
  try {
    const facts = await restore(recipe, layout, isInFiles ? { kind, dataFile: store.dataFile } : store);
    return { ...store, facts };
  } catch (error) {
    await store[Symbol.asyncDispose]();
    throw error;
  }
}

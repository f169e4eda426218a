import { DatabaseSync } from 'node:sqlite';
import { httpResource, sqlRow, updateIfUnchanged } from '../../src/fences/conditional/index.ts';
import { dynamodbFence } from '../../src/fences/dynamodb/index.ts';
import { fileFence } from '../../src/fences/files/index.ts';
import { expressFence, memoryFence } from '../../src/fences/http/index.ts';
import { Fence } from '../../src/fences/index.ts';
import * as mysql from '../../src/fences/mysql/index.ts';
import * as postgres from '../../src/fences/postgres/index.ts';
import { redisFence } from '../../src/fences/redis/index.ts';
import { s3Fence } from '../../src/fences/s3/index.ts';
import * as sqlite from '../../src/fences/sqlite/index.ts';
import { memoryOnceStore, once } from '../../src/once/index.ts';

const db = new DatabaseSync(':memory:');
/** Stands for any client. No fence may use it, because the options are wrong. */
const client = new Proxy({}, { get: () => () => {} }) as never;
const resource = () => 'x';
const versioned = { read: async () => ({ value: 1, version: 1 }), writeIf: async () => true };

/**
 * The right name of an option, and a call with a wrong name. The compiler must refuse each call too. Otherwise it reports an
 * unused `@ts-expect-error`.
 */
export const CALLS: readonly (readonly [right: string, call: () => unknown])[] = [
  // @ts-expect-error
  ['maxJump', () => new Fence('x', { maxjump: 5n })],
  // @ts-expect-error
  ['maxJump', () => memoryFence({ max: 5n })],
  // @ts-expect-error
  ['required', () => memoryFence({ sequencer: { keys: [], require: true } })],
  // @ts-expect-error
  ['table', () => sqlite.sqliteFence(db, { tables: 'x' })],
  // @ts-expect-error
  ['fenceTable', () => sqlite.installGuard(db, { table: 'x', mode: 'audit', fence: 'x' })],
  // @ts-expect-error
  ['fenceTable', () => sqlite.removeGuard(db, { table: 'x', fence: 'x' })],
  // @ts-expect-error
  ['fenceTable', () => sqlite.guardReport(db, { fence: 'x' })],
  // @ts-expect-error
  ['schema', () => postgres.postgresFence({ schemas: 'x' })],
  // @ts-expect-error
  ['lockTimeoutMs', () => postgres.installGuard(client, { table: 'x', mode: 'audit', lockTimeout: 5 })],
  // @ts-expect-error
  ['schema', () => postgres.removeGuard(client, { table: 'x', schemas: 'x' })],
  // @ts-expect-error
  ['schema', () => postgres.guardReport(client, { schemas: 'x' })],
  // @ts-expect-error
  ['column', () => postgres.columnFence('x', 1n, { position: 1, columns: 'x' })],
  // @ts-expect-error
  ['table', () => mysql.mysqlFence({ tables: 'x' })],
  // @ts-expect-error
  ['column', () => mysql.columnFence('x', 1n, { columns: 'x' })],
  // @ts-expect-error
  ['prefix', () => redisFence(client, { prefixes: 'x' })],
  // @ts-expect-error
  ['busyMs', () => fileFence('x', { busy: 5 })],
  // @ts-expect-error
  ['attempts', () => s3Fence(client, { bucket: 'x', attempt: 5 })],
  // @ts-expect-error
  ['attribute', () => dynamodbFence(client, { table: 'x', key: ['id'], attributes: 'x' })],
  // @ts-expect-error
  ['serialized', () => expressFence({ store: memoryFence(), resource, serialize: true })],
  // @ts-expect-error
  ['headers', () => httpResource('http://127.0.0.1:1', { header: {} })],
  // @ts-expect-error
  ['version', () => sqlRow(client, { table: 'x', key: { id: 1 }, versions: 'x' })],
  // @ts-expect-error
  ['backoffMs', () => updateIfUnchanged(versioned, () => undefined, { backoff: 5 })],
  // @ts-expect-error
  ['runMs', () => once(memoryOnceStore(performance as never), 'x', () => {}, { onCrash: 'repeat', run: 5 })],
];

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { createConnection, createPool } from 'mysql2/promise';
import { Pool } from 'pg';
import { onTestFinished } from 'vitest';
import * as inMysql from '../../src/fences/mysql/index.ts';
import * as inPostgres from '../../src/fences/postgres/index.ts';
import * as inSqlite from '../../src/fences/sqlite/index.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';

/* Each function makes an empty database for one test. Its client `db` has one connection. */

export async function emptyPostgres() {
  const database = new PostgresDatabase();
  await database.create();
  const db = new Pool({ connectionString: database.url, max: 1 }).on('error', () => {});
  onTestFinished(() => db.end());
  const run = async (on, text: string) => (await on.query(text)).rows;
  return { dialect: 'postgres', address: database.url, db, run, guards: inPostgres };
}

let made = 0;

export async function emptyMysql(server) {
  const name = `guarded_${++made}`;
  const admin = createPool(server.address);
  await admin.query(`CREATE DATABASE ${name}`).finally(() => admin.end());
  const address = server.address.replace(/\/test\b/, `/${name}`);
  const db = createPool({ uri: address, connectionLimit: 1 });
  onTestFinished(() => db.end());
  const run = async (on, text: string) => (await on.query(text))[0];
  return { dialect: 'mysql', address, db, run, guards: inMysql };
}

export async function emptySqlite() {
  const folder = mkdtempSync(join(tmpdir(), 'pawl-guarded-'));
  const address = join(folder, 'data.db');
  const db = new DatabaseSync(address);
  db.exec('PRAGMA synchronous = OFF; PRAGMA trusted_schema = OFF');
  onTestFinished(() => {
    db.close();
    rmSync(folder, { recursive: true });
  });
  const run = (on, text: string) => on.prepare(text).all();
  return { dialect: 'sqlite', address, db, run, guards: inSqlite };
}

/** MySQL has 16 caches of tables, so later connections run the triggers that earlier ones have loaded. */
export async function onManyConnections(address: string, use) {
  for (let count = 0; count < 34; count += 1) {
    const connection = await createConnection(address);
    await use(connection).finally(() => connection.end());
  }
}

/*
 * Runs Pawl's fence suite against one database library. To test your own adapter, return the result of `adapt` as `db`. In
 * Pawl's repository, `test/libraries/clients` and `test/libraries/databases` have more examples.
 */

import { mkdtempSync, rmSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { describe, it } from 'node:test';
import { sqliteFence } from 'pawl/fences/sqlite';
import { fenceConformance } from 'pawl/testing';

const read = (db: DatabaseSync) => Number(db.prepare('SELECT n FROM number').get()?.n);
const write = (db: DatabaseSync, n: number) => db.prepare('UPDATE number SET n = ?').run(n);

fenceConformance<DatabaseSync>({
  name: 'node:sqlite',
  describe,
  it,
  lacks: {
    server: 'SQLite is a file',
    asyncWork: 'the driver is synchronous',
    savepoints: 'the driver has no nested transactions',
  },
  async start() {
    const folder = mkdtempSync('fence-');
    const admin = new DatabaseSync(`${folder}/data.db`);
    admin.exec('CREATE TABLE number (n INT); INSERT INTO number VALUES (0)');
    return {
      async connect() {
        const db = new DatabaseSync(`${folder}/data.db`);
        async function transaction(work: (tx: DatabaseSync) => Promise<void>) {
          db.exec('BEGIN IMMEDIATE');
          try {
            await work(db);
            db.exec('COMMIT');
          } finally {
            if (db.isTransaction) db.exec('ROLLBACK');
          }
        }
        const writeUnfenced = (n: number) => write(db, n);
        return { db, read, write, transaction, writeUnfenced, close: () => db.close() };
      },
      value: async () => read(admin),
      raise: async (resource, token) => sqliteFence(admin).raise(resource, token),
      forget: async (below) => sqliteFence(admin).forget(below),
      async stop() {
        admin.close();
        rmSync(folder, { recursive: true });
      },
    };
  },
});

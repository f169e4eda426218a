import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { sqliteFence } from 'pawl/fences/sqlite';
import { READ } from '../clients/sql.ts';
import type { Deployment } from './database.ts';

/** In memory if possible. All cells share one thread, which would wait for the disk at each commit. */
const PARENT = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();

async function open() {
  const folder = mkdtempSync(join(PARENT, 'pawl-libraries-'));
  const url = join(folder, 'data.db');
  // Each copy of SQLite in a process has file locks of its own. So this one must have the file open only while it uses it.
  const use = async (work) => {
    using db = new DatabaseSync(url, { timeout: 1000 });
    return work(db);
  };
  await use((db) =>
    db.exec(
      'CREATE TABLE invoice (id INTEGER PRIMARY KEY, total INT NOT NULL); INSERT INTO invoice VALUES (1, 0)',
    ),
  );
  return {
    address: async () => ({ dialect: 'sqlite', url }),
    value: () => use((db) => db.prepare(READ).get().total),
    raise: (resource, token) => use((db) => sqliteFence(db).raise(resource, token)),
    forget: (below) => use((db) => sqliteFence(db).forget(below)),
    stop: async () => rmSync(folder, { recursive: true }),
  };
}

export const sqlite: Deployment = {
  have: () => true,
  start: async () => {},
  stop: async () => {},
  reserve: async () => open,
};

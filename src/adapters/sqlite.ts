import { type Adapter, around, has } from './adapter.ts';
import type { Row, SqliteDatabase, SyncSqliteHandle } from './sql.ts';

const RUNNING = new Set<PropertyKey>(['run', 'get', 'all', 'iterate']);

/** The two libraries have the same methods. */
export const sqlite: Adapter<SyncSqliteHandle> = {
  name: 'node:sqlite, better-sqlite3',
  open(database) {
    if (!has<SqliteDatabase>(database, 'prepare', 'exec')) return undefined;
    return {
      dialect: 'sqlite-sync',
      database,
      owner: database,
      rows: async (text, values = []) => database.prepare(text).all(...(values as string[])) as Row[],
      change: async (text, values = []) =>
        Number((database.prepare(text).run(...(values as string[])) as { changes: unknown }).changes),
      guarded: (check) =>
        around(database, (method, [text], call) => {
          if (method === 'exec') check(String(text));
          if (method !== 'prepare') return call();
          return around(call() as object, (used, _args, run) => {
            if (RUNNING.has(used)) check(String(text));
            return run();
          });
        }),
    };
  },
};

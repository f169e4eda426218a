import { checkTableFormat, pragma, type SqliteDatabase } from '../sqlite/client.ts';
import { type OnceRow, onceStatements, stateOf } from './sql.ts';
import type { OnceStore, UnfinishedRun } from './store.ts';

/** `DatabaseSync` of `node:sqlite`, or a database of `better-sqlite3`. */
export interface OnceSqliteDatabase {
  exec(sql: string): unknown;
  prepare(sql: string): {
    get(...values: (string | number | null)[]): unknown;
    all(...values: (string | number | null)[]): unknown[];
    run(...values: (string | number | null)[]): unknown;
  };
}

/** Stores idempotency keys and their results in SQLite. */
export interface SqliteOnceStore extends OnceStore {
  /** Effects that started, but did not finish within `runMs`. They may have happened or not. */
  unfinished(): UnfinishedRun[];
  /** Deletes the records whose `keepMs` has passed. Call this regularly. */
  deleteExpired(): void;
}

/**
 * Creates a store for `once` in an SQLite table, and creates the table. If the connection has no busy timeout, this sets a
 * timeout of 5 s.
 *
 * Do not call `once` inside a transaction. After a rollback, the record would be lost, although the effect has happened. All
 * times come from the clock of the machine. If this clock jumps forward, a running effect can count as crashed too early.
 *
 * @param options `table`: the name of the table. Default: `pawl_once`.
 * @throws FenceUsageError if the name of the table is invalid
 */
export function sqliteOnceStore(
  db: OnceSqliteDatabase,
  { table = 'pawl_once' }: { readonly table?: string } = {},
): SqliteOnceStore {
  const sql = onceStatements(table, "CAST(unixepoch('subsec') * 1000 AS INTEGER)");
  // If another process is writing, SQLite must wait. Otherwise the result of a finished effect could not be recorded.
  if (pragma(db, 'busy_timeout') === 0) db.exec('PRAGMA busy_timeout = 5000');
  db.exec(sql.create);
  checkTableFormat(db as SqliteDatabase, table);
  const begin = db.prepare(sql.begin);
  const look = db.prepare(sql.look);
  const finish = db.prepare(sql.finish);
  const forget = db.prepare(sql.forget);
  const giveUp = db.prepare(sql.giveUp);
  const unfinished = db.prepare(sql.unfinished);
  const deleteExpired = db.prepare(sql.deleteExpired);
  return {
    begin(key, run, options) {
      for (;;) {
        // `get` would not report an error of the commit. `all` does.
        const [begun] = begin.all(key, run, options.runMs, options.takeOver ? 1 : 0) as { runs: number }[];
        if (begun !== undefined) return { state: 'begun', repeat: begun.runs > 1 };
        const found = stateOf(look.get(key) as OnceRow | undefined, options);
        if (found !== undefined) return found;
      }
    },
    finish(key, value, keepMs) {
      const row = finish.all(key, value, keepMs ?? null)[0] ?? look.get(key);
      return (row as { value: string | null } | undefined)?.value ?? '';
    },
    forget: (key, run) => void forget.run(key, run),
    giveUp: (key, run) => void giveUp.run(key, run),
    unfinished: () => (unfinished.all() as UnfinishedRun[]).map(({ key, run }) => ({ key, run })),
    deleteExpired: () => void deleteExpired.run(),
  };
}

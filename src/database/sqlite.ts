import { databaseError } from '../adapters/errors.ts';
import type { SqliteDatabase } from '../adapters/sql.ts';
import { FenceBusyError } from '../errors/fence-errors.ts';
import { sqliteResultCode } from '../sqlite/driver.ts';

export type { SqliteDatabase };

/** Result code: the database is locked. */
const BUSY = 5;

export function hasTable(db: SqliteDatabase, table: string): boolean {
  return db.prepare("SELECT 1 FROM sqlite_master WHERE type = 'table' AND name = ?").all(table).length > 0;
}

/** Reads a setting of SQLite that is a number. Some connections return it as a bigint. */
export function pragma(db: { prepare(sql: string): { get(): unknown } }, name: string): number {
  return Number(Object.values(db.prepare(`PRAGMA ${name}`).get() as object)[0]);
}

/** A query for the definition of a table. @param table a checked name, with or without that of a database */
export function definitionOf(table: string): string {
  const [name, database = 'main'] = table.split('.').reverse();
  return `SELECT sql FROM ${database}.sqlite_master WHERE type = 'table' AND name = '${name}' COLLATE NOCASE`;
}

/**
 * Whether a transaction is open. If so, `BEGIN` fails, because SQLite has no nested transactions. Unlike the drivers' own
 * properties, this works on all of them.
 */
export function inTransaction(db: SqliteDatabase): boolean {
  try {
    db.exec('BEGIN');
  } catch {
    return true;
  }
  db.exec('ROLLBACK');
  return false;
}

/** Runs `callback` in a transaction that first locks the database for other writers. Rolls back after an error. */
export function atomically<T>(db: SqliteDatabase, callback: () => T): T {
  db.exec('BEGIN IMMEDIATE');
  try {
    const result = callback();
    db.exec('COMMIT');
    return result;
  } catch (error) {
    // After some errors, SQLite has already rolled back.
    if (inTransaction(db)) db.exec('ROLLBACK');
    throw error;
  }
}

/**
 * The level of `PRAGMA synchronous` at which a commit survives a power loss. In its default journal mode, SQLite commits by
 * deleting the journal, and FULL doesn't flush that deletion.
 */
const EXTRA = 3;

/**
 * Runs `write` so that its commit waits for the disk. Call it outside a transaction.
 *
 * @param database the checked name of the database that `write` changes. Each attached database has its own setting.
 */
export function durably<T>(db: SqliteDatabase, write: () => T, database = 'main'): T {
  const setting = `${database}.synchronous`;
  const level = pragma(db, setting);
  if (level >= EXTRA) return write();
  db.exec(`PRAGMA ${setting} = ${EXTRA}`);
  try {
    return write();
  } finally {
    db.exec(`PRAGMA ${setting} = ${level}`);
  }
}

/** Whether an error says that somebody has dropped `table`. */
export function isDropped(table: string, error: unknown): boolean {
  return new RegExp(`no such table: (main\\.)?${table}(?![\\w$])`).test(
    databaseError(error).message || String(error),
  );
}

export function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}

/**
 * Runs `action`. SQLite waits if another connection is writing.
 *
 * @throws FenceBusyError if the wait was longer than the busy timeout
 */
export function translateBusy<T>(db: SqliteDatabase, resource: string, action: () => T): T {
  try {
    return action();
  } catch (cause) {
    if (!isBusy(cause)) throw cause;
    const waitedMs = pragma(db, 'busy_timeout');
    throw new FenceBusyError(
      resource,
      `"${resource}" was busy with other writers for ${waitedMs} ms. Try again, or set a longer timeout. ` +
        'If it stays busy, a process has stalled in the middle of a write.',
      { cause },
    );
  }
}

/**
 * Runs `action` inside the caller's own transaction. If this transaction has already read, its data may be old. Then SQLite does not
 * wait for other writers.
 *
 * @throws FenceBusyError if another connection is writing, or has written since the transaction began
 */
export function translateBusyInTransaction<T>(resource: string, action: () => T): T {
  try {
    return action();
  } catch (cause) {
    if (!isBusy(cause)) throw cause;
    throw new FenceBusyError(
      resource,
      `The transaction on "${resource}" cannot write: another connection is writing, or has written since this transaction began. ` +
        'Roll back and repeat it. Start it with BEGIN IMMEDIATE, which waits for other writers, instead of BEGIN.',
      { cause },
    );
  }
}

function isBusy(error: unknown): boolean {
  return sqliteResultCode(error) === BUSY;
}

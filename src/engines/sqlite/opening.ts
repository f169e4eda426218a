import { accessSync, constants, type Stats, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { DatabaseSync } from 'node:sqlite';
import { InvalidArgumentError, StoreUnusableError } from '../../errors.ts';
import { openSqlite } from '../../sqlite-driver.ts';
import type { BusyRetry } from './busy-retry.ts';
import { undo } from './connection.ts';
import { openingError } from './failures.ts';
import { createTables, identify, upgradeTables } from './schema.ts';

/** When SQLite's write-ahead log has this number of pages, SQLite copies it into the database. 4096 pages are 16 MiB. */
const CHECKPOINT_PAGES = 4096;

/** The name of a database in error messages. */
export function nameOf(path: string): string {
  return `The SQLite database "${path}"`;
}

/**
 * Checks the path of a database file.
 *
 * @returns the absolute path. SQLite could mistake a relative path for a URI.
 * @throws InvalidArgumentError if `path` cannot be the path of a file.
 */
export function checkPath(path: unknown): string {
  if (typeof path !== 'string' || path === '' || path.includes('\0')) {
    throw new InvalidArgumentError('path', 'the path of a file', path);
  }
  if (path === ':memory:') {
    throw new InvalidArgumentError(
      'path',
      'the path of a file (to keep locks in memory, use memoryEngine)',
      path,
    );
  }
  return resolve(path);
}

/**
 * Opens the database file. Creates or upgrades the tables if necessary. Several processes may do this at the same time.
 *
 * @param path an absolute path.
 * @throws StoreUnusableError {@link StoreVersionError} {@link StoreCorruptError} {@link EngineUnavailableError}
 */
export async function openDatabase(
  path: string,
  busyRetry: BusyRetry,
  bootId: string,
): Promise<DatabaseSync> {
  const where = nameOf(path);
  checkAccess(path, where);
  let db: DatabaseSync | undefined;
  try {
    const opened = openSqlite(path);
    db = opened;
    await busyRetry.run(() => prepare(opened, where, bootId));
    return db;
  } catch (error) {
    db?.close();
    throw openingError(error, where);
  }
}

/**
 * Remembers which file is at `path` now. Later, somebody may replace the file while processes use it. Then some processes would
 * use the old file and some the new one, and two clients could get the same lock.
 *
 * @returns a function that throws if another file is at `path` now, or none. It takes only microseconds.
 */
export function watchFile(path: string, where: string): () => void {
  const opened = stat(path, where);
  return () => {
    const now = stat(path, where);
    if (now?.ino === opened?.ino && now?.dev === opened?.dev) return;
    throw new StoreUnusableError(
      where,
      'its file was removed or replaced while it was open. Stop every process that uses it, then start them again',
    );
  };
}

function prepare(db: DatabaseSync, where: string, bootId: string): void {
  // On macOS, flushed data reaches the disk only with `fullfsync`. On other systems, this setting has no effect.
  db.exec('PRAGMA synchronous = FULL; PRAGMA fullfsync = ON; PRAGMA checkpoint_fullfsync = ON');
  // SQLite copies the log into the database only when the log has this size. Each copy costs two flushes to disk. So copy rarely:
  // the log contains the same few pages many times.
  db.exec(`PRAGMA wal_autocheckpoint = ${CHECKPOINT_PAGES}`);
  const found = identifyAtOnce(db, where);
  checkEncoding(db, where);
  if (db.prepare('PRAGMA journal_mode = WAL').get()?.journal_mode !== 'wal') {
    throw new StoreUnusableError(
      where,
      'its file system does not support a write-ahead log. Use a local disk',
    );
  }
  if (found === 'ready') return;
  db.exec('BEGIN IMMEDIATE');
  try {
    // Another process may have created or upgraded the tables since the first check.
    const now = identify(db, where);
    if (now === 'empty') createTables(db, bootId);
    if (now === 'old') upgradeTables(db);
    db.exec('COMMIT');
  } catch (error) {
    undo(db);
    throw error;
  }
}

/** Runs {@link identify} in a read transaction, because another process may be creating the tables at the same time. */
function identifyAtOnce(db: DatabaseSync, where: string): ReturnType<typeof identify> {
  db.exec('BEGIN');
  try {
    return identify(db, where);
  } finally {
    undo(db);
  }
}

/** Refuses a database that does not store texts as UTF-8. Another program may have created the file with another encoding. */
function checkEncoding(db: DatabaseSync, where: string): void {
  const encoding = db.prepare('PRAGMA encoding').get()?.encoding;
  if (encoding === 'UTF-8') return;
  throw new StoreUnusableError(where, `its encoding is ${encoding} and must be UTF-8. Use a new file`);
}

/** Checks the file and its directory, to give a clear error. SQLite itself would only say "unable to open database file". */
export function checkAccess(path: string, where: string): void {
  const file = stat(path, where);
  if (file?.isDirectory()) {
    throw new StoreUnusableError(where, 'it is a directory. Use the path of a file in it');
  }
  checkDirectory(path, where);
  if (file === undefined) return;
  if (!file.isFile()) throw new StoreUnusableError(where, 'it is not a regular file');
  if (file.nlink > 1) {
    throw new StoreUnusableError(
      where,
      `its file has ${file.nlink} names (hard links). SQLite writes a log for each name, so processes would not see each other's locks. Keep one name and remove the others`,
    );
  }
  if (!allows(path, constants.R_OK | constants.W_OK)) {
    throw new StoreUnusableError(
      where,
      'this process may not read and write the file. Check its owner and mode',
    );
  }
}

function checkDirectory(path: string, where: string): void {
  const directory = dirname(path);
  const found = stat(directory, where);
  if (found === undefined) {
    throw new StoreUnusableError(where, `its directory "${directory}" does not exist. Create it first`);
  }
  if (!found.isDirectory()) throw new StoreUnusableError(where, `"${directory}" is not a directory`);
  if (!allows(directory, constants.W_OK | constants.X_OK)) {
    throw new StoreUnusableError(
      where,
      `this process may not create files in "${directory}", and SQLite writes its log there. Check the directory's owner and mode`,
    );
  }
}

function stat(path: string, where: string): Stats | undefined {
  try {
    return statSync(path, { throwIfNoEntry: false });
  } catch (cause) {
    throw new StoreUnusableError(where, `"${path}" cannot be checked`, { cause });
  }
}

function allows(path: string, mode: number): boolean {
  try {
    accessSync(path, mode);
    return true;
  } catch (error) {
    // Deno needs rights for this question that SQLite does not need. If others are missing, opening the file says so.
    return (error as Error).name === 'NotCapable';
  }
}

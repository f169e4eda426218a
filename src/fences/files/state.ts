import {
  chmodSync,
  closeSync,
  existsSync,
  fchmodSync,
  fchownSync,
  lchownSync,
  linkSync,
  openSync,
  rmSync,
  statSync,
} from 'node:fs';
import type { DatabaseSync } from 'node:sqlite';
import { hasTable, translateBusy } from '../../database/sqlite.ts';
import { FenceUsageError, FenceVersionError } from '../../errors/fence-errors.ts';
import { hasPermissionModel } from '../../runtime/machine.ts';
import { openSqlite, sqliteResultCode } from '../../sqlite/driver.ts';
import { parseToken, type Token } from '../../tokens/token.ts';
import type { Bearer, BearerRules } from '../bearer.ts';
import { sqliteFence } from '../sqlite/index.ts';
import { tempPathFor } from './replacement.ts';

/** Reads and raises the stored token, while no other process can change it. */
export interface LockedState {
  /** The highest token accepted so far. */
  highest(): Token | undefined;
  /** @throws StaleTokenError, MissingTokenError, InvalidTokenError, InvalidSequencerError, TokenJumpError */
  raise(bearer: Bearer): void;
}

/** The database's `user_version` is 1000 times the format, plus the revision. Early releases left it at 0. */
const FORMAT = 1;
const REVISIONS = 1000;
const LAYOUT = FORMAT * REVISIONS + 1;

/** SQLite's error codes for a damaged database, and for a file that is not a database. */
const SQLITE_CORRUPT = 11;
const SQLITE_NOTADB = 26;

/**
 * Stores the highest token of one file in a small SQLite database beside it. SQLite has two things that Node lacks: an atomic
 * write, and a lock between processes that ends when its process ends.
 */
export class StateFile {
  readonly #target: string;
  readonly #path: string;
  readonly #resource: string;
  readonly #busyMs: number;
  readonly #rules: BearerRules;

  /** @param target the path of the fenced file */
  constructor(target: string, resource: string, busyMs: number, rules: BearerRules) {
    this.#target = target;
    this.#path = `${target}.pawl-fence`;
    this.#resource = resource;
    this.#busyMs = busyMs;
    this.#rules = rules;
  }

  /**
   * Runs `action` while no other process can change the stored token. A token that `action` raises is on the disk when this returns.
   */
  locked<T>(action: (state: LockedState) => T): T {
    if (!existsSync(this.#path)) createStateFile(this.#target, this.#path);
    return this.#open((db) => {
      // If `action` throws an error, closing the database undoes the transaction.
      db.exec('BEGIN IMMEDIATE');
      if (this.#layoutOf(db) < LAYOUT) db.exec(`PRAGMA user_version = ${LAYOUT}`);
      const fence = sqliteFence(db, this.#rules);
      const result = action({
        highest: () => this.#highestIn(db),
        raise: (bearer) => {
          carryOverToken(db, this.#resource);
          fence.raise(this.#resource, bearer);
        },
      });
      db.exec('COMMIT');
      return result;
    });
  }

  /** The highest token accepted so far. Does not create the database if it is missing. */
  highest(): Token | undefined {
    if (!existsSync(this.#path)) return undefined;
    return this.#open((db) => {
      this.#layoutOf(db);
      return this.#highestIn(db);
    });
  }

  /** @throws FenceVersionError; FenceUsageError if the tokens are gone */
  #layoutOf(db: DatabaseSync): number {
    const layout = Number(db.prepare('PRAGMA user_version').get()?.user_version);
    const format = Math.floor(layout / REVISIONS);
    if (format > FORMAT) throw new FenceVersionError(this.#resource, format, FORMAT);
    if (layout !== 0 && !hasTable(db, 'pawl_fence')) throw unreadable(this.#resource, this.#path);
    return layout;
  }

  /** The highest token that is stored under any name. A database belongs to one file, which may have been renamed. */
  #highestIn(db: DatabaseSync): Token | undefined {
    if (!hasTable(db, 'pawl_fence')) return undefined;
    const text = db.prepare('SELECT CAST(max(token) AS TEXT) AS token FROM pawl_fence').get()?.token;
    const token = parseToken(text);
    if (token === undefined && text !== null) throw unreadable(this.#resource, this.#path);
    return token;
  }

  #open<T>(use: (db: DatabaseSync) => T): T {
    const db = openSqlite(this.#path);
    try {
      // SQLite commits by deleting its journal file. EXTRA also flushes this deletion to the disk. On macOS, flushed
      // data reaches the disk only with `fullfsync`, so the token could otherwise be lost while the file's new contents survive.
      db.exec(`PRAGMA busy_timeout = ${this.#busyMs}; PRAGMA synchronous = EXTRA; PRAGMA fullfsync = ON`);
      return translateBusy(db, this.#resource, () => use(db));
    } catch (error) {
      const code = sqliteResultCode(error);
      if (code === SQLITE_CORRUPT || code === SQLITE_NOTADB) throw unreadable(this.#resource, this.#path);
      throw error;
    } finally {
      db.close();
    }
  }
}

/**
 * Creates an empty database with the owner and permissions of the fenced file. If root wrote first, the database would otherwise
 * belong to root, and the program of the owner could not write it.
 *
 * The database gets its final name only after it was closed here. Closing a file releases all locks of this process on the file,
 * including the locks of SQLite.
 */
function createStateFile(target: string, path: string): void {
  const found = statSync(target, { throwIfNoEntry: false });
  if (found === undefined) return;
  const tempPath = tempPathFor(target);
  const file = ignoreErrors(() => openSync(tempPath, 'wx', 0o600));
  // The file could not be created. SQLite reports the reason when it opens the database.
  if (file === undefined) return;
  // Only root can change the owner. For other users, this does nothing.
  const mode = (found.mode & 0o666) | 0o600;
  if (hasPermissionModel()) {
    ignoreErrors(() => lchownSync(tempPath, found.uid, found.gid));
    chmodSync(tempPath, mode);
  } else {
    ignoreErrors(() => fchownSync(file, found.uid, found.gid));
    fchmodSync(file, mode);
  }
  closeSync(file);
  // This does nothing if another process has created the database first.
  ignoreErrors(() => linkSync(tempPath, path));
  rmSync(tempPath);
}

function ignoreErrors<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

/** If the fenced file was renamed, stores the highest token also under the new name. */
function carryOverToken(db: DatabaseSync, resource: string): void {
  db.prepare(
    `INSERT INTO pawl_fence (resource, token) SELECT ?, max(token) FROM pawl_fence HAVING max(token) IS NOT NULL
     ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE excluded.token > token`,
  ).run(resource);
}

function unreadable(resource: string, path: string): FenceUsageError {
  return new FenceUsageError(
    resource,
    `"${path}" is damaged, or not the state of a fence, so nothing was written. Restore the file. ` +
      'If you cannot, delete it, and first call raise with the token of the current holder.',
  );
}

import type { DatabaseSync } from 'node:sqlite';
import { StoreUnusableError } from '../errors/index.ts';
import { requireFrom } from '../runtime/builtins.ts';

/**
 * Opens one of Pawl's own database files, and creates it if it is missing. A statement does not wait for a database that is
 * locked.
 *
 * @throws StoreUnusableError if the runtime has no `node:sqlite`; errors of SQLite, see {@link sqliteResultCode}
 */
export function openSqlite(path: string): DatabaseSync {
  const sqlite = process.getBuiltinModule('node:sqlite');
  if (sqlite === undefined)
    throw new StoreUnusableError(
      `The SQLite database "${path}"`,
      'this runtime has no node:sqlite. Use Node 26 or newer, without the flag --no-experimental-sqlite',
    );
  return new sqlite.DatabaseSync(path);
}

/** The packages that bring their own SQLite. A bundle still loads their native part with `require`, so its name counts too. */
const LIBRARIES: readonly (readonly [name: string, files: RegExp])[] = [
  ['better-sqlite3', /node_modules[\\/]better-sqlite3[\\/]|better_sqlite3\.node$/],
  ['sqlite3', /node_modules[\\/]sqlite3[\\/]|node_sqlite3\.node$/],
  ['libsql', /node_modules[\\/]@libsql[\\/].*\.node$/],
];

/** The name of an SQLite library that this process has loaded, other than the one that {@link openSqlite} uses. */
export function secondLibrary(): string | undefined {
  const loaded = Object.keys(requireFrom(process.execPath).cache ?? {});
  return LIBRARIES.find(([, files]) => loaded.some((file) => files.test(file)))?.[0];
}

/** The names of the primary result codes, in the order of their numbers. See https://sqlite.org/rescode.html */
const RESULT_NAMES = (
  'OK ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR CORRUPT NOTFOUND FULL CANTOPEN PROTOCOL ' +
  'EMPTY SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS AUTH FORMAT RANGE NOTADB'
).split(' ');

/** The primary result code of an error of `node:sqlite` or of the user's driver. `undefined` if the error is not from SQLite. */
export function sqliteResultCode(error: unknown): number | undefined {
  const { errcode, code } = (error ?? {}) as { errcode?: unknown; code?: unknown };
  if (typeof errcode === 'number') return errcode & 0xff;
  const number = RESULT_NAMES.indexOf(/^SQLITE_([A-Z]+)/.exec(String(code))?.[1] ?? '');
  return number < 0 ? undefined : number;
}

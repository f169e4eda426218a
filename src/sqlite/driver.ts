import { join } from 'node:path';
import type { DatabaseSync, StatementSync } from 'node:sqlite';
import { StoreUnusableError } from '../errors/index.ts';
import { requireFrom } from '../runtime/builtins.ts';

/* Opens the SQLite files that belong to Pawl: with `node:sqlite`, or, where Node has none, with `better-sqlite3`. */

/** Version 13 crashes on Node 20. */
const INSTALL = 'npm install better-sqlite3@12';

/** `better-sqlite3` has the methods of `node:sqlite` that Pawl uses, with two differences that `openSqlite` removes. */
type BetterSqlite = new (path: string, options: { timeout: number }) => DatabaseSync;
type BetterStatement = StatementSync & {
  readonly reader: boolean;
  safeIntegers: StatementSync['setReadBigInts'];
};

/**
 * Opens a database file, and creates it if it is missing. A statement does not wait for a database that is locked.
 *
 * @throws StoreUnusableError if there is no driver; errors of SQLite, see {@link sqliteResultCode}
 */
export function openSqlite(path: string): DatabaseSync {
  const builtIn = process.getBuiltinModule?.('node:sqlite');
  if (builtIn !== undefined) return new builtIn.DatabaseSync(path);
  const db = new (loadBetterSqlite(path))(path, { timeout: 0 });
  const prepare = db.prepare.bind(db);
  db.prepare = (sql: string) => {
    const statement = prepare(sql) as BetterStatement;
    statement.setReadBigInts = statement.safeIntegers;
    // Its `get` rejects a statement that returns no rows.
    if (!statement.reader) statement.get = (...values: never[]) => void statement.run(...values);
    return statement;
  };
  return db;
}

/** The packages that bring their own SQLite. A bundle still loads their native part with `require`, so its name counts too. */
const LIBRARIES: readonly (readonly [name: string, files: RegExp])[] = [
  ['better-sqlite3', /node_modules[\\/]better-sqlite3[\\/]|better_sqlite3\.node$/],
  ['sqlite3', /node_modules[\\/]sqlite3[\\/]|node_sqlite3\.node$/],
  ['libsql', /node_modules[\\/]@libsql[\\/].*\.node$/],
];

/** The name of an SQLite library that this process has loaded, other than the one that {@link openSqlite} uses. */
export function secondLibrary(): string | undefined {
  const own = process.getBuiltinModule?.('node:sqlite') === undefined ? 'better-sqlite3' : undefined;
  const loaded = Object.keys(requireFrom(process.execPath).cache ?? {});
  return LIBRARIES.find(([name, files]) => name !== own && loaded.some((file) => files.test(file)))?.[0];
}

function loadBetterSqlite(path: string): BetterSqlite {
  // In a CommonJS bundle, `url` is undefined.
  const from = import.meta.url ?? join(process.cwd(), 'package.json');
  try {
    return requireFrom(from)('better-sqlite3') as BetterSqlite;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== 'MODULE_NOT_FOUND') throw cause;
    const detail = `Node ${process.versions.node} has no node:sqlite. Use Node 22.13 or newer, or install a driver with: ${INSTALL}`;
    throw new StoreUnusableError(`The SQLite database "${path}"`, detail, { cause });
  }
}

/** The names of the primary result codes, in the order of their numbers. See https://sqlite.org/rescode.html */
const RESULT_NAMES = (
  'OK ERROR INTERNAL PERM ABORT BUSY LOCKED NOMEM READONLY INTERRUPT IOERR CORRUPT NOTFOUND FULL CANTOPEN PROTOCOL ' +
  'EMPTY SCHEMA TOOBIG CONSTRAINT MISMATCH MISUSE NOLFS AUTH FORMAT RANGE NOTADB'
).split(' ');

/** The primary result code of an error of either driver. `undefined` if the error is not from SQLite. */
export function sqliteResultCode(error: unknown): number | undefined {
  const { errcode, code } = (error ?? {}) as { errcode?: unknown; code?: unknown };
  if (typeof errcode === 'number') return errcode & 0xff;
  const number = RESULT_NAMES.indexOf(/^SQLITE_([A-Z]+)/.exec(String(code))?.[1] ?? '');
  return number < 0 ? undefined : number;
}

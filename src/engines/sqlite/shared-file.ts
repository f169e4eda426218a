/**
 * Deals with a lock file that also has the application's tables. That is safe if the application uses the same SQLite library as
 * Pawl. Two libraries in one process don't see each other's file locks, and lose committed data (see `kept-open.ts`).
 */

import type { DatabaseSync } from 'node:sqlite';
import { StoreUnusableError } from '../../errors/index.ts';
import { warnOnce } from '../../runtime/warnings.ts';
import { secondLibrary } from '../../sqlite/driver.ts';
import { keepOpen } from './kept-open.ts';
import { APPLICATION_ID, TABLE_NAMES } from './schema.ts';

/** Users can choose the names of the fence's table and of the `once` table, so we recognize those by their first columns. */
const FENCE_OR_ONCE = /\((resource TEXT PRIMARY KEY, token INTEGER|key TEXT PRIMARY KEY, run TEXT) NOT NULL/;
/** The tables that a fence adds for its guards. */
const AUXILIARY = /\$(carried|never|unfenced|guards|conflicts)$/;

/** The tables of SQLite itself, and of Litestream, which backs the file up from another process. */
const OF_TOOLS = /^(?:sqlite|_litestream)_/;

/** The tables that the engine hasn't created, which shows that another connection uses the file. */
function otherTables(db: DatabaseSync): { readonly name: string; readonly sql: string }[] {
  return db
    .prepare("SELECT name, sql FROM sqlite_schema WHERE type = 'table'")
    .all()
    .map(({ name, sql }) => ({ name: String(name), sql: String(sql) }))
    .filter(({ name }) => !TABLE_NAMES.includes(name) && !OF_TOOLS.test(name));
}

/** @throws StoreUnusableError if the locks share their file with tables that a second library of this process may be using */
export function rejectSecondLibrary(db: DatabaseSync, where: string): void {
  const [table] = otherTables(db);
  const library = table && secondLibrary();
  // A file without any locks gets the error for another application's database.
  if (!library || db.prepare('PRAGMA application_id').get()?.application_id !== APPLICATION_ID) return;
  throw new StoreUnusableError(
    where,
    `it holds your locks, but also the table ${JSON.stringify(table.name)}, and this process has loaded ${library}. Two SQLite libraries on one file lose committed rows, so give the locks a file of their own. ` +
      'Stop your programs, run pawl move --from THIS_FILE --to NEW_FILE, and pass the new path to Pawl',
  );
}

/** Warns of the application's tables, because {@link secondLibrary} can't see every library. */
export function warnOfSharedFile(db: DatabaseSync, where: string): void {
  const table = otherTables(db).find(({ name, sql }) => !AUXILIARY.test(name) && !FENCE_OR_ONCE.test(sql));
  if (table === undefined) return;
  warnOnce(
    'PAWL_SHARED_FILE',
    `${where} holds your locks, but also other tables such as ${JSON.stringify(table.name)}. If a process that uses Pawl also opens this file with another ` +
      'SQLite library (for example, better-sqlite3 next to node:sqlite), committed rows can be lost, and two processes can hold the same lock. ' +
      'Give the locks a file of their own. The command pawl move carries their tokens and jobs over.',
  );
}

/** Closes an engine's connection, unless a second library may have added its tables since the file was opened. */
export function closeUnlessShared(db: DatabaseSync, path: string): void {
  if (hasOtherTables(db) && secondLibrary() !== undefined) keepOpen(db, path);
  else db.close();
}

function hasOtherTables(db: DatabaseSync): boolean {
  try {
    return otherTables(db).length > 0;
  } catch {
    // The file is busy or damaged, so it may have some.
    return true;
  }
}

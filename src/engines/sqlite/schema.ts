import type { DatabaseSync } from 'node:sqlite';
import { StoreCorruptError, StoreUnusableError, StoreVersionError } from '../../errors.ts';
import { upgradeToRevision1 } from './legacy/tables.ts';

/**
 * SQLite stores this number in the database file. It shows that the database belongs to Pawl. Its bytes are the letters "Pawl".
 */
export const APPLICATION_ID = 0x5061776c;

/** The format of the tables. Older code refuses a higher format, so additions raise {@link REVISION} instead. */
export const FORMAT = 2;

/** The first step makes revision 1, and so on. Add a step for each addition to the tables. */
const UPGRADES: readonly ((db: DatabaseSync) => void)[] = [upgradeToRevision1];
const REVISION = UPGRADES.length;

/**
 * Text is stored as UTF-8 bytes, so that its order is always the same. Also, early versions of `node:sqlite` cut text at a NUL
 * character.
 *
 * Times are in ms since the machine's last boot, which `boot_id` identifies. `due_ms` is the time at which a live session
 * expires. For an ended session, it is the time at which another engine must remove its locks.
 */
const TABLES = `
  CREATE TABLE meta (
    id INTEGER PRIMARY KEY CHECK (id = 1),
    version INTEGER NOT NULL,
    message_seq INTEGER NOT NULL,
    boot_id TEXT NOT NULL,
    revision INTEGER NOT NULL DEFAULT ${REVISION}
  ) STRICT;
  CREATE TABLE entry (
    key BLOB PRIMARY KEY,
    value BLOB NOT NULL,
    version INTEGER NOT NULL
  ) STRICT, WITHOUT ROWID;
  CREATE TABLE session (
    id TEXT PRIMARY KEY,
    ttl_ms REAL NOT NULL,
    ended INTEGER NOT NULL,
    due_ms REAL NOT NULL
  ) STRICT, WITHOUT ROWID;
  CREATE INDEX session_due ON session (due_ms);
  CREATE TABLE message (
    seq INTEGER PRIMARY KEY,
    inbox TEXT NOT NULL,
    text BLOB NOT NULL,
    version INTEGER NOT NULL,
    at_ms REAL NOT NULL
  ) STRICT;
  CREATE INDEX message_inbox ON message (inbox);
  PRAGMA application_id = ${APPLICATION_ID};
  PRAGMA user_version = ${FORMAT};
`;

/**
 * Finds out whether the database has Pawl's tables.
 *
 * @returns `empty` if there are no tables, `old` if the tables have an older format or revision, otherwise `ready`.
 * @throws StoreUnusableError if the database belongs to another application.
 * @throws StoreVersionError if a newer Pawl created the tables.
 * @throws StoreCorruptError if the database has Pawl's mark but not Pawl's data.
 */
export function identify(db: DatabaseSync, where: string): 'empty' | 'old' | 'ready' {
  const applicationId = pragma(db, 'application_id');
  const format = pragma(db, 'user_version');
  if (applicationId === APPLICATION_ID) {
    if (format > FORMAT) throw new StoreVersionError(where, format, FORMAT);
    if (format < 1)
      throw new StoreCorruptError(where, `its format number is ${format}, which does not exist`);
    const tables = db.prepare("SELECT name FROM sqlite_schema WHERE name = 'meta'").all();
    if (tables.length === 0 || db.prepare('SELECT id FROM meta').all().length === 0) {
      throw new StoreCorruptError(where, 'the record with its version is missing');
    }
    return revisionOf(db) < REVISION ? 'old' : 'ready';
  }
  const { objects } = db.prepare('SELECT count(*) AS objects FROM sqlite_schema').get() as {
    objects: number;
  };
  if (applicationId !== 0 || format !== 0 || objects > 0) {
    throw new StoreUnusableError(
      where,
      'it is an SQLite database of another application. Use a separate file for Pawl',
    );
  }
  return 'empty';
}

/** Creates the tables. Call this within a transaction, and only if {@link identify} has returned `empty`. */
export function createTables(db: DatabaseSync, bootId: string): void {
  db.exec(TABLES);
  db.prepare('INSERT INTO meta (id, version, message_seq, boot_id) VALUES (1, 0, 0, ?)').run(bootId);
}

/** Upgrades the tables. Call this within a transaction, and only if {@link identify} has returned `old`. */
export function upgradeTables(db: DatabaseSync): void {
  for (const step of UPGRADES.slice(revisionOf(db))) step(db);
  db.exec(`UPDATE meta SET revision = ${REVISION}`);
}

function revisionOf(db: DatabaseSync): number {
  // Older tables have no such column. The row's version can be too large for a number.
  const meta = db.prepare('SELECT * FROM meta');
  meta.setReadBigInts(true);
  return Number(meta.get()?.revision ?? 0);
}

function pragma(db: DatabaseSync, name: 'application_id' | 'user_version'): number {
  return Number(db.prepare(`PRAGMA ${name}`).get()?.[name]);
}

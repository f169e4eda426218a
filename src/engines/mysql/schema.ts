import { StoreUnusableError } from '../../errors/index.ts';
import { messageOf } from '../../errors/message-of.ts';
import { type Clock, sleep } from '../../runtime/clock.ts';
import { checkFormat } from '../format.ts';
import { NoStoreError } from '../no-store.ts';
import type { Rows } from './connection.ts';
import type { Connections } from './connections.ts';
import {
  DEADLOCK,
  errnoOf,
  NO_SUCH_COLUMN,
  NO_SUCH_TABLE,
  NOT_ALLOWED,
  readOnly,
  toPawlError,
} from './failures.ts';
import { RENEWED_COLUMN } from './old-formats/renewed-column.ts';
import { checkOwnTables, columnsQuery } from './own-tables.ts';
import { IS_READ_ONLY, type Tables, tablesOf } from './sql.ts';

export const FORMAT = 1;
const REVISION = 1;

/** How long an incomplete store must stay unchanged before Pawl repairs it, in ms, in case a restore is in progress. */
const SETTLE_MS = 500;
const POLL_INTERVAL_MS = 50;

/** The id of a marker row in `entry`, which shows that the table is filled. It lies outside all key ranges. */
const MARK = "X'FF'";

/**
 * SQL that is true if the table of entries has its contents. A restore creates the table, and fills it a moment later. A commit in
 * between would grant a held lock, and its rows would stop the restore with a duplicate key.
 */
export function isMarked({ entry }: Tables): string {
  return `EXISTS (SELECT 1 FROM ${entry} WHERE id = ${MARK})`;
}

/**
 * Strings are stored as bytes, so that they compare and sort the same under every collation. 3072 bytes is InnoDB's longest
 * key.
 */
function columnsOf({ entry, session, message, meta }: Tables): Record<string, string> {
  return {
    [entry]: 'id VARBINARY(3072) PRIMARY KEY, version BIGINT NOT NULL, value LONGBLOB NOT NULL',
    // `due_ms` is when a live session expires. For an ended session, it is when another engine must remove its locks.
    [session]: `id VARBINARY(64) PRIMARY KEY, ended BOOLEAN NOT NULL, ttl_ms BIGINT NOT NULL, due_ms BIGINT NOT NULL,
  ${RENEWED_COLUMN}, KEY (due_ms)`,
    [message]: `id VARBINARY(1024) NOT NULL, version BIGINT NOT NULL, place INT NOT NULL, sent_ms BIGINT NOT NULL,
  value LONGBLOB NOT NULL, PRIMARY KEY (id, version, place)`,
    // See `versions.ts` for the last three columns.
    [meta]: `id INT PRIMARY KEY, format INT NOT NULL, revision INT NOT NULL, correction_ms BIGINT NOT NULL DEFAULT 0,
  server BIGINT NOT NULL DEFAULT -1, base_count BIGINT NOT NULL DEFAULT 0, base_version BIGINT NOT NULL DEFAULT 0`,
  };
}

/**
 * The engines that have already used their tables. On first use, a missing column suggests that the table isn't Pawl's, which is a
 * setup error. Later, we report it as an outage instead, so that calls keep retrying while an operator repairs the table.
 */
const inUse = new WeakSet<Connections>();

/** Which parts of a store exist in a database. */
interface Inspection {
  readonly missing: readonly string[];
  /** `undefined` without the row of `meta`, and while a table is missing. */
  readonly revision: number | undefined;
  readonly isMarked: boolean;
}

/** The statements that make a store complete. Each commits by itself, and can be repeated. */
function setupStatements(tables: Tables, { missing, revision, isMarked }: Inspection): string[] {
  const { entry, meta } = tables;
  const statements = missing.map(
    (name) =>
      `CREATE TABLE IF NOT EXISTS ${name} (${columnsOf(tables)[name]}) ENGINE = InnoDB ROW_FORMAT = DYNAMIC`,
  );
  if (!isMarked) statements.push(`INSERT IGNORE INTO ${entry} (id, version, value) VALUES (${MARK}, 1, '')`);
  if (revision === undefined)
    statements.push(`INSERT IGNORE INTO ${meta} (id, format, revision) VALUES (1, ${FORMAT}, ${REVISION})`);
  if ((revision ?? 0) < REVISION)
    statements.push(
      `UPDATE ${meta} SET revision = ${REVISION} WHERE id = 1 AND format = ${FORMAT} AND revision < ${REVISION}`,
    );
  return statements;
}

/** A script that prepares a store. It can run again, and on the store of an earlier release. */
export function schemaSql(prefix?: string): string {
  const tables = tablesOf(prefix);
  const statements = setupStatements(tables, {
    missing: Object.values(tables),
    revision: undefined,
    isMarked: false,
  });
  return [...statements, 'COMMIT'].map((statement) => `${statement};\n`).join('');
}

/**
 * Creates the tables and rows that are missing. Several engines may do this at the same time.
 *
 * @throws what {@link checkTables} throws, except NoStoreError
 */
export async function prepareTables(connections: Connections, tables: Tables, clock: Clock): Promise<void> {
  try {
    let found = await inspect(connections, tables, true);
    for (let unchangedMs = 0; mayBeRestoring(found, tables) && unchangedMs < SETTLE_MS;) {
      await sleep(clock, POLL_INTERVAL_MS);
      const before = JSON.stringify(found);
      found = await inspect(connections, tables, true);
      unchangedMs = JSON.stringify(found) === before ? unchangedMs + POLL_INTERVAL_MS : 0;
    }
    const statements = setupStatements(tables, found);
    if (statements.length > 0) await create(connections, statements);
    inUse.add(connections);
  } catch (error) {
    throw withAdvice(error);
  }
}

/**
 * Checks that the tables can be read as they are. Writes nothing.
 *
 * @throws NoStoreError; StoreUnusableError if the server is too old, a table has no transactions or belongs to the application,
 *   or the database user lacks privileges; StoreVersionError, StoreCorruptError, EngineUnavailableError
 */
export async function checkTables(connections: Connections, tables: Tables): Promise<void> {
  const { revision } = await inspect(connections, tables, false).catch((error) =>
    Promise.reject(withAdvice(error)),
  );
  if (revision === undefined) throw new NoStoreError('The MySQL database');
  inUse.add(connections);
}

function withAdvice(error: unknown): Error {
  if (!NOT_ALLOWED.includes(errnoOf(error))) return toPawlError(error);
  const detail =
    `Pawl's tables or their initial rows are missing, or this database user has no privileges on them (${messageOf(error)}). ` +
    'Run "pawl migrate" once as a user that may create tables, and grant the privileges that docs/databases/mysql.md lists';
  return new StoreUnusableError('The MySQL database', detail, { cause: error });
}

/** Whether the store looks half restored. A restore recreates the tables one by one, and fails if Pawl repairs one first. */
function mayBeRestoring({ missing, revision, isMarked }: Inspection, tables: Tables): boolean {
  if (missing.length > 0) return missing.length < Object.keys(tables).length;
  // If the marker row is missing too, all tables were emptied. Revision 0 had no marker row.
  if (revision === undefined) return isMarked;
  return !isMarked && revision > 0;
}

/** Retries after a deadlock, which MySQL 8.0 can report when engines create a table concurrently. One of them always succeeds. */
async function create(connections: Connections, statements: readonly string[]): Promise<void> {
  await connections.create(statements).catch((error) => {
    if (errnoOf(error) !== DEADLOCK) throw error;
    return create(connections, statements);
  });
}

/** Takes one round trip if all tables exist. */
async function inspect(connections: Connections, tables: Tables, mustWrite: boolean): Promise<Inspection> {
  const names = Object.values(tables);
  const catalog = [
    `SELECT ${IS_READ_ONLY}, VERSION()`,
    `SELECT table_name, engine FROM information_schema.tables
      WHERE table_schema = DATABASE() AND table_name IN (${names.map((name) => `'${name}'`).join()})`,
    columnsQuery(tables),
  ];
  const isFirstUse = !inUse.has(connections);
  // A missing column may mean that the table belongs to the application. The catalog then shows which table it is.
  const toleratedErrors = isFirstUse ? [NO_SUCH_TABLE, NO_SUCH_COLUMN] : [NO_SUCH_TABLE];
  const formatQuery = `SELECT MAX(format), MAX(revision) FROM ${tables.meta}`;
  const attempt = async (more: readonly string[]): Promise<Rows[]> =>
    connections.run([...catalog, ...more]).catch((error) => {
      if (!toleratedErrors.includes(errnoOf(error)) || more.length === 0) throw error;
      return attempt(more.slice(0, -1));
    });
  // A later format may have other tables, so read the format and revision even if `entry` is missing.
  const [server, found = [], columns = [], meta, mark] = await attempt([
    formatQuery,
    `SELECT ${isMarked(tables)}`,
  ]);
  const [isReadOnly, version = ''] = server?.[0] ?? [];
  if (mustWrite && isReadOnly === '1') {
    connections.replace();
    throw readOnly();
  }
  if (Number.parseInt(version, 10) < 8 || /TiDB|Vitess|PlanetScale/i.test(version))
    throw new StoreUnusableError(`The server ${version}`, 'Pawl needs MySQL 8 or newer, or MariaDB');
  const [format = '', revision] = meta?.[0] ?? [];
  // The tables of a later format may have other columns.
  if (isFirstUse && !(Number(format) > FORMAT)) checkOwnTables(tables, columns);
  for (const [name, engine] of found) {
    if (engine === 'InnoDB') continue;
    const detail = `its engine is ${engine}, but Pawl needs InnoDB's transactions. Run: ALTER TABLE ${name} ENGINE = InnoDB`;
    throw new StoreUnusableError(`The table ${name}`, detail);
  }
  if (format !== '') checkFormat(`The table ${tables.meta}`, format, FORMAT);
  const missing = names.filter((name) => !found.some(([each]) => each === name));
  // A table was missing for the first attempt, and exists now.
  if (mark === undefined && missing.length === 0) return inspect(connections, tables, mustWrite);
  return {
    missing,
    revision: format === '' || missing.length > 0 ? undefined : Number(revision),
    isMarked: mark?.[0]?.[0] === '1',
  };
}

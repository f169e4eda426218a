import { FenceUsageError } from '../errors.ts';
import {
  checkColumns,
  checkMode,
  checkTable,
  type GuardOptions,
  type GuardReport,
  type GuardState,
  noSuchTable,
  parseResourcePattern,
  type RecordedWrites,
  unfencedWrites,
} from '../guard.ts';
import { checkFenceTable, DEFAULT_TABLE, identifier } from '../sql.ts';
import { checkFenceOptions } from '../unknown-option.ts';
import {
  atomically,
  createFenceTable,
  fenceTable as fenceTableStatement,
  hasTable,
  inTransaction,
  literal,
  type SqliteDatabase,
} from './client.ts';
import { createGuardTables, guardTables } from './guard-tables.ts';
import { type GuardedTable, guardTriggers, readMark, triggerNames, triggersOf } from './guard-triggers.ts';
import { oldUnfencedTable, upgradeGuards } from './legacy/guards.ts';

/** Options of `installGuard`. */
export interface SqliteGuardOptions extends GuardOptions {
  /** The table where the fence stores its tokens. Default: `pawl_fence`. */
  readonly fenceTable?: string;
}

/**
 * Installs or changes the guard of a table, in one step. From then on, the guard records or refuses each written row without a
 * current token, from any program.
 *
 * Like all triggers of SQLite, the guard has two gaps. `INSERT OR REPLACE` and `UPDATE OR REPLACE` can delete rows. The guard
 * checks these rows only with `PRAGMA recursive_triggers`. Also, any program can drop the trigger.
 *
 * @param db a connection without an open transaction
 * @throws FenceUsageError if there is no such table or column
 */
export function installGuard(db: SqliteDatabase, options: SqliteGuardOptions): void {
  const { table, fenceTable = DEFAULT_TABLE } = options;
  const { name, triggers } = planGuard(db, options);
  inOneStep(db, table, () => {
    upgradeGuards(db, fenceTable);
    createFenceTable(db, fenceTable);
    for (const statement of [createGuardTables(fenceTable), ...drops(db, name), ...triggers])
      db.exec(statement);
  });
}

/** The statements of {@link installGuard}, with the one that creates the fence. This only reads the database. */
export function guardStatements(db: SqliteDatabase, options: SqliteGuardOptions): string[] {
  const { name, triggers } = planGuard(db, options);
  const { fenceTable: tokens = DEFAULT_TABLE } = options;
  const tables = [fenceTableStatement(tokens), ...createGuardTables(tokens).split(/;\s*/)];
  // The statements may run on another copy of the database, which has the guard already.
  const ofOthers = triggersOf(db).flatMap((each) => (each.on === name ? [] : [each.name]));
  const own = triggerNames(name).filter((each) => !ofOthers.includes(each));
  return [...tables, ...new Set([...drops(db, name), ...own.map(drop)]), ...triggers];
}

function planGuard(db: SqliteDatabase, options: SqliteGuardOptions): { name: string; triggers: string[] } {
  const { table, resource, mode, fenceTable = DEFAULT_TABLE } = options;
  checkFenceOptions(table, options, { table: 1, resource: 1, mode: 1, fenceTable: 1 });
  checkFenceTable(fenceTable);
  checkMode(table, mode);
  const pattern = resource === undefined ? undefined : parseResourcePattern(resource);
  if (resource?.includes('\0')) {
    throw new FenceUsageError(
      table,
      'The resource of a guard must not contain a NUL character, since it is part of a trigger.',
    );
  }
  const guarded = findTable(db, table);
  checkColumns(table, pattern, guarded);
  return { name: guarded.name, triggers: guardTriggers(guarded, fenceTable, mode, resource, pattern) };
}

/**
 * Removes the guard of a table, and the writes that it has recorded. Does nothing if the table has no guard.
 *
 * @throws FenceUsageError if there is no such table
 */
export function removeGuard(
  db: SqliteDatabase,
  options: { readonly table: string; readonly fenceTable?: string },
): void {
  const { table, fenceTable = DEFAULT_TABLE } = options;
  checkFenceOptions(table, options, { table: 1, fenceTable: 1 });
  checkFenceTable(fenceTable);
  const { name } = findTable(db, table);
  const { carried, never, unfenced } = guardTables(fenceTable);
  if (recordTables(db, fenceTable).length === 0) return;
  inOneStep(db, table, () => {
    upgradeGuards(db, fenceTable);
    for (const statement of drops(db, name)) db.exec(statement);
    db.exec(`DELETE FROM ${unfenced} WHERE relation = ${literal(name)}`);
    if (guardsOf(db).length > 0) return;
    for (const each of [carried, never, unfenced]) db.exec(`DROP TABLE ${each}`);
  });
}

/** Lists the guards, and the writes without a current token that they allowed. */
export function guardReport(db: SqliteDatabase, options: { readonly fenceTable?: string } = {}): GuardReport {
  const { fenceTable = DEFAULT_TABLE } = options;
  checkFenceOptions('guard', options, { fenceTable: 1 });
  checkFenceTable(fenceTable);
  const selects = recordTables(db, fenceTable).map((table) => `SELECT * FROM ${table}`);
  if (selects.length === 0) return { guards: [], unfenced: [] };
  const records = db
    .prepare(`${selects.join(' UNION ALL ')} ORDER BY count DESC, relation, operation, statement`)
    .all() as Recorded[];
  return {
    guards: guardsOf(db),
    unfenced: records.map((each) => {
      const query = each.statement === '' ? undefined : each.statement;
      return unfencedWrites(each, { application: undefined, role: undefined, query, row: each.row });
    }),
  };
}

/** The tables in which the guards of a fence record writes. There is none without a guard. */
function recordTables(db: SqliteDatabase, fenceTable: string): string[] {
  const tables = [guardTables(fenceTable).unfenced, oldUnfencedTable(db, fenceTable) ?? []].flat();
  return tables.filter((table) => hasTable(db, table));
}

interface Recorded extends RecordedWrites {
  readonly statement: string;
  readonly row: string;
}

/**
 * Reads the settings of the guards from their triggers. If a table is renamed or dropped, SQLite does the same with its triggers.
 */
function guardsOf(db: SqliteDatabase): GuardState[] {
  const guards = new Map<string, GuardState>();
  for (const { on, sql } of triggersOf(db)) {
    const mark = readMark(sql);
    if (mark !== undefined) guards.set(on, { table: on, ...mark });
  }
  return [...guards.values()];
}

function findTable(db: SqliteDatabase, table: unknown): GuardedTable {
  checkTable(table);
  const found = db
    .prepare(
      "SELECT name, wr AS without_rowid FROM pragma_table_list(?) WHERE schema = 'main' AND type = 'table' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'",
    )
    .get(table) as { name: string; without_rowid: number | bigint } | undefined;
  if (found === undefined) throw noSuchTable(table);
  const columns = db.prepare('SELECT name, pk FROM pragma_table_info(?) ORDER BY cid').all(found.name) as {
    name: string;
    pk: number | bigint;
  }[];
  return {
    name: found.name,
    columns: columns.map(({ name }) => name),
    key:
      Number(found.without_rowid) === 1
        ? columns.filter(({ pk }) => pk > 0).map(({ name }) => name)
        : undefined,
  };
}

/**
 * The statements that drop the triggers of the table's guard. It finds them by their text, because the table may have been renamed
 * since they got their names.
 */
function drops(db: SqliteDatabase, table: string): string[] {
  const own = triggersOf(db).filter(({ on, sql }) => on === table && readMark(sql) !== undefined);
  return own.map(({ name }) => drop(name));
}

function drop(trigger: string): string {
  return `DROP TRIGGER IF EXISTS ${identifier(trigger)}`;
}

function inOneStep(db: SqliteDatabase, table: string, work: () => void): void {
  if (inTransaction(db)) {
    throw new FenceUsageError(
      table,
      'You cannot change a guard inside a transaction. End the transaction first.',
    );
  }
  atomically(db, work);
}

import { identifier } from '../../database/sql.ts';
import { literal, type SqliteDatabase } from '../../database/sqlite.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { columnsOf, fromStored, type GuardSettings, INSERT_ADVICE, toStored } from '../guard.ts';
import { mayWrite, OTHER, reasonFor, tolerateDroppedColumns } from './guard-conditions.ts';
import { guardTables } from './guard-tables.ts';
import type { GuardedTable } from './guarded-table.ts';

type Operation = 'INSERT' | 'UPDATE' | 'DELETE';

/** The format of a guard's triggers and tables. Each trigger has it in its comment. */
const FORMAT = 2;

/** How many columns an audit compares for an UPDATE, because SQLite limits the depth of an expression. */
const MAX_COLUMNS = 200;

/** The suffixes of a guard's trigger names. */
export const ROLES = [
  'insert',
  'update',
  'delete',
  'before_insert',
  'insert_replaces',
  'before_update',
  'update_replaces',
];

export interface Guard {
  readonly table: GuardedTable;
  readonly fenceTable: string;
  readonly settings: GuardSettings;
  /** The name of the trigger for one of {@link ROLES}. */
  nameOf(role: string): string;
}

/**
 * The SQL statements that create a guard's triggers. They run after the write, because a new row may have no key before. If one
 * rejects the write, SQLite undoes the whole statement.
 */
export function guardTriggers(guard: Guard): string[] {
  const { fenceTable, settings } = guard;
  const columns = columnsOf(settings.resources);
  const checkTrigger = (operation: Operation, rows: readonly string[]) => {
    const reasons = rows.map((row) => reasonFor(fenceTable, settings.resources, row));
    const reason = tolerateDroppedColumns(`coalesce(${reasons.join(', ')}, NULL)`, columns);
    const body = rejectOrRecord(guard, operation, reason);
    const isAllowed = rows.map((row) => mayWrite(fenceTable, settings.resources, row)).join(' AND ');
    const when = `NOT (${tolerateDroppedColumns(isAllowed, columns)})`;
    return trigger(guard, operation.toLowerCase(), `AFTER ${operation}`, when, body);
  };
  return [
    // SQLite runs the newest trigger first, so the errors of the triggers below take precedence over these.
    ...replacementTriggers(guard, 'INSERT'),
    ...replacementTriggers(guard, 'UPDATE'),
    ...(settings.allowInsert ? [] : [checkTrigger('INSERT', ['NEW'])]),
    checkTrigger('UPDATE', columns.length > 0 ? ['OLD', 'NEW'] : ['NEW']),
    checkTrigger('DELETE', ['OLD']),
  ];
}

/**
 * `REPLACE` deletes conflicting rows without running their triggers. So a BEFORE trigger records each conflicting row that the
 * transaction may not write. An AFTER trigger, which an upsert or `OR IGNORE` skips, then treats that as an unfenced delete. It
 * first checks that the old row is really gone, because the unique index may have been dropped.
 */
function replacementTriggers(guard: Guard, operation: 'INSERT' | 'UPDATE'): string[] {
  const { table, fenceTable, settings } = guard;
  const { conflicts } = guardTables(fenceTable);
  const named = columnsOf(settings.resources);
  // In this case, whoever may write the new row may also delete any other, so there is nothing to check.
  if (named.length === 0 && !(operation === 'INSERT' && settings.allowInsert)) return [];
  const rowid = table.rowid === undefined ? [] : [[{ name: table.rowid, collation: 'BINARY' }]];
  const keys = [...rowid, ...table.uniques];
  if (keys.length === 0) return [];
  const columns = [...named, ...table.uniques.flat().map(({ name }) => name)];
  const isEqual = (key: (typeof keys)[number], row: string, is = '=') =>
    key
      .map(
        ({ name, collation }) =>
          `${row}.${identifier(name)} ${is} NEW.${identifier(name)} COLLATE ${identifier(collation)}`,
      )
      .join(' AND ');
  const rowsWith = (key: (typeof keys)[number]) =>
    `FROM ${identifier(table.name)} AS ${OTHER} WHERE ${isEqual(key, OTHER)}`;
  const changes = (key: (typeof keys)[number]) =>
    operation === 'INSERT' ? '1' : `NOT (${isEqual(key, 'OLD', 'IS')})`;
  const writer = literal(guard.nameOf(operation.toLowerCase()));
  const forget = `DELETE FROM ${conflicts} WHERE writer = ${writer};`;
  // Before an insert, a generated rowid is -1.
  const newRowid = (index: number) => (index < rowid.length ? `NEW.${table.rowid}` : 'NULL');
  const notes = keys.map((key, index) => {
    const reason = `(SELECT ${reasonFor(fenceTable, settings.resources, OTHER)} ${rowsWith(key)} AND ${changes(key)})`;
    return `INSERT INTO ${conflicts} SELECT ${writer}, ${index}, ${newRowid(index)}, reason
  FROM (SELECT ${tolerateDroppedColumns(reason, columns)} AS reason) WHERE reason IS NOT NULL;`;
  });
  const isReplaced = keys.map(
    (key, index) =>
      `WHEN ${index} THEN n.new_rowid IS ${newRowid(index)} AND (SELECT count(*) ${rowsWith(key)}) = 1`,
  );
  const reason = tolerateDroppedColumns(
    `(SELECT n.reason FROM ${conflicts} AS n WHERE n.writer = ${writer} AND CASE n.unique_key ${isReplaced.join(' ')} END)`,
    columns,
  );
  const when = operation === 'INSERT' ? '1' : tolerateDroppedColumns(keys.map(changes).join(' OR '), columns);
  const role = operation.toLowerCase();
  return [
    trigger(guard, `before_${role}`, `BEFORE ${operation}`, when, [forget, ...notes].join('\n')),
    trigger(
      guard,
      `${role}_replaces`,
      `AFTER ${operation}`,
      `${when} AND ${reason} IS NOT NULL`,
      `${rejectOrRecord(guard, 'DELETE', reason, 'NEW')}\n${forget}`,
    ),
  ];
}

/** A comment in each trigger stores the settings of the guard, and how many unique indexes it knows. */
function trigger(
  { table, settings, nameOf }: Guard,
  role: string,
  event: string,
  when: string,
  body: string,
): string {
  const mark = JSON.stringify({ format: FORMAT, ...toStored(settings), uniques: table.uniques.length });
  return `CREATE TRIGGER ${identifier(nameOf(role))} ${event} ON ${identifier(table.name)}
WHEN ${when} /*pawl ${mark.replaceAll('*/', '*\\/')}*/
BEGIN
${body}
END`;
}

/** All triggers of the database, also those of the user. */
export function triggersOf(db: SqliteDatabase): { name: string; on: string; sql: string }[] {
  return db
    .prepare(`SELECT name, tbl_name AS "on", sql FROM sqlite_master WHERE type = 'trigger' ORDER BY tbl_name`)
    .all() as { name: string; on: string; sql: string }[];
}

/**
 * Reads the settings of a guard from the SQL text of a trigger. `undefined` if the trigger does not belong to a guard.
 *
 * @throws FenceUsageError if the guard has a higher format
 */
export function readMark(sql: string): { settings: GuardSettings; uniques: number | undefined } | undefined {
  const [, text] = /\/\*pawl (\{.*?\})\*\/\n/s.exec(sql) ?? [];
  if (text === undefined) return undefined;
  const { format, uniques, ...stored } = JSON.parse(text);
  if (format > FORMAT) {
    throw new FenceUsageError(
      'guard',
      `A guard has format ${format}, but this Pawl only reads up to ${FORMAT}. Upgrade Pawl.`,
    );
  }
  return { settings: fromStored(stored), uniques };
}

/**
 * The SQL statements that reject or record a write. They first insert a probe row into the audit table, and do nothing if it
 * doesn't appear. A migration bypasses the guard with a temporary trigger that ignores such inserts, because a trigger can't
 * see any other per-connection state.
 */
function rejectOrRecord(
  guard: Guard,
  operation: Operation,
  reason: string,
  row = operation === 'DELETE' ? 'OLD' : 'NEW',
): string {
  const { unfenced } = guardTables(guard.fenceTable);
  const probed = `(SELECT p.reason FROM ${unfenced} AS p WHERE p.relation = '')`;
  return `INSERT INTO ${unfenced} VALUES ('', '', ${reason}, '', '', 0, 0, 0);
${guard.settings.mode === 'enforce' ? rejectWrite(guard, operation, probed) : record(guard, operation, probed, row)}
DELETE FROM ${unfenced} WHERE relation = '';`;
}

/** The SQL statement that rejects a write. `RAISE` needs a constant message, so each reason has its own. */
function rejectWrite(
  { table, settings: { resources } }: Guard,
  operation: Operation,
  reason: string,
): string {
  const needs = resources.length === 0 ? '' : ` where it needs that of "${resources.join('" or "')}"`;
  const raise = (what: string, fix: string) =>
    `RAISE(ABORT, ${literal(`${table.name} is fenced and refused this ${operation}: its transaction carries ${what}${needs}. ${fix}`)})`;
  const name = resources.length === 1 ? `'${resources[0]}'` : 'RESOURCE';
  const fix = [
    `To fix it, acquire the lock and write in fence.transaction(${name}, lease, …) of pawl/fences/sqlite.`,
    ...(operation === 'INSERT' ? [INSERT_ADVICE] : []),
    'A migration or backfill can bypass the guard: see docs/reference/guards.md#migrations.',
  ].join(' ');
  return `SELECT CASE ${reason}
  WHEN 'no token' THEN ${raise('no token', fix)}
  WHEN 'stale token' THEN ${raise('a stale token', 'Stop, and acquire the lock again.')}
  WHEN 'token of another resource' THEN ${raise('only the token of another resource', fix)} END;`;
}

const NOW_MS = "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)";

/**
 * The SQL statements that record a write. They do not use `ON CONFLICT`. If the write itself has an `OR …` clause, SQLite would
 * use that clause in the trigger instead.
 */
function record({ table, fenceTable }: Guard, operation: Operation, reason: string, row: string): string {
  const { unfenced } = guardTables(fenceTable);
  // The record must not fail the write. So replace NULL, which a column named rowid can have, and bytes, which JSON cannot
  // contain.
  const key =
    table.key === undefined
      ? `coalesce(${row}.rowid, '')`
      : `json_array(${table.key.map((column) => withoutBytes(`${row}.${identifier(column)}`)).join(', ')})`;
  const statement = operation === 'UPDATE' ? changedColumns(table.columns) : "''";
  const same = `relation = ${literal(table.name)} AND operation = '${operation}' AND reason = ${reason} AND statement = ${statement}`;
  return `INSERT INTO ${unfenced} (relation, operation, reason, statement, row, count, first_ms, last_ms)
  SELECT ${literal(table.name)}, '${operation}', ${reason}, ${statement}, '', 0, ${NOW_MS}, 0
  WHERE ${reason} IS NOT NULL AND NOT EXISTS (SELECT 1 FROM ${unfenced} WHERE ${same});
UPDATE ${unfenced} SET count = count + 1, row = ${key}, last_ms = ${NOW_MS} WHERE ${same};`;
}

function withoutBytes(value: string): string {
  return `CASE typeof(${value}) WHEN 'blob' THEN hex(${value}) ELSE ${value} END`;
}

/**
 * An SQL expression that lists the changed columns of an UPDATE: `UPDATE a, b`. A trigger in SQLite cannot see the statement
 * itself.
 */
function changedColumns(columns: readonly string[]): string {
  const listed = columns.slice(0, MAX_COLUMNS);
  const changed = listed.map(
    (column) =>
      `CASE WHEN OLD.${identifier(column)} IS NOT NEW.${identifier(column)} THEN ${literal(`, ${column}`)} ELSE '' END`,
  );
  return tolerateDroppedColumns(`'UPDATE ' || substr(${changed.join(' || ')}, 3)`, listed);
}

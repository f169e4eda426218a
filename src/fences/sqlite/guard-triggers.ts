import { FenceUsageError } from '../errors.ts';
import { columnsOf, type GuardMode, type PatternPart } from '../guard.ts';
import { identifier } from '../sql.ts';
import { literal, type SqliteDatabase } from './client.ts';
import { guardTables } from './guard-tables.ts';

export interface GuardedTable {
  readonly name: string;
  readonly columns: readonly string[];
  /** The columns of the primary key. `undefined` if the table has a rowid. */
  readonly key: readonly string[] | undefined;
}

const OPERATIONS = ['INSERT', 'UPDATE', 'DELETE'] as const;
type Operation = (typeof OPERATIONS)[number];

/** The format of a guard's triggers and tables. Each trigger has it in its comment. */
const FORMAT = 2;

/** How many columns a record of an UPDATE looks at. SQLite limits the depth of an expression. */
const MOST_COLUMNS = 200;

export function triggerNames(table: string): string[] {
  return OPERATIONS.map((operation) => triggerName(table, operation));
}

function triggerName(table: string, operation: string): string {
  return `pawl_guard_${table}_${operation.toLowerCase()}`;
}

/**
 * The SQL statements that create the triggers of a guard. The triggers run after the write, because a new row may have no key
 * before. If a trigger refuses the write, SQLite undoes the whole statement. An SQL comment in each trigger stores the settings
 * of the guard.
 */
export function guardTriggers(
  table: GuardedTable,
  fenceTable: string,
  mode: GuardMode,
  resource: string | undefined,
  pattern: readonly PatternPart[] | undefined,
): string[] {
  return OPERATIONS.map((operation) => {
    const perRow = columnsOf(pattern ?? []).length > 0;
    const both = operation === 'UPDATE' && perRow ? ['OLD', 'NEW'] : [operation === 'DELETE' ? 'OLD' : 'NEW'];
    const covered = both.map((row) => isCovered(fenceTable, resourceValue(pattern, row)));
    const reason = reasonExpression(
      fenceTable,
      both.map((row) => resourceValue(pattern, row)),
    );
    const body =
      mode === 'enforce'
        ? refuse(table.name, operation, resource, reason)
        : record(table, fenceTable, operation, reason);
    return `CREATE TRIGGER ${identifier(triggerName(table.name, operation))} AFTER ${operation} ON ${identifier(table.name)}
WHEN NOT (${covered.join(' AND ')}) ${mark(mode, resource)}
BEGIN
${body}
END`;
  });
}

function mark(mode: GuardMode, resource: string | undefined): string {
  return `/*pawl ${JSON.stringify({ format: FORMAT, mode, resource }).replaceAll('*/', '*\\/')}*/`;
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
export function readMark(sql: string): { mode: GuardMode; resource: string | undefined } | undefined {
  const [, text] = /\/\*pawl (\{.*?\})\*\/\n/s.exec(sql) ?? [];
  if (text === undefined) return undefined;
  const { format, mode, resource } = JSON.parse(text);
  if (format > FORMAT) {
    throw new FenceUsageError(
      'guard',
      `A guard has format ${format}, but this Pawl only reads up to ${FORMAT}. Upgrade Pawl.`,
    );
  }
  return { mode, resource };
}

/**
 * An SQL expression for the resource whose token a write needs. Its value is NULL if no token allows the write. `undefined` if
 * the token of any resource is enough.
 */
function resourceValue(pattern: readonly PatternPart[] | undefined, row: string): string | undefined {
  return pattern
    ?.map((part) => {
      if ('text' in part) return literal(part.text);
      // Without the cast, SQLite would compare numbers, and "01" would equal 1.
      const value = `CAST(${row}.${identifier(part.column)} AS TEXT)`;
      if (part.end === undefined) return value;
      const end = literal(part.end);
      return `CASE WHEN instr(${value} || ${end}, ${end}) > length(${value}) THEN ${value} END`;
    })
    .join(' || ');
}

function isCovered(fenceTable: string, resource: string | undefined): string {
  const { carried } = guardTables(fenceTable);
  return (
    `EXISTS (SELECT 1 FROM ${carried} AS c JOIN ${fenceTable} AS f ON f.resource = c.resource ` +
    `WHERE c.token >= f.token${resource === undefined ? '' : ` AND c.resource = ${resource}`})`
  );
}

/** An SQL expression that says why a write has no current token. @param resources the resources whose tokens the write needs */
function reasonExpression(fenceTable: string, resources: readonly (string | undefined)[]): string {
  const { carried } = guardTables(fenceTable);
  const others = resources.flatMap((resource) =>
    resource === undefined
      ? []
      : [
          `WHEN NOT EXISTS (SELECT 1 FROM ${carried} WHERE resource = ${resource}) THEN 'token of another resource'`,
        ],
  );
  return [
    `CASE WHEN NOT EXISTS (SELECT 1 FROM ${carried}) THEN 'no token'`,
    ...others,
    "ELSE 'stale token' END",
  ].join(' ');
}

/** The SQL statement that refuses a write. SQLite needs a constant text for an error, so each reason has its own text. */
function refuse(table: string, operation: Operation, resource: string | undefined, reason: string): string {
  const say = (what: string, fix: string) =>
    `RAISE(ABORT, ${literal(`${table} is fenced and refused this ${operation}: its transaction carries ${what}${resource === undefined ? '' : ` where it needs that of "${resource}"`}. ${fix}`)})`;
  const name = resource === undefined ? 'RESOURCE' : `'${resource}'`;
  const fix =
    `To fix it, acquire the lock and write in fence.transaction(${name}, lease, …) of pawl/fences/sqlite. ` +
    `To let such writes pass and only record them: pawl fence install --table ${table} --audit`;
  return `SELECT CASE ${reason}
  WHEN 'no token' THEN ${say('no token', fix)}
  WHEN 'stale token' THEN ${say('a stale token', 'Stop, and acquire the lock again.')}
  ELSE ${say('only the token of another resource', fix)} END;`;
}

const NOW_MS = "CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)";

/**
 * The SQL statements that record a write. They do not use `ON CONFLICT`. If the write itself has an `OR …` clause, SQLite would
 * use that clause in the trigger instead.
 */
function record(table: GuardedTable, fenceTable: string, operation: Operation, reason: string): string {
  const { unfenced } = guardTables(fenceTable);
  const row = operation === 'DELETE' ? 'OLD' : 'NEW';
  // The record must not fail the write. So replace NULL, which a column named rowid can have, and bytes, which JSON cannot
  // contain.
  const key =
    table.key === undefined
      ? `coalesce(${row}.rowid, '')`
      : `json_array(${table.key.map((column) => withoutBytes(`${row}.${identifier(column)}`)).join(', ')})`;
  const statement = operation === 'UPDATE' ? changedColumns(table.columns) : "''";
  const same = `relation = ${literal(table.name)} AND operation = '${operation}' AND reason = ${reason} AND statement = ${statement}`;
  return `INSERT INTO ${unfenced} (relation, operation, reason, statement, row, count, first_ms, last_ms)
  SELECT ${literal(table.name)}, '${operation}', ${reason}, ${statement}, '', 0, ${NOW_MS}, 0 WHERE NOT EXISTS (SELECT 1 FROM ${unfenced} WHERE ${same});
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
  const changed = columns
    .slice(0, MOST_COLUMNS)
    .map(
      (column) =>
        `CASE WHEN OLD.${identifier(column)} IS NOT NEW.${identifier(column)} THEN ${literal(`, ${column}`)} ELSE '' END`,
    );
  return `('UPDATE ' || substr(${changed.join(' || ')}, 3))`;
}

import { identifier } from '../../database/sql.ts';
import { literal } from '../../database/sqlite.ts';
import { type PatternPart, parseResourcePattern } from '../guard.ts';
import { guardTables } from './guard-tables.ts';

/** The name under which a trigger reads a row of its own table, beside `OLD` and `NEW`. */
export const OTHER = 'pawl_other';

/** An SQL expression that says why the transaction may not write a row. It is NULL if it may. */
export function reasonFor(fenceTable: string, resources: readonly string[], row: string): string {
  const { carried } = guardTables(fenceTable);
  const names = namesOf(resources, row);
  const isOwn = names.length === 0 ? '1' : `c.resource IN (${names.join(', ')})`;
  return `nullif(coalesce((SELECT CASE max(c.token >= f.token) WHEN 1 THEN '' WHEN 0 THEN 'stale token' END
    FROM ${carriedAndStored(fenceTable)} WHERE ${isOwn}),
    CASE WHEN EXISTS (SELECT 1 FROM ${carried}) THEN 'token of another resource' ELSE 'no token' END), '')`;
}

/**
 * An SQL condition that is true exactly when {@link reasonFor} is NULL, and much cheaper to evaluate for every row. For an `IN`
 * whose list depends on the row, SQLite builds a temporary index each time, so this looks up one name after another instead.
 */
export function mayWrite(fenceTable: string, resources: readonly string[], row: string): string {
  const names = namesOf(resources, row);
  const lookups = (names.length === 0 ? ['1'] : names.map((name) => `c.resource = ${name}`)).map(
    (isOwn) =>
      `WHEN EXISTS (SELECT 1 FROM ${carriedAndStored(fenceTable)} WHERE ${isOwn} AND c.token >= f.token) THEN 1`,
  );
  return `CASE ${lookups.join('\n    ')} ELSE 0 END`;
}

/** With CROSS JOIN, the planner never begins with the fence's table, which can be long. */
function carriedAndStored(fenceTable: string): string {
  return `${guardTables(fenceTable).carried} AS c CROSS JOIN ${fenceTable} AS f ON f.resource = c.resource`;
}

/** SQL expressions for the resources whose tokens allow a write to the row. */
function namesOf(resources: readonly string[], row: string): string[] {
  const names = resources.flatMap((resource) =>
    [asText, asDigits].map((format) => resourceValue(parseResourcePattern(resource), row, format)),
  );
  return [...new Set(names)];
}

/**
 * Lets a migration drop columns that a trigger refers to, which SQLite would otherwise reject. It wraps the expression in
 * subqueries with rows of NULLs, to which a dropped column then resolves.
 *
 * Each row gets its own subquery. Joining them in one `FROM` would make SQLite fill a temporary table for every written row.
 * Don't nest much deeper: the parser of SQLite 3.40 has a fixed stack, and the deepest trigger leaves room for nine more
 * parentheses.
 */
export function tolerateDroppedColumns(expression: string, columns: readonly string[]): string {
  if (columns.length === 0) return expression;
  const nulls = [...new Set(columns)].map((column) => `NULL AS ${identifier(column)}`).join(', ');
  const rows = ['OLD', 'NEW', OTHER].filter((row) => expression.includes(`${row}.`));
  return rows.reduce(
    (inner, row) => `(SELECT ${inner} FROM (SELECT ${nulls}) AS ${row})`,
    `(SELECT ${expression})`,
  );
}

/** An SQL expression for the resource whose token a write needs. Its value is NULL if no token allows the write. */
function resourceValue(
  pattern: readonly PatternPart[],
  row: string,
  format: (column: string) => string,
): string {
  return pattern
    .map((part) => {
      if ('text' in part) return literal(part.text);
      const value = format(`${row}.${identifier(part.column)}`);
      if (part.end === undefined) return value;
      const end = literal(part.end);
      return `CASE WHEN instr(${value} || ${end}, ${end}) > length(${value}) THEN ${value} END`;
    })
    .join(' || ');
}

/** Without the cast, SQLite would compare numbers, and "01" would equal 1. */
function asText(column: string): string {
  return `CAST(${column} AS TEXT)`;
}

/** Like {@link asText}, but 16 bytes give their UUID, and other bytes their hexadecimal digits. */
function asDigits(column: string): string {
  const groups = ['1, 4', '5, 2', '7, 2', '9, 2', '11'].map((range) => `hex(substr(${column}, ${range}))`);
  return `CASE WHEN typeof(${column}) <> 'blob' THEN ${asText(column)}
      WHEN length(${column}) = 16 THEN lower(${groups.join(" || '-' || ")}) ELSE lower(hex(${column})) END`;
}

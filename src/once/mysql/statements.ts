import { databaseError } from '../../adapters/errors.ts';
import type { SqlStatements } from '../../adapters/sql.ts';
import { formatComment } from '../../database/format.ts';
import { hex } from '../../database/sql.ts';
import { HASHED_NOTE, hashInNote } from '../sql/note.ts';
import { RESULT_PREFIX, resultIn, unconfirmedError } from '../sql/responses.ts';
import { DEFAULT_TABLE, REVISION } from '../sql/table.ts';
import { keyTooLong } from '../store-arguments.ts';
import { HASH_COLUMN } from './hash-column.ts';

/* MariaDB's EMPTY_STRING_IS_NULL mode reads `''` as NULL, so all statements write an empty string as `X''`. */

/** The time in ms since 1970, whatever the connection's time zone. */
export const NOW = `TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(3)) DIV 1000`;
export const ENDED = `CONCAT('@', ${NOW})`;
/** The `input_hash` of a run that finishes now. Assign it before `value`, because MySQL's assignments see each other. */
export const KEPT_HASH = `IF(value LIKE ${HASHED_NOTE}, CONCAT(${hashInNote('value')}, ${ENDED}), NULL)`;
export const IS_OVER = `(until_ms <= ${NOW}) IS TRUE`;
/** InnoDB's longest key, in bytes. */
const MAX_KEY_BYTES = 3072;
/** Overrides the server's `sql_select_limit`, which would silently drop rows. */
export const ALL_ROWS = 'LIMIT 4294967295';

/** One statement that creates the table for `once` in MySQL. It is idempotent. */
export function mysqlOnceSql(table = DEFAULT_TABLE): string {
  return `CREATE TABLE IF NOT EXISTS ${table}
  (id VARBINARY(${MAX_KEY_BYTES}) PRIMARY KEY, run BLOB NOT NULL, done INT NOT NULL, value LONGBLOB NOT NULL, until_ms BIGINT, ${HASH_COLUMN})
  ENGINE = InnoDB ROW_FORMAT = DYNAMIC COMMENT = '${formatComment(REVISION)}'
  SELECT X'' AS id, CAST(${NOW} AS BINARY) AS run, 1 AS done, X'' AS value;`;
}

export type Select = (columns: readonly string[], where: string, from?: string) => Promise<string[][]>;

/**
 * Reads each row as one hexadecimal string, which no library or character set alters. An extra `end` row proves that the
 * result really came from the database.
 */
export async function selectTexts(
  table: string,
  read: SqlStatements['rows'],
  columns: readonly string[],
  where: string,
  from = table,
): Promise<string[][]> {
  const texts = columns.map((column) => `HEX(CAST(${column} AS BINARY))`).join(", ' ', ");
  const rows = await read(
    `SELECT CONCAT('${RESULT_PREFIX}', ${texts}) AS fields FROM ${from} WHERE ${where} UNION ALL SELECT '${RESULT_PREFIX}end' ${ALL_ROWS}`,
  );
  const responses = Array.isArray(rows) ? rows.map((row) => resultIn(table, [row])) : [];
  if (!responses.includes('end')) throw unconfirmedError(table);
  return responses
    .filter((response) => response !== 'end')
    .sort()
    .map((response) => response.split(' ').map((digits) => Buffer.from(digits, 'hex').toString()));
}

export function untilOf(keepMs: number | null | undefined): string {
  return keepMs === undefined || keepMs === null ? 'NULL' : `${NOW} + ${Number(keepMs)}`;
}

/** An SQL condition for the record of a run that has no result yet. */
export function matchesRun(key: string, run: string): string {
  return `id = ${idOf(key)} AND run = X'${hex(run)}' AND done = 0`;
}

export function idOf(key: string): string {
  const digits = hex(key);
  if (digits.length <= 2 * MAX_KEY_BYTES) return `X'${digits}'`;
  throw keyTooLong(key, `A key can have at most ${MAX_KEY_BYTES} bytes in MySQL`);
}

/** @returns `undefined` if the table does not exist */
export async function commentOf(client: SqlStatements, table: string): Promise<string | undefined> {
  const [name, database] = table.split('.').reverse();
  const lookup = `SELECT CONCAT_WS(' ', '${RESULT_PREFIX.trim()}', COUNT(*), MAX(CAST(table_comment AS CHAR))) AS state FROM information_schema.tables
    WHERE table_schema = ${database === undefined ? 'DATABASE()' : `'${database}'`} AND table_name = '${name}'`;
  const state = resultIn(table, await client.rows(lookup));
  return state === '0' ? undefined : state;
}

/** MariaDB rejects a `DELETE` with an index hint if `sql_safe_updates` is on (1175), and any hint on a view (1176). */
const HINT_REJECTED = [1175, 1176];

/** Runs a write with an index hint if the server accepts one. Without it, a write to a large part of the table locks all of it. */
export function withKeyHint(write: (hint: string) => Promise<number>): Promise<number> {
  return write('FORCE INDEX (PRIMARY)').catch((error) => {
    if (!HINT_REJECTED.includes(databaseError(error).errno)) throw error;
    return write('');
  });
}

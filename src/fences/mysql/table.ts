import { databaseError } from '../../adapters/errors.ts';
import type { RunOutside } from '../../adapters/sql.ts';
import { formatComment } from '../../database/format.ts';
import { retryOnDeadlock } from '../../database/mysql.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { withoutQuery } from '../../runtime/query-text.ts';
import { DEFAULT_TABLE } from '../sql.ts';

export const MAX_NAME = 2048;
/**
 * The empty name. Its row stores the lowest token that is still allowed after `forget`. It is written in hexadecimal
 * because MariaDB's `EMPTY_STRING_IS_NULL` mode would read `''` as NULL.
 */
export const LOWEST = "X''";
/** Error numbers: the user lacks a privilege. */
const NOT_ALLOWED = [1044, 1142];
/**
 * Error numbers: the server doesn't allow `CREATE TABLE … SELECT`. That applies to TiDB, and to MySQL before 8.0.21
 * with GTIDs: https://dev.mysql.com/doc/refman/8.0/en/replication-gtids-restrictions.html
 */
const NO_CREATE_SELECT = [1786, 1105, 1235];

function definition(table: string): string {
  // Names are stored as bytes. Many collations ignore trailing spaces, so with a text column, `a` and `a ` could share
  // a row.
  const columns = `resource VARBINARY(${MAX_NAME}) PRIMARY KEY, token BIGINT NOT NULL`;
  // The server's default row format may be `COMPACT`, which limits keys to 767 bytes.
  return `CREATE TABLE IF NOT EXISTS ${table} (${columns}) ENGINE = InnoDB ROW_FORMAT = DYNAMIC COMMENT = '${formatComment()}'`;
}

export function lowestRow(table: string): string {
  return `INSERT IGNORE INTO ${table} (resource, token) VALUES (${LOWEST}, 0)`;
}

/** The statements that create the table of a fence. They change nothing if it exists. */
export function tableStatements(table: string): string[] {
  return [definition(table), lowestRow(table)];
}

/**
 * Creates the table and its {@link LOWEST} row in one statement, so that no concurrent check finds the row missing and
 * concludes that tokens were lost. If the server doesn't allow that, this creates only the table.
 *
 * @returns whether the table has the row
 */
export async function createTable(table: string, run: RunOutside): Promise<boolean> {
  const create = (rest: string) => retryOnDeadlock(() => run(definition(table) + rest));
  try {
    return await create(` SELECT ${LOWEST} AS resource, 0 AS token`).then(
      () => true,
      (error) =>
        NO_CREATE_SELECT.includes(databaseError(error).errno)
          ? create('').then(() => false)
          : Promise.reject(error),
    );
  } catch (error) {
    throw explainMissingPrivileges(table, error);
  }
}

export function explainMissingPrivileges(table: string, cause: unknown): unknown {
  if (!NOT_ALLOWED.includes(databaseError(cause).errno)) return cause;
  // `pawl migrate` only prepares the default fence.
  const migrate =
    table === DEFAULT_TABLE
      ? 'Run "pawl migrate" or call mysqlFence().migrate'
      : `Call mysqlFence({ table: '${table}' }).migrate`;
  return new FenceUsageError(
    table,
    `This database user may not create or use the table ${table} (${withoutQuery(databaseError(cause).message)}). ` +
      `${migrate} as a user that may. Then grant SELECT, INSERT and UPDATE on the table.`,
    { cause },
  );
}

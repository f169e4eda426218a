import { databaseError } from '../../adapters/errors.ts';
import type { RunOutside } from '../../adapters/sql.ts';
import { FenceUsageError } from '../errors.ts';
import { formatComment } from '../format.ts';
import { despiteDeadlocks } from './client.ts';

export const LONGEST_NAME = 2048;
/** The name of the row with the lowest token that `forget` still allows. With `EMPTY_STRING_IS_NULL`, `''` would be NULL. */
export const FLOOR = "X''";
/** Error numbers: the account lacks a right. */
const NOT_ALLOWED = [1044, 1142];
/** Error numbers: the server has no `CREATE TABLE … SELECT`. These are MySQL before 8.0.21 with GTIDs, and TiDB. */
const NO_CREATE_SELECT = [1786, 1105, 1235];

function definition(table: string): string {
  // The column for names has bytes, not text. MySQL ignores spaces at the end of texts, so two resources could share one row.
  const columns = `resource VARBINARY(${LONGEST_NAME}) PRIMARY KEY, token BIGINT NOT NULL`;
  // The server's default may be `COMPACT`, whose keys end at 767 bytes.
  return `CREATE TABLE IF NOT EXISTS ${table} (${columns}) ENGINE = InnoDB ROW_FORMAT = DYNAMIC COMMENT = '${formatComment()}'`;
}

export function floorRow(table: string): string {
  return `INSERT IGNORE INTO ${table} (resource, token) VALUES (${FLOOR}, 0)`;
}

/** The statements that create the table of a fence. They change nothing if it exists. */
export function tableStatements(table: string): string[] {
  return [definition(table), floorRow(table)];
}

/**
 * Creates the table. If the server can, that is one statement, so that no check finds the table without its first row.
 *
 * @returns whether the table has this row
 */
export async function createTable(table: string, run: RunOutside): Promise<boolean> {
  const create = (rest: string) => despiteDeadlocks(() => run(definition(table) + rest));
  try {
    return await create(` SELECT ${FLOOR} AS resource, 0 AS token`).then(
      () => true,
      (error) =>
        NO_CREATE_SELECT.includes(databaseError(error).errno)
          ? create('').then(() => false)
          : Promise.reject(error),
    );
  } catch (error) {
    throw orLacksRights(table, error);
  }
}

export function orLacksRights(table: string, cause: unknown): unknown {
  if (!NOT_ALLOWED.includes(databaseError(cause).errno)) return cause;
  return new FenceUsageError(
    table,
    `The account may not create or use the table ${table} (${databaseError(cause).message}). Call mysqlFence().migrate with an account that may. ` +
      'Then grant SELECT, INSERT and UPDATE on the table.',
    { cause },
  );
}

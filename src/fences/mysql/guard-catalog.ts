import { has } from '../../adapters/adapter.ts';
import { databaseError } from '../../adapters/errors.ts';
import type { MysqlClient } from '../../adapters/mysql2.ts';
import { hex, textsOf } from '../../database/sql.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { checkTable, noSuchTable } from '../guard.ts';
import { checkFenceTable } from '../sql.ts';
import { keepsOldTokens, type Mark, readMark } from './guard-triggers.ts';

/* What the installation and the report of guards read about tables and triggers. */

/**
 * MySQL allows 64 characters in a name, and guards add up to nine to the fence's table name, as in
 * `pawl_fence$unfenced`.
 */
const MAX_FENCE_TABLE_LENGTH = 55;
const NO_SUCH_TABLE = 1146;

export function checkGuardedFence(fenceTable: string): void {
  checkFenceTable(fenceTable);
  if (fenceTable.length <= MAX_FENCE_TABLE_LENGTH) return;
  throw new FenceUsageError(
    fenceTable,
    `With guards, the name of a fence's table can have at most ${MAX_FENCE_TABLE_LENGTH} characters.`,
  );
}

export function checkClient(table: string, client: unknown): void {
  if (has(client, 'query', 'escapeId') && !has(client, 'promise')) return;
  throw new FenceUsageError(
    table,
    'Guards in MySQL need a pool or a connection from mysql2/promise. Or run: pawl fence install',
  );
}

export async function findTable(client: MysqlClient, table: unknown) {
  checkTable(table);
  // `information_schema` may compare names case-insensitively, but whether case matters depends on
  // `lower_case_table_names`.
  const same = `(CAST(t.TABLE_NAME AS BINARY) = X'${hex(table)}' OR (@@lower_case_table_names > 0 AND CAST(LOWER(t.TABLE_NAME) AS BINARY) = X'${hex(table.toLowerCase())}'))`;
  const [[name, engine] = []] = await select(
    client,
    ['t.TABLE_NAME', 't.ENGINE'],
    `FROM information_schema.TABLES t WHERE t.TABLE_SCHEMA = DATABASE() AND t.TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND ${same}`,
  );
  if (name === undefined) throw noSuchTable(table);
  return { name, engine, columns: await columnsOfTable(client, name) };
}

export async function columnsOfTable(client: MysqlClient, name: string): Promise<string[]> {
  const columns = await select(
    client,
    ['COLUMN_NAME'],
    `FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = DATABASE() AND CAST(TABLE_NAME AS BINARY) = X'${hex(name)}' ORDER BY ORDINAL_POSITION`,
  );
  return columns.flat();
}

interface InstalledTrigger extends Mark {
  readonly name: string;
  /** The trigger's table. */
  readonly on: string;
  /** See {@link keepsOldTokens}. */
  readonly keepsOldTokens: boolean;
}

/** Lists Pawl's triggers. It recognizes them by their body, which still works after their table has been renamed. */
export async function triggersOf(client: MysqlClient): Promise<InstalledTrigger[]> {
  const rows = await select(
    client,
    ['TRIGGER_NAME', 'EVENT_OBJECT_TABLE', 'ACTION_STATEMENT', 'SQL_MODE'],
    'FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = DATABASE() ORDER BY EVENT_OBJECT_TABLE',
  );
  return rows.flatMap(([name = '', on = '', body = '', sqlMode = '']) => {
    const mark = readMark(body);
    return mark === undefined ? [] : [{ ...mark, name, on, keepsOldTokens: keepsOldTokens(body, sqlMode) }];
  });
}

/**
 * Reads values as strings, with NULL as an empty string. They travel in hexadecimal, so the client's settings for types
 * and character sets can't change them.
 */
export async function select(
  client: MysqlClient,
  values: readonly string[],
  rest: string,
): Promise<string[][]> {
  // MariaDB's `EMPTY_STRING_IS_NULL` would read `''` as NULL.
  const columns = values.map((value) => `HEX(COALESCE(CAST(${value} AS BINARY), X''))`);
  const [rows] = await client.query(`SELECT CONCAT(${columns.join(", ' ', ")}) AS found ${rest}`);
  return (rows as Record<string, unknown>[]).map((row) =>
    (textsOf('guard', [row])[0] ?? '').split(' ').map((digits) => Buffer.from(digits, 'hex').toString()),
  );
}

export function ignoreMissingTable(error: unknown): undefined {
  if (databaseError(error).errno !== NO_SUCH_TABLE) throw error;
}

import type { SqlHandle } from '../../adapters/sql.ts';
import { FenceUsageError } from '../errors.ts';
import { formatComment } from '../format.ts';
import { QUALIFIED_NAME } from '../sql.ts';
import type { BeginOptions, OnceState } from './store.ts';

/** SQL statements with a `?` for each parameter. */
export interface OnceStatements {
  readonly create: string;
  /** Parameters: key, run, runMs, takeOver (1 or 0). Returns the column `runs`, or no row if the effect may not start. */
  readonly begin: string;
  /** Parameter: key. Returns the columns of {@link OnceRow}. */
  readonly look: string;
  /** Parameters: key, value, keepMs (NULL: for ever). Returns the column `value`, or no row if there already was a result. */
  readonly finish: string;
  /** Parameters: key, run. */
  readonly forget: string;
  /** Parameters: key, run. */
  readonly giveUp: string;
  readonly unfinished: string;
  readonly deleteExpired: string;
}

/**
 * The SQL statements for SQLite and Postgres. The column `until` has a time in ms since 1970. While the effect runs, it is the
 * time after which the effect counts as crashed. Later, it is the time until which the result is kept.
 *
 * @param now an SQL expression for the present time, in ms since 1970
 */
export function onceStatements(table: string, now: string): OnceStatements {
  checkOnceTable(table);
  const alias = 'old';
  return {
    create: `CREATE TABLE IF NOT EXISTS ${table}
      (key TEXT PRIMARY KEY, run TEXT NOT NULL, runs INTEGER NOT NULL, done INTEGER NOT NULL, value TEXT, until BIGINT /* ${formatComment()} */)`,
    begin: `INSERT INTO ${table} AS ${alias} (key, run, runs, done, until) VALUES (?, ?, 1, 0, ${now} + ?)
      ON CONFLICT (key) DO UPDATE SET run = excluded.run, until = excluded.until, done = 0, value = NULL,
        runs = CASE WHEN ${alias}.done = 1 THEN 1 ELSE ${alias}.runs + 1 END
      WHERE ${alias}.until <= ${now} AND (${alias}.done = 1 OR ? = 1)
      RETURNING runs`,
    look: `SELECT run, done, value, CASE WHEN until <= ${now} THEN 1 ELSE 0 END AS over FROM ${table} WHERE key = ?`,
    finish: `INSERT INTO ${table} AS ${alias} (key, run, runs, done, value, until) VALUES (?, '', 1, 1, ?, ${now} + ?)
      ON CONFLICT (key) DO UPDATE SET done = 1, value = excluded.value, until = excluded.until WHERE ${alias}.done = 0
      RETURNING value`,
    forget: `DELETE FROM ${table} WHERE key = ? AND run = ? AND done = 0`,
    giveUp: `UPDATE ${table} SET until = ${now} WHERE key = ? AND run = ? AND done = 0`,
    unfinished: `SELECT key, run FROM ${table} WHERE done = 0 AND until <= ${now} ORDER BY key`,
    deleteExpired: `DELETE FROM ${table} WHERE done = 1 AND until <= ${now}`,
  };
}

/** @throws FenceUsageError */
export function checkOnceTable(table: unknown): void {
  if (typeof table === 'string' && QUALIFIED_NAME.test(table)) return;
  throw new FenceUsageError(String(table), 'The table of records must be a name of letters, digits and "_".');
}

/** @throws FenceUsageError */
export function checkOutsideTransaction(table: string, client: SqlHandle): void {
  if (client.inTransaction !== true) return;
  throw new FenceUsageError(
    table,
    'The store of once needs a client without a transaction, because a rollback would lose its records.',
  );
}

/** A row that the statement `look` returns. */
export interface OnceRow {
  readonly run: string;
  readonly done: number | bigint;
  readonly value: string | null;
  /** Whether the time in the column `until` has passed. */
  readonly over: number | bigint;
}

/**
 * Why the effect may not start. `undefined` if the row has changed since the last attempt to start, so the caller must try again.
 */
export function stateOf(row: OnceRow | undefined, { takeOver }: BeginOptions): OnceState | undefined {
  if (row === undefined) return undefined;
  const over = Number(row.over) === 1;
  if (Number(row.done) === 1) return over ? undefined : { state: 'done', value: row.value ?? '' };
  if (!over) return { state: 'running' };
  return takeOver ? undefined : { state: 'unfinished', run: row.run };
}

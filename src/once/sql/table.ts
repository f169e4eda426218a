import type { Row, SqlHandle } from '../../adapters/sql.ts';
import { QUALIFIED_NAME, textsOf } from '../../database/sql.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { unknownOption } from '../../objects/option-names.ts';
import { withoutQuery } from '../../runtime/query-text.ts';
import { hashField } from '../note.ts';
import type { BeginOptions, OnceState } from '../store.ts';
import { finishedHash, readNote } from './note.ts';

/*
 * A row's `until` is a time in ms since 1970. While the operation runs, it is when the run counts as crashed. Afterwards, it is
 * when the result expires. In a finished record, `run` holds `@` and the time that it finished. The row with the empty key is
 * the marker (see `marker.ts`), whose id is in `run`. `sql-note.ts` explains where a run's note and hash are.
 */

export const DEFAULT_TABLE = 'pawl_once';
/** A table of revision 2 was created with the column `input_hash`. */
export const REVISION = 2;
/** From this revision on, a table was created with its marker. */
export const MARKED_REVISION = 1;
/** How many times a step tries if the record keeps changing under it. After that, we stop trusting the client's results. */
export const MAX_ATTEMPTS = 20;
/** A new pool can have another `search_path` or database, where the store would start again with an empty table. */
const KEEP_THE_TABLE =
  'If you already have records, it must reach the same table, or old operations run again (docs/upgrading.md#move-once-to-a-separate-pool).';
/** Names `onceStore`, because on the application's pool, transactions that each need a second connection can hang forever. */
export const USE_SEPARATE_POOL = `Use onceStore(url), which opens its own connections. ${KEEP_THE_TABLE}`;

/** Reads the options of a store. @throws FenceUsageError */
export function tableOf(options: { readonly table?: string }): string {
  const isObject = typeof options === 'object' && options !== null;
  const { table = DEFAULT_TABLE } = isObject ? options : {};
  const problem = isObject
    ? unknownOption(options, { table: 1 })?.advice
    : 'The options of a once store must be an object, such as { table }';
  if (problem !== undefined)
    throw new FenceUsageError(
      String(table),
      `${problem.replace(/\w$/, '$&.')} If this store has run before, its records are in ${table}, so just remove the option. With another table, old operations run again.`,
    );
  if (typeof table === 'string' && QUALIFIED_NAME.test(table)) return table;
  throw new FenceUsageError(
    String(table),
    'The table option of a once store must be a name of letters, digits and "_".',
  );
}

/** @throws FenceUsageError */
export function checkOutsideTransaction(table: string, client: SqlHandle): void {
  if (client.inTransaction !== true) return;
  throw new FenceUsageError(
    table,
    `A once store needs a client without a transaction, because a rollback would lose its records. Use onceStore(url), which opens its own connections. ${KEEP_THE_TABLE}`,
  );
}

/** Only a start is refused. A result must be recorded wherever the connection is by then, and may be settled in a transaction. */
export function startInTransaction(table: string, advice = USE_SEPARATE_POOL): FenceUsageError {
  return new FenceUsageError(
    table,
    `once has not run your operation, because its store would join a transaction that your program has open, whose rollback would remove the record. ${advice}`,
  );
}

/** A record, as the database describes it. */
export interface OnceRow {
  readonly run: string;
  readonly done: number | bigint;
  readonly value: string | null;
  /** The column `input_hash`, if the statement has read it. */
  readonly hash?: string | null | undefined;
  /** Whether the time in the column `until` has passed. */
  readonly over: number | bigint;
}

/**
 * Returns the state that keeps the operation from starting, or `undefined` if the row has changed and the caller must try
 * again.
 */
export function stateOf(row: OnceRow | undefined, { takeOver }: BeginOptions): OnceState | undefined {
  if (row === undefined) return undefined;
  const over = Number(row.over) === 1;
  const isDone = Number(row.done) === 1;
  const hash = hashField(isDone ? finishedHash(row.hash, row.run) : readNote(row.value).hash);
  if (isDone) return over ? undefined : { state: 'done', value: row.value ?? '', ...hash };
  if (!over) return { state: 'running', ...hash };
  return takeOver ? undefined : { state: 'unfinished', run: row.run, ...hash };
}

/** Prefixes each query result, so that no plugin parses it as JSON, a number or a date. */
export const RESULT_PREFIX = 'pawl ';

/**
 * Reads the result of a statement that always returns one row with one string.
 *
 * @returns the string after {@link RESULT_PREFIX}
 * @throws FenceUsageError for any other result
 */
export function resultIn(table: string, rows: readonly Row[]): string {
  let text: string | undefined;
  try {
    [text] = textsOf(table, rows);
  } catch (cause) {
    throw unconfirmedError(table, cause);
  }
  if (text?.startsWith(RESULT_PREFIX)) return text.slice(RESULT_PREFIX.length);
  throw unconfirmedError(table);
}

export function unconfirmedError(table: string, cause?: unknown): FenceUsageError {
  return new FenceUsageError(
    table,
    `The database has not confirmed a statement of once on ${table}. Pass a client that sends each statement to the primary, and returns its rows unchanged.`,
    { cause, outcome: 'indefinite' },
  );
}

export function missingPrivileges(table: string, message: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    table,
    `This database user may not create or use ${table}, which has the records of once (${withoutQuery(message)}). Run "pawl migrate" as a user that may. ` +
      `Then grant SELECT, INSERT, UPDATE and DELETE on ${table}.`,
    { cause },
  );
}

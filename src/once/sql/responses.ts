import type { Row } from '../../adapters/sql.ts';
import { textsOf } from '../../database/sql.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';

/** How many times a step tries if the record keeps changing under it. After that, we stop trusting the client's results. */
export const MAX_ATTEMPTS = 20;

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

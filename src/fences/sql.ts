import type { Row } from '../adapters/sql.ts';
import { firstText, PLAIN_NAME, unreadable } from '../database/sql.ts';
import { FenceUsageError } from '../errors/fence-errors.ts';
import type { Claim } from './bearer.ts';
import { staleToken } from './stale-token.ts';

/** The default table for the tokens of a fence, in SQLite and MySQL. */
export const DEFAULT_TABLE = 'pawl_fence';

/** @throws FenceUsageError unless `table` is a name of letters, digits and `_` */
export function checkFenceTable(table: unknown): asserts table is string {
  if (typeof table === 'string' && PLAIN_NAME.test(table)) return;
  throw new FenceUsageError(String(table), 'The table of a fence must be a name of letters, digits and "_".');
}

/** The error if a program checks a token outside a transaction. @param advice what the program should do instead */
export function outsideTransaction(
  resource: string,
  advice = 'Begin one first and pass its connection instead of the pool, or use lease.transaction.',
): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The fence of "${resource}" was checked outside a transaction, so another write could come between the check and yours. ${advice}`,
  );
}

/**
 * Finds out why an UPDATE with a column fence wrote nothing. Perhaps the row has a higher token. Otherwise there is no such row,
 * or another condition failed. The token of a row only rises, so it is enough to read it after the UPDATE.
 *
 * @param written the number of written rows
 * @param read reads the token of the row. Returns `undefined` if there is no row.
 * @returns whether a row was written
 * @throws StaleTokenError if the row has a higher token
 */
export async function settleColumn(
  resource: string,
  { bearer, token }: Claim,
  written: number | null,
  read: () => Promise<bigint | undefined>,
): Promise<boolean> {
  if (written !== null && written > 0) return true;
  const highest = await read();
  if (highest !== undefined && highest > token) throw staleToken(resource, bearer, token, highest);
  return false;
}

/** Reads the highest token from a query's rows. It arrives as a string, because a JavaScript number would lose precision. */
export function highestInColumn(rows: readonly { readonly highest: string | null }[]): bigint | undefined {
  const highest = rows[0]?.highest;
  return highest == null ? undefined : BigInt(highest);
}

/** Like {@link firstText}, for a stored token. */
export function firstToken(resource: string, rows: readonly Row[]): bigint | undefined {
  const text = firstText(resource, rows);
  if (text === undefined) return undefined;
  if (/^\d+$/.test(text)) return BigInt(text);
  throw unreadable(resource, `"${text}" is not a token`);
}

export function unconfirmed(resource: string): FenceUsageError {
  return unreadable(
    resource,
    'the database did not respond with the token. Pass a client that sends each statement and returns its rows',
  );
}

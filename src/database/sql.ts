import type { Row, SqlStatements } from '../adapters/sql.ts';
import { FenceUsageError, WriteUnknownError } from '../errors/fence-errors.ts';

/** A name of a table or column that is safe in SQL without quotes. */
export const PLAIN_NAME = /^[A-Za-z_]\w{0,62}$/;
/** Like {@link PLAIN_NAME}, but the name of a schema may come first. */
export const QUALIFIED_NAME = /^[A-Za-z_]\w{0,62}(\.[A-Za-z_]\w{0,62})?$/;

/** Quotes the name of a table or column, for Postgres and SQLite. */
export function identifier(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/**
 * Returns the first column of the first row as a string, however the client names columns or parses types.
 *
 * @throws FenceUsageError if the result has another shape, because a fence must not guess its state
 */
export function firstText(resource: string, rows: readonly Row[]): string | undefined {
  if (Array.isArray(rows) && rows.length === 0) return undefined;
  return textsOf(resource, rows)[0];
}

/** Like {@link firstText}, for all columns of a row that must exist. */
export function textsOf(resource: string, rows: readonly Row[]): string[] {
  const texts: string[] = [];
  // Every response passes through here, and `Object.values` with `flatMap` takes several times as long as this loop.
  const collect = (value: unknown): void => {
    if (typeof value === 'string') texts.push(value);
    else if (value instanceof Uint8Array) texts.push(Buffer.from(value).toString());
    else {
      // Some clients put the columns into one object for each table.
      const names = typeof value === 'object' && value !== null ? Object.keys(value) : [];
      if (names.length === 0) throw unreadable(resource, 'the client did not return rows of strings');
      for (const name of names) collect((value as Row)[name]);
    }
  };
  collect(rows?.[0]);
  return texts;
}

export function unreadable(resource: string, why: string): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The fence of "${resource}" cannot read its state, so it rejects the write: ${why}.`,
  );
}

/**
 * The number of rows that a write has changed.
 *
 * @throws WriteUnknownError if the client gave none, because the write may have happened
 */
export function changedRows(resource: string, count: unknown): number {
  if (Number.isInteger(count) || typeof count === 'bigint') return Number(count);
  throw new WriteUnknownError(resource, new Error('the client did not return the number of changed rows'));
}

/** Encodes a string in hexadecimal, because libraries would replace `?`, `$1` or `:id` in it, even inside quotes. */
export function hex(text: string): string {
  return Buffer.from(text, 'utf8').toString('hex');
}

/** Runs statements one after the other, in one round trip if the client can. @returns the rows of `last` */
export async function rowsAfter(
  client: SqlStatements,
  texts: readonly string[],
  last: string,
): Promise<readonly Row[]> {
  if (client.lastRows !== undefined) return client.lastRows([...texts, last]);
  if (client.script !== undefined) await client.script(texts);
  else for (const text of texts) await client.change(text);
  return client.rows(last);
}

import { randomBytes } from 'node:crypto';
import type { Query } from './connection.ts';

let origin: string | undefined;
let count = 0;

/**
 * Runs a SELECT so that no proxy can answer it from a cache. Most of Pawl's SELECTs write, and the others must see the latest
 * data. Some caches leave out statements that name `now()`, and none has seen the last parameter. The rows get one more column.
 *
 * @param text begins with `SELECT` and its columns.
 */
export function select<Row>(query: Query, text: string, values: readonly unknown[] = []): Promise<Row[]> {
  origin ??= randomBytes(8).toString('hex');
  count += 1;
  const unique = `SELECT /* now() */ $${values.length + 1} AS uncached,${text.slice('SELECT'.length)}`;
  return query(unique, [...values, `${origin}-${count}`]) as Promise<Row[]>;
}

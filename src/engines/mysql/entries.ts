import type { Entry } from '../engine.ts';
import type { Bounds } from '../key-ranges.ts';
import type { Database } from './database.ts';
import { BY_ID, bytes, idIn } from './sql.ts';

/** SQL that is true for the rows in a range. */
export function idWithin({ lower, upper }: Bounds): string {
  return `id >= ${bytes(lower)} AND id < ${bytes(upper)}`;
}

/** Reads in one statement, and so from one snapshot. @returns the entries of `keys`, and then those of each range, by key. */
export async function readEntries(
  database: Database,
  keys: readonly string[],
  ranges: readonly Bounds[],
): Promise<Entry[][]> {
  const parts = [idIn(keys), ...ranges.map((range) => `${idWithin(range)} ORDER BY id LIMIT ${range.limit}`)];
  const selects = parts.map(
    (where, part) =>
      `(SELECT ${part}, id, version, value FROM ${database.tables.entry} ${BY_ID} WHERE ${where})`,
  );
  const [rows = []] = await database.run([selects.join(' UNION ALL ')]);
  const byPart = Map.groupBy(rows, ([part]) => Number(part));
  // A union need not keep the order of its parts.
  return parts.map((_, part) =>
    (byPart.get(part) ?? [])
      .map(([, key = '', version = '', value = '']) => ({ key, value, version: BigInt(version) }))
      .sort((a, b) => Buffer.compare(Buffer.from(a.key), Buffer.from(b.key))),
  );
}

import type { Write } from '../own/shared-commits.ts';
import type { OnceRow } from '../sql/row.ts';
import { IS_OVER, idOf, type Select } from './statements.ts';

/** A start or a result. Its `statement` has the assignments for a key that has a record already. */
export interface Upsert extends Write {
  /** The SQL for a new record: `(id, run, done, value, until_ms)`. */
  readonly row: string;
  /** Whether the caller needs the column `input_hash` of the record. */
  readonly isHashed: boolean;
  /** For a result that is sent alone: an `UPDATE` that only matches an open run, and the record after it. That saves reading it back. */
  readonly update?: { readonly sql: string; readonly row: OnceRow } | undefined;
}

/** A key's record, and the id of the table's marker. */
export interface Found {
  readonly row: OnceRow | undefined;
  readonly marker: string | undefined;
}

/** One statement for upserts that have the same assignments. */
export function upsertSql(table: string, upserts: readonly [Upsert, ...Upsert[]]): string {
  return `INSERT INTO ${table} (id, run, done, value, until_ms) VALUES ${upserts.map(({ row }) => row)}
    ON DUPLICATE KEY UPDATE ${upserts[0].statement}`;
}

/** Reads the records of these keys, and the marker, in one statement. */
export async function findRecords(
  select: Select,
  keys: readonly string[],
  isHashed: boolean,
): Promise<Found[]> {
  const columns = ['id', 'run', 'done', 'value', IS_OVER, ...(isHashed ? ["COALESCE(input_hash, X'')"] : [])];
  const rows = await select(columns, `id IN (X'', ${keys.map(idOf)})`);
  const byKey = new Map(rows.map((row) => [row[0], row]));
  return keys.map((key) => {
    const found = byKey.get(key.toWellFormed());
    const [, run = '', done, value = '', over, hash] = found ?? [];
    const row = found && { run, done: Number(done), value, over: Number(over), hash };
    return { row, marker: byKey.get('')?.[1] };
  });
}

import type { SqliteDatabase } from '../../database/sqlite.ts';
import { checkTable, noSuchTable } from '../guard.ts';

export interface KeyColumn {
  readonly name: string;
  readonly collation: string;
}

export interface GuardedTable {
  readonly name: string;
  readonly columns: readonly string[];
  /** The columns of the primary key. `undefined` if the table has a rowid. */
  readonly key: readonly string[] | undefined;
  /** An alias for the rowid that isn't shadowed by a column. */
  readonly rowid: string | undefined;
  /** The unique indexes, without those that have a condition or an expression. */
  readonly uniques: readonly (readonly KeyColumn[])[];
}

/** @throws FenceUsageError if there is no such table */
export function findTable(db: SqliteDatabase, table: unknown): GuardedTable {
  checkTable(table);
  const found = db
    .prepare(
      "SELECT name, wr AS without_rowid FROM pragma_table_list(?) WHERE schema = 'main' AND type = 'table' AND name NOT LIKE 'sqlite\\_%' ESCAPE '\\'",
    )
    .get(table) as { name: string; without_rowid: number | bigint } | undefined;
  if (found == null) throw noSuchTable(table);
  const all = <T>(text: string, name: string) => db.prepare(text).all(name) as T[];
  const described = all<{ name: string; pk: number | bigint }>(
    'SELECT name, pk FROM pragma_table_xinfo(?) ORDER BY cid',
    found.name,
  );
  const columns = described.map(({ name }) => name);
  const hasRowid = Number(found.without_rowid) === 0;
  const isFree = (name: string) => !columns.some((column) => column.toLowerCase() === name);
  return {
    name: found.name,
    columns,
    key: hasRowid ? undefined : described.filter(({ pk }) => pk > 0).map(({ name }) => name),
    rowid: hasRowid ? ['rowid', '_rowid_', 'oid'].find(isFree) : undefined,
    uniques: all<{ name: string }>(
      'SELECT name FROM pragma_index_list(?) WHERE "unique" AND NOT partial',
      found.name,
    )
      .map(({ name }) =>
        all<KeyColumn>(
          'SELECT name, coll AS collation FROM pragma_index_xinfo(?) WHERE "key" ORDER BY seqno',
          name,
        ),
      )
      .filter((index) => index.every(({ name }) => name !== null)),
  };
}

import type { Row, SqlStatements } from '../../adapters/sql.ts';
import { textsOf } from '../../database/sql.ts';
import { definitionOf, hasTable, type SqliteDatabase } from '../../database/sqlite.ts';
import { vanishedGuardMessage } from '../guard-problems.ts';
import { guardTables } from './guard-tables.ts';

/** Finds the tables that have had a guard, and still exist without one. */
export function vanishedGuards(db: SqliteDatabase, fenceTable: string): string[] {
  const { guards } = guardTables(fenceTable);
  return hasTable(db, guards) ? problemsIn(db.prepare(query(guards)).all() as Row[]) : [];
}

/** Like {@link vanishedGuards}, through an asynchronous library. */
export async function vanishedGuardsAsync(client: SqlStatements, fenceTable: string): Promise<string[]> {
  const { guards } = guardTables(fenceTable);
  if ((await client.rows(definitionOf(guards))).length === 0) return [];
  return problemsIn(await client.rows(query(guards)));
}

function query(guards: string): string {
  return `SELECT name FROM sqlite_master WHERE type = 'table' AND lower(name) IN (SELECT lower(relation) FROM "${guards}")
    AND lower(name) NOT IN (SELECT lower(tbl_name) FROM sqlite_master WHERE type = 'trigger' AND substr(name, 1, 11) = 'pawl_guard_') ORDER BY name`;
}

function problemsIn(rows: readonly Row[]): string[] {
  return rows.flatMap((row) => textsOf('guard', [row])).map(vanishedGuardMessage);
}

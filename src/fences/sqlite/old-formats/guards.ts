import { identifier } from '../../../database/sql.ts';
import { atomically, inTransaction, type SqliteDatabase, translateBusy } from '../../../database/sqlite.ts';
import { createSharedTables, guardTables } from '../guard-tables.ts';
import { triggersOf } from '../guard-triggers.ts';

/* The first layout names the guards' tables with `_` instead of `$`. */

/** The audit table of guards in the first layout, or `undefined` if this fence has no such guards. */
export function oldUnfencedTable(db: SqliteDatabase, fenceTable: string): string | undefined {
  // The user may have a table with the same name, but hardly with this column.
  const column = db
    .prepare("SELECT 1 FROM pragma_table_info(?) WHERE name = 'finish_first'")
    .get(`${fenceTable}_carried`);
  return column == null ? undefined : `${fenceTable}_unfenced`;
}

/**
 * Atomically moves the guards of the first layout and their recorded writes to the current tables. If there are none, it only
 * reads.
 *
 * @throws FenceBusyError
 */
export function upgradeGuards(db: SqliteDatabase, fenceTable: string): void {
  if (oldUnfencedTable(db, fenceTable) === undefined) return;
  const callback = () => upgrade(db, fenceTable);
  translateBusy(db, fenceTable, () => (inTransaction(db) ? callback() : atomically(db, callback)));
}

function upgrade(db: SqliteDatabase, fenceTable: string): void {
  const old = oldUnfencedTable(db, fenceTable);
  // Another process was faster.
  if (old === undefined) return;
  // The current tables already exist if the file also has a guard in a later layout.
  db.exec(createSharedTables(fenceTable).join('; '));
  db.exec(
    `INSERT INTO ${guardTables(fenceTable).unfenced} SELECT * FROM ${old} WHERE true
     ON CONFLICT (relation, operation, reason, statement) DO UPDATE SET count = count + excluded.count,
       first_ms = min(first_ms, excluded.first_ms), last_ms = max(last_ms, excluded.last_ms)`,
  );
  for (const { name, sql } of triggersOf(db)) {
    const renamed = withCurrentTables(sql, fenceTable);
    if (renamed !== sql) db.exec(`DROP TRIGGER ${identifier(name)}; ${renamed}`);
  }
  for (const part of ['carried', 'never', 'unfenced']) db.exec(`DROP TABLE ${fenceTable}_${part}`);
}

/**
 * Replaces the table names in a trigger's SQL, outside quotes and comments. Regenerating the trigger could fail: its columns
 * may have been renamed, and the first layout allows more resource patterns.
 */
function withCurrentTables(sql: string, fenceTable: string): string {
  const names = new RegExp(`'[^']*'|"[^"]*"|/\\*.*?\\*/|\\b${fenceTable}_(carried|unfenced)\\b`, 'gs');
  return sql.replace(names, (text, part?: 'carried' | 'unfenced') =>
    part === undefined ? text : guardTables(fenceTable)[part],
  );
}

import type { Row, SqliteDatabase } from '../../adapters/sql.ts';
import { checkFormat, formatComment } from '../../database/format.ts';
import { firstText } from '../../database/sql.ts';
import { definitionOf } from '../../database/sqlite.ts';

/** The format comment goes inside the parentheses, where SQLite stores it as part of the table's definition. */
export function fenceTable(table: string): string {
  return `CREATE TABLE IF NOT EXISTS ${table} (resource TEXT PRIMARY KEY, token INTEGER NOT NULL /* ${formatComment()} */) WITHOUT ROWID`;
}

/**
 * A statement that deletes nothing, but takes the write lock. Run it before any read, because a transaction that has already
 * read fails instead of waiting for that lock.
 */
export function writeLockStatement(table: string): string {
  return `DELETE FROM ${table} WHERE 0`;
}

/** @throws FenceVersionError if a newer version of Pawl has changed the table */
export function checkTableFormat(db: SqliteDatabase, table: string): void {
  checkFormat(table, firstText(table, db.prepare(definitionOf(table)).all() as Row[]) ?? '');
}

export function createFenceTable(db: SqliteDatabase, table: string): void {
  db.exec(fenceTable(table));
  checkTableFormat(db, table);
}

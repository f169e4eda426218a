import { existsSync } from 'node:fs';
import { checkFormat } from '../../database/format.ts';
import { firstText } from '../../database/sql.ts';
import { definitionOf } from '../../database/sqlite.ts';
import { StoreUnusableError } from '../../errors/index.ts';
import { openSqlite } from '../../sqlite/driver.ts';
import { nameForReading } from '../../sqlite/reading.ts';
import type { ExistingRecords } from '../existing/records.ts';
import { tableOf } from '../sql/table.ts';
import { sqliteStoreOn } from './store.ts';

/**
 * Opens an SQLite file to look for the records of `once`. Only a process of Pawl's own may do that: in an application that has the file
 * open with another SQLite library, closing this connection would lose its writes.
 *
 * @throws StoreUnusableError
 */
export function existingSqliteFile(
  path: string,
  onlyReads: boolean,
): { findExisting(table: string | undefined): Promise<ExistingRecords | undefined>; end(): Promise<void> } {
  // SQLite would create a missing file, and nobody would notice a wrong path.
  if (!existsSync(path)) throw new StoreUnusableError(`"${path}"`, 'there is no such file; check the path');
  const db = openSqlite(onlyReads ? nameForReading(path) : path);
  db.exec('PRAGMA busy_timeout = 5000');
  return {
    async findExisting(name) {
      const table = tableOf(name === undefined ? {} : { table: name });
      const definition = firstText(table, db.prepare(definitionOf(table)).all());
      if (definition === undefined) return undefined;
      checkFormat(table, definition);
      return { store: sqliteStoreOn(db, table, false) };
    },
    end: async () => db.close(),
  };
}

import { databaseError } from '../../adapters/errors.ts';
import type { SqlHandle } from '../../adapters/sql.ts';
import { checkFormat } from '../../database/format.ts';
import type { ExistingRecords } from '../existing/records.ts';
import type { MysqlSender } from './sender.ts';
import { commentOf } from './statements.ts';
import { mysqlStoreOn, NO_SUCH_TABLE } from './store.ts';

/** Finds the records of `once` in MySQL or MariaDB, and creates nothing. @throws FenceVersionError */
export async function existingInMysql(
  table: string,
  client: SqlHandle,
  sender: MysqlSender,
): Promise<ExistingRecords | undefined> {
  try {
    // The catalog hides the tables that a user may not read, so only a query can tell those from a missing table.
    await sender.lanes.starts.rows(`SELECT 1 FROM ${table} LIMIT 0`);
  } catch (error) {
    if (databaseError(error).errno === NO_SUCH_TABLE) return undefined;
    throw error;
  }
  checkFormat(table, (await commentOf(sender.lanes.starts, table)) ?? '');
  return { store: mysqlStoreOn(table, client, sender, false) };
}

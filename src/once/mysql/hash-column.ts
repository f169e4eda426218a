import { databaseError } from '../../adapters/errors.ts';
import type { SqlHandle } from '../../adapters/sql.ts';
import { runAndCommit } from '../../database/own-write.ts';
import { cannotAddHashColumn } from '../sql/note.ts';
import { DEFAULT_TABLE } from '../sql/table.ts';

export const HASH_COLUMN = 'input_hash VARBINARY(64)';
export const NO_SUCH_COLUMN = 1054;
const COLUMN_EXISTS = 1060;
/** The error numbers for a missing privilege, and for a view. */
const CANNOT_ALTER = [1044, 1142, 1347];

const alter = (table: string) => `ALTER TABLE ${table} ADD COLUMN ${HASH_COLUMN}`;
/** The timeout is short, because all calls of `once` queue behind the `ALTER TABLE`. */
const SHORT_TIMEOUT = 'SET @pawl_timeout = @@lock_wait_timeout, lock_wait_timeout = 1';
const USUAL_TIMEOUT = 'SET lock_wait_timeout = @pawl_timeout';

/** A script that adds the column `input_hash` to the default table if it is missing. MySQL has no `ADD COLUMN IF NOT EXISTS`. */
export function mysqlHashColumnSql(): string {
  return `SET @pawl_alter = (SELECT IF(COUNT(*) = 0, '${alter(DEFAULT_TABLE)}', 'DO 0') FROM information_schema.columns
  WHERE table_schema = DATABASE() AND table_name = '${DEFAULT_TABLE}' AND column_name = 'input_hash');
PREPARE pawl_alter FROM @pawl_alter;
${SHORT_TIMEOUT};
EXECUTE pawl_alter;
${USUAL_TIMEOUT};
DEALLOCATE PREPARE pawl_alter;`;
}

/** @throws FenceUsageError if this database user or client can't add the column */
export async function addMysqlHashColumn(client: SqlHandle, table: string): Promise<void> {
  const cannot = (why: string, cause?: unknown) => cannotAddHashColumn(table, why, alter(table), cause);
  // The short timeout could stay behind on one of the application's connections.
  if (client.mayBePool || client.noTransaction !== undefined)
    throw cannot("this client can't reserve a connection");
  await runAndCommit(table, client, async (connection, isOwn) => {
    if (!isOwn) throw cannot('that would commit your transaction');
    await connection.change(SHORT_TIMEOUT);
    try {
      await connection.change(alter(table));
    } catch (error) {
      const { errno, message } = databaseError(error);
      if (errno !== COLUMN_EXISTS) throw CANNOT_ALTER.includes(errno) ? cannot(message, error) : error;
    } finally {
      await connection.change(USUAL_TIMEOUT);
    }
  });
}

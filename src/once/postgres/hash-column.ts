import { databaseError } from '../../adapters/errors.ts';
import type { SqlStatements } from '../../adapters/sql.ts';
import { cannotAddHashColumn } from '../sql/note.ts';
import { addHashColumnSql } from '../sql/statements.ts';
import { DEFAULT_TABLE } from '../sql/table.ts';
import { startInTransaction } from '../sql/transactions.ts';
import { BACKING_TABLE, HAS_BACKING_TABLE } from './table.ts';

/** The SQLSTATEs for a missing privilege, and for a view of the user's own. */
const CANNOT_ALTER = ['42501', '42809'];
const TRANSACTION_ABORTED = '25P02';

/**
 * One statement that adds the column `input_hash` if it is missing. The lock timeout is short, because all calls of `once` queue
 * behind it. It locks the view before its table, as they do. Replacing a view resets its options, such as `security_invoker`.
 */
export function postgresHashColumnSql(table = DEFAULT_TABLE): string {
  const id = `to_regclass('${table}')`;
  const isDefault = `relname = 'pawl_once' AND relnamespace = to_regnamespace('public') AND ${HAS_BACKING_TABLE}`;
  return `DO $pawl$ DECLARE patience text = current_setting('lock_timeout'); target record; BEGIN
IF EXISTS (SELECT FROM pg_attribute WHERE attrelid = ${id} AND attname = 'input_hash') THEN RETURN; END IF;
SELECT relkind, reloptions, ${isDefault} AS is_backed INTO target FROM pg_class WHERE oid = ${id};
PERFORM set_config('lock_timeout', '1s', true);
LOCK TABLE ${table};
IF target.is_backed THEN ALTER TABLE ${BACKING_TABLE} ADD COLUMN IF NOT EXISTS input_hash TEXT; END IF;
IF target.is_backed AND target.relkind = 'v' THEN
  EXECUTE concat('CREATE OR REPLACE VIEW public.pawl_once', ' WITH (' || array_to_string(target.reloptions, ', ') || ')', ' AS SELECT * FROM ${BACKING_TABLE}');
ELSE
  ALTER TABLE ${table} ADD COLUMN IF NOT EXISTS input_hash TEXT;
END IF;
PERFORM set_config('lock_timeout', patience, true);
END $pawl$;`;
}

/** @throws FenceUsageError if this database user can't add the column */
export async function addPostgresHashColumn(client: SqlStatements, table: string): Promise<void> {
  try {
    await client.change(postgresHashColumnSql(table));
  } catch (error) {
    const { code, message } = databaseError(error);
    // The statement that missed the column has aborted the application's transaction.
    if (code === TRANSACTION_ABORTED) throw startInTransaction(table);
    throw CANNOT_ALTER.includes(code)
      ? cannotAddHashColumn(table, message, addHashColumnSql(table), error)
      : error;
  }
}

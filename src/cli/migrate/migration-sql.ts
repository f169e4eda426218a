import { schemaSql as mysqlStoreSql } from '../../engines/mysql/schema.ts';
import { schemaSql as postgresStoreSql } from '../../engines/postgres/schema.ts';
import { checkSchemaName, rejectSchema } from '../../engines/schema-name.ts';
import { schemaSql as sqliteStoreSql } from '../../engines/sqlite/schema.ts';
import { tableStatements } from '../../fences/mysql/table.ts';
import { DEFAULT_SCHEMA, migration } from '../../fences/postgres/schema.ts';
import { DEFAULT_TABLE } from '../../fences/sql.ts';
import { readAddress } from '../../input/address.ts';
import { mysqlHashColumnSql } from '../../once/mysql/hash-column.ts';
import { mysqlOnceSql } from '../../once/mysql/statements.ts';
import { postgresHashColumnSql } from '../../once/postgres/hash-column.ts';
import { postgresOnceSql } from '../../once/postgres/table.ts';
import { UsageError } from '../arguments/usage-error.ts';
import type { StoreLocation } from '../stores/store.ts';

/**
 * Returns an SQL script that does what `pawl migrate` does. It is idempotent, and also upgrades the previous release's tables.
 *
 * @param db only its scheme matters, because nothing is opened.
 * @throws UsageError if the store isn't an SQL database.
 */
export function migrationSql({ db, schema }: StoreLocation): string {
  const scheme = db === undefined ? undefined : readAddress('address', db).scheme;
  if (scheme === 'postgres' || scheme === 'postgresql') {
    if (schema !== undefined) checkSchemaName(schema);
    const parts = script({
      locks: postgresStoreSql(schema),
      fence: migration(DEFAULT_SCHEMA),
      once: `${postgresOnceSql()}\n${postgresHashColumnSql()}`,
    });
    // A single DO block is atomic whether or not a migration tool wraps it in a transaction.
    return `DO $migration$ BEGIN\n\n${parts}\nEND $migration$;\n`;
  }
  rejectSchema(schema, 'store');
  if (scheme === undefined) return script({ locks: sqliteStoreSql() });
  if (['mysql', 'mariadb'].includes(scheme)) {
    const fence = tableStatements(DEFAULT_TABLE).join(';\n');
    return script({
      locks: mysqlStoreSql(),
      fence,
      once: `${mysqlOnceSql()}\n${mysqlHashColumnSql()}\nCOMMIT`,
    });
  }
  throw new UsageError(
    `--sql needs a store in Postgres, MySQL or SQLite. For ${scheme}://, run pawl migrate without it.`,
  );
}

function script(parts: Readonly<Record<string, string>>): string {
  return Object.entries(parts)
    .map(([name, sql]) => `-- Pawl: ${name}\n${sql.trim().replace(/;?$/, ';')}\n`)
    .join('\n');
}

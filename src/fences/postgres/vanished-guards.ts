import type { SqlStatements } from '../../adapters/sql.ts';
import { textsOf } from '../../database/sql.ts';
import { vanishedGuardMessage } from '../guard-problems.ts';
import { TRIGGER } from './guard-check.ts';
import { guardList } from './guard-functions.ts';

/*
 * Bits of `pg_trigger.tgtype`. Every guard has a trigger that checks updates. It runs for each row, except in some guards of
 * revision 0, which have two arguments. The statement trigger of a later guard rejects nothing, so it doesn't count.
 */
const FOR_EACH_ROW = 1;
const ON_UPDATE = 16;

/**
 * Finds the tables that once had a guard and still exist without one.
 *
 * Some databases hide parts of the catalog from the application's user. This check only produces a warning, so it finds nothing
 * in that case. It asks for the privileges first, because a failed query would abort the caller's transaction.
 */
export async function vanishedGuards(client: SqlStatements, schema: string): Promise<string[]> {
  const mayRead = ['pg_namespace', 'pg_trigger'].map(
    (table) => `has_table_privilege('pg_catalog.${table}', 'SELECT')`,
  );
  // Postgres checks the privileges for all of a query's functions before it runs, so this question needs an earlier query.
  const mayAsk = "has_function_privilege(to_regprocedure('has_table_privilege(text, text)'), 'EXECUTE')";
  for (const conditions of [[`cardinality(${guardList(schema)}) > 0`, mayAsk], mayRead])
    if ((await client.rows(`SELECT 'yes' AS state WHERE ${conditions.join(' AND ')}`)).length === 0)
      return [];
  const rows =
    await client.rows(`SELECT format('%I.%I', n.nspname, c.relname) AS name FROM unnest(${guardList(schema)}) AS line
    JOIN pg_catalog.pg_namespace n ON n.nspname = CAST(split_part(line, chr(9), 1) AS name)
    JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relname = CAST(split_part(line, chr(9), 2) AS name)
    WHERE c.relkind IN ('r', 'p') AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger t WHERE t.tgrelid = c.oid
      AND starts_with(t.tgname, '${TRIGGER}') AND t.tgtype & ${ON_UPDATE} > 0 AND t.tgenabled IN ('O', 'A')
      AND (t.tgtype & ${FOR_EACH_ROW} > 0 OR t.tgnargs <= 2)) ORDER BY 1`);
  return rows.flatMap((row) => textsOf(schema, [row])).map(vanishedGuardMessage);
}

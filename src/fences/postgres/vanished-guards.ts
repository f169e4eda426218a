import type { SqlStatements } from '../../adapters/sql.ts';
import { vanished } from '../guard-problems.ts';
import { textsOf } from '../sql.ts';
import { TRIGGER } from './guard-check.ts';
import { notedGuards } from './guard-functions.ts';

/** The bit of `pg_trigger.tgtype` for UPDATE. The guards of all releases have such a trigger. */
const ON_UPDATE = 16;

/** Finds the tables that have had a guard, and still exist without one. It reads only the catalog, so it needs no right. */
export async function vanishedGuards(client: SqlStatements, schema: string): Promise<string[]> {
  const rows =
    await client.rows(`SELECT format('%I.%I', n.nspname, c.relname) AS name FROM unnest(${notedGuards(schema)}) AS line
    JOIN pg_catalog.pg_namespace n ON n.nspname = CAST(split_part(line, chr(9), 1) AS name)
    JOIN pg_catalog.pg_class c ON c.relnamespace = n.oid AND c.relname = CAST(split_part(line, chr(9), 2) AS name)
    WHERE c.relkind IN ('r', 'p') AND NOT EXISTS (SELECT FROM pg_catalog.pg_trigger t WHERE t.tgrelid = c.oid
      AND starts_with(t.tgname, '${TRIGGER}') AND t.tgtype & ${ON_UPDATE} > 0 AND t.tgenabled IN ('O', 'A')) ORDER BY 1`);
  return rows.flatMap((row) => textsOf(schema, [row])).map(vanished);
}

import type { SqlStatements } from '../../adapters/sql.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { UrlAddress } from '../../input/address.ts';
import { UrlParameters } from '../../input/url-parameters.ts';
import { DEFAULT_TABLE } from '../sql/table.ts';
import { IS_BACKING_TABLE, markUsedSql, meansView, WAS_USED } from './table.ts';

/*
 * The application's client may find another table than a connection that Pawl opens from the same URL, because an ORM can set its
 * own `search_path`. `onceStore` and the commands share these signs of that.
 */

/** The parameters with which an ORM chooses a schema. `pg` ignores them. */
const SCHEMA_PARAMETER = /^(?:schemas?|current_?schema|search_?path)$/i;
/** With these values, an ORM has the table where `pg` looks for it. */
const USUAL_SCHEMAS = /^(?:(?:"?\$user"?, *)?"?public"?(?:,|$)|$)/i;

/** The schema that a URL names for an ORM, and why that leaves the table unclear. */
export function ignoredSchemaIn({ url }: UrlAddress): { schema: string; why: string } | undefined {
  const parameters = new UrlParameters('address', url);
  const name = parameters.names.find(
    (each) => SCHEMA_PARAMETER.test(each) && !USUAL_SCHEMAS.test(parameters.get(each)),
  );
  if (name === undefined) return undefined;
  const schema = parameters.get(name);
  return { schema, why: `pg ignores ${name}=${schema} in the connection string` };
}

/** @throws FenceUsageError if the arguments of `onceStore` leave open where the records are */
export function checkSchemaParameter(address: UrlAddress, table = DEFAULT_TABLE): void {
  const ignored = ignoredSchemaIn(address);
  if (ignored !== undefined && !table.includes('.')) throw unclearTable(ignored.why);
}

/** Finds the tables and views in other schemas that have the default name, and whether this connection finds one itself. */
export async function otherTables(
  client: SqlStatements,
): Promise<{ why: string; hasOwn: boolean } | undefined> {
  const rows = await client.rows(`SELECT concat(relnamespace::regnamespace, '.', relname) AS name,
      (SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = to_regclass('${DEFAULT_TABLE}')) AS own, current_schema() AS first
    FROM pg_class
    WHERE relname = '${DEFAULT_TABLE}' AND relkind IN ('r', 'p', 'v') AND oid IS DISTINCT FROM to_regclass('${DEFAULT_TABLE}')
      AND (${IS_BACKING_TABLE} AND ${meansView(DEFAULT_TABLE)}) IS NOT TRUE ORDER BY 1 LIMIT 5`);
  if (rows[0] === undefined) return undefined;
  const { own, first } = rows[0];
  const others = rows.map(({ name }) => name).join(', ');
  return {
    why: `this connection would use ${own ?? first ?? 'public'}.${DEFAULT_TABLE}, which has none, and the database also has ${others}`,
    hasOwn: own !== null,
  };
}

export async function hasHadRecords(client: SqlStatements, table: string): Promise<boolean> {
  return (await client.rows(`SELECT FROM ${table} WHERE ${WAS_USED} LIMIT 1`)).length > 0;
}

/**
 * If the application has a `search_path` that the URL lacks, our table is missing, or has never had a record. If it has had one, the
 * other table may belong to another service, which must not stop our payments at the next restart.
 *
 * @returns whether there are other tables
 * @throws FenceUsageError
 */
export async function checkOtherSchemas(client: SqlStatements): Promise<boolean> {
  const others = await otherTables(client);
  if (others === undefined) return false;
  if (!others.hasOwn || !(await hasHadRecords(client, DEFAULT_TABLE))) throw unclearTable(others.why);
  // A read-only server or user can still list the runs.
  await client.change(markUsedSql(DEFAULT_TABLE)).catch(() => {});
  return true;
}

function unclearTable(why: string): FenceUsageError {
  return new FenceUsageError(
    DEFAULT_TABLE,
    `onceStore can't tell which table has your records, because ${why}. With the wrong one, old operations would run again. ` +
      "Name it with its schema, as in { table: 'shop.pawl_once' }. To find it, see docs/reference/once.md#move-once-to-a-separate-pool.",
  );
}

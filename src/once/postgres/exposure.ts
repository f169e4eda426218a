import { ON_PRIMARY } from '../../adapters/pgpool.ts';
import { joinsTransaction, type SqlHandle, type SqlStatements } from '../../adapters/sql.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { RESULT_PREFIX, resultIn } from '../sql/responses.ts';
import { API_ROLES, IS_BACKING_TABLE } from './table.ts';

/*
 * Supabase and Neon serve the tables and views of `public` over HTTP, as roles such as `anon` and `authenticated`, and default
 * privileges can give those roles full access to a new table. Visitors could then read stored results, or delete a record so that a
 * payment runs again. So Pawl revokes those grants, unless it is itself connected as that role.
 */

const canUse = (role: string) =>
  `(has_any_column_privilege(${role}, c.oid, 'SELECT, INSERT, UPDATE') OR has_table_privilege(${role}, c.oid, 'DELETE'))`;

/** Finds the exposed roles, and the relations that hold the records: `table`, and the table behind it if it is Pawl's view. */
function exposureSql(table: string): string {
  return `WITH relations AS (
      SELECT oid, relkind, relname, relnamespace, relrowsecurity, reloptions, relowner, relacl FROM pg_class WHERE oid = to_regclass('${table}')
        OR ${IS_BACKING_TABLE} AND EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('${table}') AND relname = 'pawl_once' AND relkind = 'v')
    ), exposed AS (
      SELECT api.name, api.id, ${canUse("'public'")} AS through_public
      FROM relations c, (SELECT name, to_regrole(name)::oid AS id FROM unnest(ARRAY[${API_ROLES}]) AS name) api
      WHERE api.name NOT IN (current_user, session_user) AND NOT c.relrowsecurity
        AND concat(c.reloptions) !~* 'security_invoker=(t|y|on|1)'
        AND has_schema_privilege(api.id, c.relnamespace, 'USAGE') AND ${canUse('api.id')}
    ), grantees AS (
      SELECT (aclexplode(acl)).grantee, relowner FROM relations c,
        LATERAL (SELECT relacl AS acl UNION ALL SELECT attacl FROM pg_attribute WHERE attrelid = c.oid) AS lists
    ), parents AS (
      SELECT DISTINCT grantee::regrole::text AS name FROM grantees, exposed
      WHERE CASE WHEN grantee NOT IN (0, relowner, exposed.id) THEN pg_has_role(exposed.id, grantee, 'USAGE') END
    )
    SELECT concat('${RESULT_PREFIX}', json_build_array(array_agg(DISTINCT name),
      ARRAY(SELECT name FROM parents UNION ALL SELECT 'PUBLIC' WHERE EXISTS (SELECT FROM exposed WHERE through_public)),
      (SELECT string_agg(concat(relnamespace::regnamespace, '.', quote_ident(relname)), ', ' ORDER BY relkind DESC) FROM relations))) AS state
    FROM exposed`;
}

/**
 * Whether the application may have a transaction open on this client. Two statements of one transaction see the same
 * `CURRENT_TIMESTAMP`, even before it has written anything, and reading that needs no privilege.
 */
export async function mayBeInTransaction(client: SqlHandle, table: string): Promise<boolean> {
  if (joinsTransaction(client)) return true;
  if (client.inTransaction !== undefined) return client.inTransaction;
  const text = `SELECT concat('${RESULT_PREFIX}', CURRENT_TIMESTAMP) AS state WHERE ${ON_PRIMARY}`;
  const first = resultIn(table, await client.rows(text));
  return resultIn(table, await client.rows(text)) === first;
}

/** `through` has the other roles whose privileges the exposed ones inherit, which may include `PUBLIC`. */
type Exposure = [roles: string[], through: string[], relations: string];

async function findExposure(client: SqlStatements, table: string): Promise<Exposure | undefined> {
  try {
    const found = JSON.parse(resultIn(table, await client.rows(exposureSql(table))));
    return found[0] === null ? undefined : found;
  } catch {
    // The database user may not be allowed to look up privileges.
    return undefined;
  }
}

/**
 * A user that inherits from one of the roles first gets direct grants, because it may be in the middle of an operation.
 * Concurrent changes of one table's privileges fail, so this takes the lock under which the table is created.
 */
function revokeSql(table: string, [roles, , relations]: Exposure): string {
  const inherits = roles.map((role) => `pg_has_role(oid, '${role}', 'USAGE')`).join(' OR ');
  return `DO $pawl$ DECLARE heir record; BEGIN PERFORM pg_advisory_xact_lock(hashtext('pawl once'));
    FOR heir IN SELECT oid::regrole AS name, privilege FROM pg_roles, unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS privilege
      WHERE rolcanlogin AND NOT rolsuper AND rolname NOT IN (${API_ROLES}) AND (${inherits})
        AND has_table_privilege(oid, '${table}', privilege) LOOP
      EXECUTE concat('GRANT ', heir.privilege, $on$ ON ${relations} TO $on$, heir.name);
    END LOOP;
    REVOKE ALL ON ${relations} FROM ${roles.join(', ')};
    EXCEPTION WHEN insufficient_privilege THEN NULL; END $pawl$`;
}

/**
 * Revokes the privileges of a data API's roles. Those that they inherit, as from `PUBLIC`, are left alone, because other users may depend on them.
 *
 * Don't call it inside the application's transaction, which Postgres would abort if a statement fails.
 *
 * @throws FenceUsageError if one of those roles can still use the records
 */
export async function closeToDataApi(client: SqlStatements, table: string): Promise<void> {
  const before = await findExposure(client, table);
  if (before === undefined) return;
  await client.change(revokeSql(table, before));
  const after = await findExposure(client, table);
  if (after === undefined) return;
  const [roles, through, relations] = after;
  throw new FenceUsageError(
    table,
    `once has not run your operation, because ${roles.join(' and ')} can use ${table}, which holds its records. ` +
      "If a data API such as Supabase's serves this database, its users can read stored results, or make an operation run again. " +
      `Run this as the table's owner: REVOKE ALL ON ${relations} FROM ${[...new Set([...roles, ...through])].join(', ')};`,
  );
}

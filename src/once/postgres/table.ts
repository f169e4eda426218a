import { ON_PRIMARY } from '../../adapters/pgpool.ts';
import type { SqlStatements } from '../../adapters/sql.ts';
import { checkFormat, formatComment } from '../../database/format.ts';
import { EngineUnavailableError } from '../../errors/index.ts';
import { RESULT_PREFIX, resultIn } from '../sql/responses.ts';
import { type OnceStatements, onceStatements } from '../sql/statements.ts';
import { DEFAULT_TABLE, MARKED_REVISION, REVISION } from '../sql/table.ts';

/*
 * The default table has two layouts, and both stay supported. The older one is a plain table in `public`, which we
 * never move, because dumps and replicas refer to it by name. But schema tools drop unknown tables in `public`. So a new table
 * gets its own schema, plus a view in `public` through which it is used like a plain one.
 */

export const BACKING_TABLE = 'pawl_once.pawl_once';
/** An SQL condition on `pg_class` that finds {@link BACKING_TABLE}. `to_regclass` would need a privilege on the schema. */
export const IS_BACKING_TABLE = "relname = 'pawl_once' AND relnamespace = to_regnamespace('pawl_once')";
export const HAS_BACKING_TABLE = `EXISTS (SELECT FROM pg_class WHERE ${IS_BACKING_TABLE})`;
/** The roles as which the data APIs of Supabase and Neon run their users' requests. */
export const API_ROLES = "'anon', 'anonymous', 'authenticated'";
const ownerOf = (table: string) =>
  `(SELECT relowner::regrole::text FROM pg_class WHERE oid = to_regclass('${table}'))`;
const GRANTEE = "coalesce(nullif(granted.grantee, 0)::regrole::text, 'PUBLIC')";
/** A table without Pawl's comment may be part of the user's own migrations. */
const IS_OURS_IN_PUBLIC = `EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('pawl_once') AND relkind = 'r' AND NOT relrowsecurity
  AND relnamespace = to_regnamespace('public') AND pg_has_role(relowner, 'USAGE') AND obj_description(oid, 'pg_class') LIKE 'pawl format 1 %')`;
/** The view was dropped, and code that only knows the plain layout has made a second table in its place. */
const CAN_MERGE = `(${HAS_BACKING_TABLE} AND ${IS_OURS_IN_PUBLIC})`;

/** An SQL condition: `table` would name the view, if that existed. */
export function meansView(table: string): string {
  return table === DEFAULT_TABLE
    ? "'public' = ANY (current_schemas(false))"
    : `${table === 'public.pawl_once'}`;
}

/**
 * The store sends `look` in the same query as `begin`, under the name `earlier`. If that finds a current record, the start needs no
 * write, whose conflict would lock the row and keep a renewal from it. But with a synchronous standby, a replay still takes the lock.
 * Its commit then waits for the standby, which matters because a result is visible even if its own wait was cut short.
 */
const NEEDS_WRITE = `NOT EXISTS (SELECT FROM earlier
  WHERE over = 0 AND (done = 0 OR (current_setting('synchronous_standby_names', true) <> '') IS NOT TRUE))`;

/** An SQL expression for the time in ms since 1970. */
export const NOW = '(extract(epoch from clock_timestamp()) * 1000)::bigint';

export function postgresStatements(table: string): OnceStatements {
  return onceStatements(table, NOW, 'md5(random()::text)', 'to_json(key)::text', NEEDS_WRITE);
}

/** An SQL condition for a row which shows that its table has had records, even if a cleanup has deleted them all. */
export const WAS_USED = "(key <> '' OR runs > 0)";

/** Remembers in the marker that the table has had records. */
export function markUsedSql(table: string): string {
  return `UPDATE ${table} SET runs = 1 WHERE key = '' AND runs = 0 AND EXISTS (SELECT FROM ${table} WHERE key > '')`;
}

/**
 * PL/pgSQL that creates the view with the table's owner and grants, even if an administrator runs it. Default privileges could
 * otherwise restore access that the user has revoked on the table.
 */
function createView(): string {
  return `CREATE VIEW public.pawl_once AS SELECT * FROM ${BACKING_TABLE};
  COMMENT ON VIEW public.pawl_once IS '${formatComment(REVISION)}';
  BEGIN EXECUTE concat('ALTER VIEW public.pawl_once OWNER TO ', ${ownerOf(BACKING_TABLE)}); EXCEPTION WHEN insufficient_privilege THEN NULL; END;
  FOR granted IN SELECT (aclexplode(relacl)).*, relowner FROM pg_class WHERE oid = to_regclass('public.pawl_once') LOOP
    CONTINUE WHEN granted.grantee = granted.relowner;
    EXECUTE concat('REVOKE ALL ON public.pawl_once FROM ', ${GRANTEE});
  END LOOP;
  FOR granted IN SELECT (aclexplode(coalesce(relacl, acldefault('r', relowner)))).* FROM pg_class WHERE oid = to_regclass('${BACKING_TABLE}') LOOP
    CONTINUE WHEN granted.privilege_type NOT IN ('SELECT', 'INSERT', 'UPDATE', 'DELETE');
    EXECUTE concat('GRANT ', granted.privilege_type, ' ON public.pawl_once TO ', ${GRANTEE});
  END LOOP;`;
}

/**
 * PL/pgSQL that moves the newly created table into its own schema. It keeps the default privileges that it got in `public`, and
 * only those decide who may read it. Everyone gets USAGE on the schema, or pg_dump would fail for those users.
 */
function moveNewTable(): string {
  return `IF ${IS_OURS_IN_PUBLIC} THEN BEGIN
  IF to_regnamespace('pawl_once') IS NULL THEN
    EXECUTE concat('CREATE SCHEMA pawl_once AUTHORIZATION ', ${ownerOf('public.pawl_once')});
    GRANT USAGE ON SCHEMA pawl_once TO PUBLIC;
  END IF;
  ALTER TABLE public.pawl_once SET SCHEMA pawl_once;
  ${createView()}
EXCEPTION WHEN insufficient_privilege THEN NULL;
END; END IF;`;
}

/**
 * If there is a plain table where the view belongs, this PL/pgSQL moves its records into the backing table and
 * restores the view. If that fails, the next start tries again.
 */
function mergeTables(): string {
  return `IF ${CAN_MERGE} THEN DECLARE patience text = current_setting('lock_timeout'); BEGIN
  PERFORM set_config('lock_timeout', '2s', true);
  LOCK TABLE public.pawl_once;
  INSERT INTO ${BACKING_TABLE} AS kept SELECT * FROM public.pawl_once WHERE key <> '' ON CONFLICT (key) DO UPDATE
    SET (run, runs, done, value, until) = (excluded.run, excluded.runs, excluded.done, excluded.value, excluded.until)
    WHERE kept.done = 0 OR kept.until < coalesce(excluded.until, kept.until + 1);
  DROP TABLE public.pawl_once;
  ${createView()}
  PERFORM set_config('lock_timeout', patience, true);
EXCEPTION WHEN insufficient_privilege OR lock_not_available OR deadlock_detected OR dependent_objects_still_exist
  OR read_only_sql_transaction THEN NULL;
END; END IF;`;
}

/**
 * One statement that creates the table for `once` in Postgres. It is idempotent.
 *
 * @param wasPlain whether the caller has seen a plain table. If that was dropped, the new one is plain too.
 */
export function postgresOnceSql(table = DEFAULT_TABLE, wasPlain = false): string {
  const { create, mark } = postgresStatements(table);
  const isDefault = table === DEFAULT_TABLE;
  // Reading `pg_namespace` refreshes the catalog cache after waiting for the lock. We insert the marker after moving the table,
  // or logical replication would send it under the old name, which stops the subscriber.
  return `DO $pawl$ DECLARE granted record; BEGIN
PERFORM pg_advisory_xact_lock(hashtext('pawl once'));
PERFORM FROM pg_catalog.pg_namespace LIMIT 1;
IF to_regclass('${table}') IS NOT NULL THEN
  ${isDefault ? mergeTables() : 'NULL;'}
ELSIF ${meansView(table)} AND ${HAS_BACKING_TABLE} THEN
  ${createView()}
ELSE
  ${create};
  COMMENT ON TABLE ${table} IS '${formatComment(REVISION)}';
  FOR granted IN SELECT name FROM unnest(ARRAY[${API_ROLES}]) AS name
    WHERE to_regrole(name) IS NOT NULL AND name NOT IN (current_user, session_user) LOOP
    EXECUTE concat('REVOKE ALL ON ${table} FROM ', granted.name);
  END LOOP;
  ${isDefault && !wasPlain ? moveNewTable() : ''}
  ${mark};
END IF;
END $pawl$;`;
}

/** What `public.pawl_once` is. */
export type Layout = 'table' | 'view';

/**
 * Throws if a restore seems to be running. A restore drops the table and refills it later. Recreating it in between would let
 * finished operations run again, and break the restore. `psql` has many other uses, so it only counts while it is busy, and if
 * the table existed before.
 *
 * @throws EngineUnavailableError
 */
async function rejectDuringRestore(client: SqlStatements, table: string, wasThere: boolean): Promise<void> {
  const text = `SELECT concat('${RESULT_PREFIX}', min(application_name)) AS state FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND (application_name = 'pg_restore'
      OR ${wasThere} AND application_name = 'psql' AND (state <> 'idle' OR state_change > clock_timestamp() - interval '1 s'))`;
  // The database user may not be allowed to read `pg_stat_activity`.
  const tool = await client.rows(text).then(
    (rows) => resultIn(table, rows),
    () => '',
  );
  if (tool === '') return;
  throw new EngineUnavailableError(
    `${table}, which has the records of once, is missing, and ${tool} is connected to its database, so a restore may be in progress. Try again when it has finished.`,
    'definite',
  );
}

/**
 * Creates whatever is missing. If nothing is, the user needs no `CREATE` privilege.
 *
 * @param before the layout that the last call found
 * @returns whether the table has lost its records, and its layout
 * @throws FenceVersionError, EngineUnavailableError
 */
export async function prepareTable(
  client: SqlStatements,
  table: string,
  before: Layout | undefined,
): Promise<{ hasLost: boolean; layout: Layout }> {
  const wasDropped = `${meansView(table)} AND to_regnamespace('pawl_once') IS NOT NULL AND NOT ${HAS_BACKING_TABLE}`;
  const stateQuery = `SELECT concat('${RESULT_PREFIX}', to_regclass('${table}') IS NOT NULL, ${table === DEFAULT_TABLE} AND ${CAN_MERGE},
    (${wasDropped}) IS TRUE, ${HAS_BACKING_TABLE}, obj_description(to_regclass('${table}'), 'pg_class')) AS state WHERE ${ON_PRIMARY}`;
  const state = resultIn(table, await client.rows(stateQuery));
  const [exists, canMerge, lostBackingTable, hasBackingTable] = [...state].map((flag) => flag === 't');
  const revision = checkFormat(table, state);
  if (!exists) await rejectDuringRestore(client, table, before !== undefined);
  if (!exists || canMerge) await client.change(postgresOnceSql(table, before === 'table'));
  const layout = !hasBackingTable && (exists || before === 'table') ? 'table' : 'view';
  if (!exists && lostBackingTable) return { hasLost: true, layout };
  if (exists && revision < MARKED_REVISION) return { hasLost: false, layout };
  const marked = `SELECT concat('${RESULT_PREFIX}', ${postgresStatements(table).marker}) AS state WHERE ${ON_PRIMARY}`;
  return { hasLost: resultIn(table, await client.rows(marked)) === '', layout };
}

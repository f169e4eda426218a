import type { SqlStatements } from '../../adapters/sql.ts';
import { checkFormat, formatComment } from '../format.ts';
import { ANSWER, answerIn, DEFAULT_TABLE, REVISION } from './sql.ts';
import { type OnceStatements, onceStatements } from './statements.ts';

/*
 * Schema tools drop the tables that they do not know in `public`. So the default table moves from there to a schema of its own, and
 * leaves a view, through which all releases read and write it. A dropped view is made again.
 */

const HOME = 'pawl_once.pawl_once';
/** `to_regclass` would need a right on the schema. */
const HAS_HOME = `EXISTS (SELECT FROM pg_class WHERE relname = 'pawl_once' AND relnamespace = to_regnamespace('pawl_once'))`;
const ownerOf = (table: string) =>
  `(SELECT relowner::regrole::text FROM pg_class WHERE oid = to_regclass('${table}'))`;
const GRANTEE = "coalesce(nullif(granted.grantee, 0)::regrole::text, 'PUBLIC')";
/** A table without Pawl's comment may be part of the user's own migrations. */
const CAN_MOVE = `EXISTS (SELECT FROM pg_class WHERE oid = to_regclass('pawl_once') AND relkind = 'r' AND NOT relrowsecurity
  AND relnamespace = to_regnamespace('public') AND pg_has_role(relowner, 'USAGE') AND obj_description(oid, 'pg_class') LIKE 'pawl format 1 %')`;

/** An SQL condition: `table` would name the view, if that existed. */
function meansView(table: string): string {
  return table === DEFAULT_TABLE
    ? "'public' = ANY (current_schemas(false))"
    : `${table === 'public.pawl_once'}`;
}

export function postgresStatements(table: string): OnceStatements {
  return onceStatements(
    table,
    '(extract(epoch from clock_timestamp()) * 1000)::bigint',
    'md5(random()::text)',
  );
}

/** One statement that prepares the records of `once` in Postgres. It is safe to run again, also on the table of a release. */
export function postgresOnceSql(table = DEFAULT_TABLE): string {
  const { create, mark } = postgresStatements(table);
  const comment = `'${formatComment(REVISION)}'`;
  const createTable = `${create};
  COMMENT ON TABLE ${table} IS ${comment};
  ${mark};`;
  // The view belongs to the table's owner, also if an administrator makes it.
  const createView = `CREATE VIEW public.pawl_once AS SELECT * FROM ${HOME};
  COMMENT ON VIEW public.pawl_once IS ${comment};
  BEGIN EXECUTE concat('ALTER VIEW public.pawl_once OWNER TO ', ${ownerOf(HOME)}); EXCEPTION WHEN insufficient_privilege THEN NULL; END;`;
  // Default privileges may give the view rights that the user has revoked from the table.
  const revoke = `FOR granted IN SELECT (aclexplode(relacl)).*, relowner FROM pg_class WHERE oid = to_regclass('public.pawl_once') LOOP
    CONTINUE WHEN granted.grantee = granted.relowner;
    EXECUTE concat('REVOKE ALL ON public.pawl_once FROM ', ${GRANTEE});
  END LOOP;`;
  const grant = `FOR granted IN SELECT (aclexplode(coalesce(relacl, acldefault('r', relowner)))).* FROM pg_class WHERE oid = to_regclass('${HOME}') LOOP
    CONTINUE WHEN granted.privilege_type NOT IN ('SELECT', 'INSERT', 'UPDATE', 'DELETE');
    EXECUTE concat('GRANT ', granted.privilege_type, ' ON public.pawl_once TO ', ${GRANTEE});
  END LOOP;`;
  // Only the table's own grants decide who may read it, as in `public`. Without USAGE, pg_dump would fail for these accounts.
  const createSchema = `EXECUTE concat('CREATE SCHEMA pawl_once AUTHORIZATION ', ${ownerOf('public.pawl_once')});
    GRANT USAGE ON SCHEMA pawl_once TO PUBLIC;`;
  // If a release has made a new table after the view was dropped, its records join the others.
  const move = `IF ${CAN_MOVE} THEN BEGIN
  PERFORM set_config('lock_timeout', '2s', true);
  LOCK TABLE public.pawl_once;
  IF ${HAS_HOME} THEN
    INSERT INTO ${HOME} AS kept SELECT * FROM public.pawl_once WHERE key <> '' ON CONFLICT (key) DO UPDATE
      SET (run, runs, done, value, until) = (excluded.run, excluded.runs, excluded.done, excluded.value, excluded.until)
      WHERE kept.done = 0 OR kept.until < coalesce(excluded.until, kept.until + 1);
    DROP TABLE public.pawl_once;
    ${createView}
  ELSE
    ${mark};
    IF to_regnamespace('pawl_once') IS NULL THEN ${createSchema} END IF;
    ALTER TABLE public.pawl_once SET SCHEMA pawl_once;
    COMMENT ON TABLE ${HOME} IS ${comment};
    ${createView}
    ${revoke}
  END IF;
  ${grant}
  PERFORM set_config('lock_timeout', patience, true);
EXCEPTION WHEN insufficient_privilege OR lock_not_available OR deadlock_detected OR dependent_objects_still_exist
  OR read_only_sql_transaction THEN NULL;
END; END IF;`;
  const body = `IF to_regclass('${table}') IS NOT NULL THEN NULL;
ELSIF ${meansView(table)} AND ${HAS_HOME} THEN
  ${createView}
  ${grant}
ELSE
  ${createTable}
END IF;
${table === DEFAULT_TABLE ? move : ''}`;
  // Reading a table refreshes the catalog cache of a connection that has waited for another.
  return `DO $pawl$ DECLARE granted record; patience text = current_setting('lock_timeout'); BEGIN
PERFORM pg_advisory_xact_lock(hashtext('pawl once'));
PERFORM FROM pg_catalog.pg_namespace LIMIT 1;
${body}
END $pawl$;`;
}

/**
 * Creates or moves the table, if there is a need. So an account needs no right to create what exists.
 *
 * @returns whether the table has lost its records
 * @throws FenceVersionError
 */
export async function prepareTable(client: SqlStatements, table: string): Promise<boolean> {
  const isDefault = table === DEFAULT_TABLE;
  const wasDropped = `${meansView(table)} AND to_regnamespace('pawl_once') IS NOT NULL AND NOT ${HAS_HOME}`;
  const look = `SELECT concat('${ANSWER}', to_regclass('${table}') IS NOT NULL, ${isDefault} AND ${CAN_MOVE}, (${wasDropped}) IS TRUE,
    obj_description(to_regclass('${table}'), 'pg_class')) AS state`;
  const state = answerIn(table, await client.rows(look));
  const [exists, canMove, isHomeless] = [...state].map((flag) => flag === 't');
  const revision = checkFormat(table, state);
  if (!exists || canMove) await client.change(postgresOnceSql(table));
  if (!exists && isHomeless) return true;
  if (exists && revision < REVISION) return false;
  const marked = `SELECT concat('${ANSWER}', ${postgresStatements(table).marker}) AS state`;
  return answerIn(table, await client.rows(marked)) === '';
}

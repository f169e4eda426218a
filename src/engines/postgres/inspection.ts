import { StoreVersionError } from '../../errors/index.ts';
import type { Query } from './connection.ts';
import { functionName } from './functions.ts';
import { select } from './uncached.ts';
import { hasKeepUp } from './versions.ts';

/** The pattern for the name of the function that every store has, whatever its format. */
const COMMIT_FUNCTION = "'^pawl_[0-9]{1,9}_commit$'";

/** Which parts of a store exist in a schema. */
export interface Inspection {
  readonly hasSchema: boolean;
  /** The format of the tables. 0 if nothing shows it. */
  readonly format: number;
  /** 0 if the store has no revision, or if the database user may not call functions that were added after its grants. */
  readonly revision: number;
  readonly hasTables: boolean;
  /** Whether a table has no primary key. A restore adds these last. */
  readonly lacksKeys: boolean;
  /** Whether all tables, the sequence and the functions of the expected format exist. */
  readonly hasObjects: boolean;
  /** Whether the table `meta` has its row. */
  readonly hasRow: boolean;
  /** Whether this database user may replace the functions. */
  readonly mayRevise: boolean;
  /** If the schema doesn't exist: the other schemas of the database that have a store. */
  readonly otherSchemas: readonly string[];
}

interface Catalog {
  readonly has_schema: boolean;
  readonly has_meta: boolean;
  readonly has_sequence: boolean;
  readonly has_revision: boolean | null;
  readonly may_revise: boolean | null;
  readonly keeps_up: boolean | null;
  readonly is_first: boolean;
  readonly tables: number;
  readonly keys: number;
  readonly format: number | null;
  readonly others: string[] | null;
}

/** Looks at a schema, and changes nothing. @throws StoreVersionError if its format is higher than `supportedFormat`; errors of `pg` */
export async function inspect(query: Query, schema: string, supportedFormat: number): Promise<Inspection> {
  const revision = `${functionName(schema, supportedFormat, 'revision')}()`;
  const [catalog] = (await select(
    query,
    `SELECT place IS NOT NULL AS has_schema, tables[1] IS NOT NULL AS has_meta, to_regclass($1 || '.version') IS NOT NULL AS has_sequence,
       has_function_privilege(to_regprocedure($2), 'EXECUTE') AS has_revision, cardinality(array_remove(tables, NULL)) AS tables,
       (SELECT count(*)::int FROM pg_index WHERE indrelid = ANY (tables) AND indisprimary) AS keys,
       EXISTS (SELECT FROM pg_attribute WHERE attrelid = ANY (tables) AND attname = 'expires_at') AS is_first, commits.*,
       (SELECT json_agg(DISTINCT pronamespace::regnamespace::text) FROM pg_proc WHERE place IS NULL AND proname ~ ${COMMIT_FUNCTION}) AS others
     FROM to_regnamespace($1) AS place,
       LATERAL (SELECT ARRAY[to_regclass($1 || '.meta'), to_regclass($1 || '.entry'), to_regclass($1 || '.session')]::oid[] AS tables) AS named,
       LATERAL (
         SELECT max(split_part(proname, '_', 2)::int) AS format, bool_and(${hasKeepUp('prosrc')}) AS keeps_up,
           bool_and(pg_has_role(proowner, 'USAGE')) AND has_schema_privilege(place, 'CREATE') AS may_revise
         FROM pg_proc WHERE pronamespace = place AND proname ~ ${COMMIT_FUNCTION}
       ) AS commits`,
    [schema, revision],
  )) as [Catalog];
  const text = `SELECT format, ${catalog.has_revision ? revision : 0} AS revision FROM ${schema}.meta`;
  const [row] = catalog.has_meta ? await select<{ format: number; revision: number }>(query, text) : [];
  const format = row?.format ?? (catalog.is_first ? 1 : (catalog.format ?? 0));
  if (format > supportedFormat)
    throw new StoreVersionError(`The schema "${schema}"`, format, supportedFormat);
  return {
    hasSchema: catalog.has_schema,
    format,
    revision: Math.min(row?.revision ?? 0, catalog.keeps_up ? Number.POSITIVE_INFINITY : 1),
    hasTables: catalog.tables === 3,
    lacksKeys: catalog.keys < catalog.tables,
    hasObjects: catalog.keys === 3 && catalog.has_sequence && catalog.format === supportedFormat,
    hasRow: row !== undefined,
    mayRevise: catalog.may_revise === true,
    otherSchemas: catalog.others ?? [],
  };
}

/**
 * Whether `pg_restore` or `psql` is active in this database, and so may be restoring a dump.
 *
 * @returns `maybe` if `psql` is connected as a user whose activity we may not see.
 */
export async function isRestoring(query: Query): Promise<boolean | 'maybe'> {
  const tools = await select<{ is_busy: boolean | null }>(
    query,
    `SELECT application_name = 'pg_restore' OR state <> 'idle' OR state_change > clock_timestamp() - interval '1 s' AS is_busy
     FROM pg_stat_activity WHERE datname = current_database() AND application_name IN ('pg_restore', 'psql') AND pid <> pg_backend_pid()`,
  );
  return tools.some(({ is_busy }) => is_busy) || (tools.some(({ is_busy }) => is_busy === null) && 'maybe');
}

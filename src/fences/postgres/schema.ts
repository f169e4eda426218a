import { databaseError } from '../../adapters/errors.ts';
import type { SqlStatements } from '../../adapters/sql.ts';
import { FenceUsageError, FenceVersionError } from '../errors.ts';
import { checkFormat, FORMAT, formatComment } from '../format.ts';
import { firstText, unreadable } from '../sql.ts';
import { textValue } from './client.ts';
import { guardFunctions } from './guard-functions.ts';
import { procedures } from './procedures.ts';

export const DEFAULT_SCHEMA = 'pawl_fence';

/** Increase this number whenever you change a procedure. Revision 1 has `admit`, and a `honour` that knows of `forget`. */
const REVISION = 1;
/** SQLSTATE: the account lacks a right. */
export const NOT_ALLOWED = '42501';

function tables(schema: string): string {
  return `
CREATE TABLE IF NOT EXISTS ${schema}.meta (id int PRIMARY KEY CHECK (id = 1), format int NOT NULL);
CREATE TABLE IF NOT EXISTS ${schema}.token (
  resource text COLLATE "C" PRIMARY KEY, token bigint NOT NULL, guarded boolean NOT NULL DEFAULT false
) WITH (fillfactor = 50);
CREATE TABLE IF NOT EXISTS ${schema}.unfenced (
  id bigserial PRIMARY KEY, path text NOT NULL, relation text NOT NULL, operation text NOT NULL, reason text NOT NULL, application text NOT NULL,
  role text NOT NULL, query text NOT NULL, count bigint NOT NULL, first_at timestamptz NOT NULL, last_at timestamptz NOT NULL
) WITH (fillfactor = 70);
CREATE INDEX IF NOT EXISTS unfenced_path ON ${schema}.unfenced (path);
INSERT INTO ${schema}.meta VALUES (1, ${FORMAT}) ON CONFLICT DO NOTHING;
${guardFunctions(schema)}`;
}

/**
 * One statement that creates what is missing, and replaces older procedures. An account that may not replace them goes on with
 * the old ones. `IF NOT EXISTS` alone would need the right to create, even if the thing exists.
 *
 * If two connections run this at the same time, one waits for the other. The catalog cache of the waiting connection may then be
 * out of date. Reading a table refreshes the cache, so the script does this before it looks for the schema.
 */
function setUp(schema: string): string {
  const script = `DO $setup$ BEGIN
PERFORM pg_advisory_xact_lock(hashtext('pawl fence ' || '${schema}'));
PERFORM FROM pg_catalog.pg_namespace LIMIT 1;
IF to_regnamespace('${schema}') IS NULL THEN CREATE SCHEMA ${schema}; END IF;
IF to_regclass('${schema}.meta') IS NULL THEN ${tables(schema)} END IF;
IF coalesce(substring(${commentOf(schema)} FROM 'revision ([0-9]+)')::int, 0) < ${REVISION} THEN
  COMMENT ON TABLE ${schema}.meta IS '${formatComment(REVISION)}';
  ${procedures(schema)}
END IF;
EXCEPTION WHEN insufficient_privilege THEN
  IF to_regclass('${schema}.meta') IS NULL THEN RAISE; END IF;
END $setup$`;
  return `DO 'BEGIN EXECUTE ${textValue(script).replaceAll("'", "''")}; END'`;
}

function commentOf(schema: string): string {
  return `obj_description(to_regclass('${schema}.meta'), 'pg_class')`;
}

/** Whether the tables of the fence exist. */
export async function isPrepared(client: SqlStatements, schema: string): Promise<boolean> {
  const text = `SELECT concat('tables ', to_regclass('${schema}.meta') IS NOT NULL) AS state`;
  return firstText(schema, await client.rows(text)) === 'tables t';
}

export interface Installed {
  readonly revision: number;
  /** Whether the account can call the procedure `admit`. */
  readonly canAdmit: boolean;
  /** Whether `honour` refuses what `forget` has deleted. That of release 4c317ed does not. */
  readonly canForget: boolean;
  /** False if the present transaction may have created this, so that a rollback removes it. */
  readonly isLasting: boolean;
}

async function installed(client: SqlStatements, schema: string): Promise<Installed> {
  const text = `SELECT concat_ws(' ', format,
      coalesce(has_function_privilege(to_regprocedure('${schema}.admit(text, bigint, int)'), 'EXECUTE'), false),
      EXISTS (SELECT FROM pg_proc WHERE oid = to_regprocedure('${schema}.honour(text, bigint, bigint)') AND strpos(prosrc, 'transaction_isolation') > 0),
      txid_current_if_assigned() IS NULL, ${commentOf(schema)}) AS state FROM ${schema}.meta`;
  const state = firstText(schema, await client.rows(text)) ?? '';
  const [, format, canAdmit, canForget, isLasting] = /^(\d+) ([tf]) ([tf]) ([tf])/.exec(state) ?? [];
  if (format === undefined) throw unreadable(schema, `${schema}.meta has no format`);
  if (Number(format) > FORMAT) throw new FenceVersionError(schema, Number(format), FORMAT);
  const revision = checkFormat(schema, state);
  return { revision, canAdmit: canAdmit === 't', canForget: canForget === 't', isLasting: isLasting === 't' };
}

/**
 * Creates or upgrades the tables and procedures. If a transaction is open, they are part of it. Parallel calls are safe.
 *
 * @throws FenceVersionError if a newer version of Pawl created them; FenceUsageError if the account lacks a right
 */
export async function prepareSchema(client: SqlStatements, schema: string): Promise<Installed> {
  try {
    const found = (await isPrepared(client, schema)) ? await installed(client, schema) : undefined;
    if (found !== undefined && found.revision >= REVISION) return found;
    await client.change(setUp(schema));
    return await installed(client, schema);
  } catch (error) {
    throw databaseError(error).code === NOT_ALLOWED ? lacksRights(schema, error) : error;
  }
}

export function lacksRights(schema: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    schema,
    `The account may not create or use the fence in the schema ${schema} (${databaseError(cause).message}). Call postgresFence().migrate with an account that may. ` +
      'Then grant USAGE on the schema, SELECT on its table meta, and SELECT, INSERT and UPDATE on its table token.',
    { cause },
  );
}

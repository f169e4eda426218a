import { databaseError } from '../../adapters/errors.ts';
import type { RunOutside, SqlStatements } from '../../adapters/sql.ts';
import { systemClock, within } from '../../clock.ts';
import { FenceBusyError, FenceUsageError, FenceVersionError } from '../errors.ts';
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
/** SQLSTATE: a row was written after the transaction took its snapshot. */
const NOT_SERIALIZABLE = '40001';
/** How long a transaction waits for another connection, in ms. All connections of a pool may be in transactions that wait. */
const OUTSIDE_LIMIT_MS = 2000;
/** An SQL expression that only the connections to one database of one running server have in common. */
const DATABASE = `md5(concat(extract(epoch FROM pg_postmaster_start_time()), ' ', current_database()))`;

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
 * A script that creates what is missing, and replaces older procedures. An account that may not replace them goes on with
 * the old ones. `IF NOT EXISTS` alone would need the right to create, even if the thing exists.
 *
 * If two connections run this at the same time, one waits for the other. The catalog cache of the waiting connection may then be
 * out of date. Reading a table refreshes the cache, so the script does this before it looks for the schema. If nothing is left
 * to do, an exception gives the lock back, which the transaction would otherwise keep.
 */
function setUp(schema: string): string {
  return `DO $setup$ BEGIN
PERFORM pg_advisory_xact_lock(hashtext('pawl fence ' || '${schema}'));
PERFORM FROM pg_catalog.pg_namespace LIMIT 1;
IF coalesce(substring(${commentOf(schema)} FROM 'revision ([0-9]+)')::int, 0) >= ${REVISION} THEN RAISE no_data_found; END IF;
IF to_regnamespace('${schema}') IS NULL THEN CREATE SCHEMA ${schema}; END IF;
IF to_regclass('${schema}.meta') IS NULL THEN ${tables(schema)} END IF;
COMMENT ON TABLE ${schema}.meta IS '${formatComment(REVISION)}';
${procedures(schema)}
EXCEPTION WHEN no_data_found THEN NULL; WHEN insufficient_privilege THEN
  IF to_regclass('${schema}.meta') IS NULL THEN RAISE; END IF;
END $setup$`;
}

/** One statement that runs `script`, and has no characters that a library replaces. */
function opaque(script: string): string {
  return `DO 'BEGIN EXECUTE ${textValue(script).replaceAll("'", "''")}; END'`;
}

/**
 * Runs the set-up on the first of the other connections that reaches the transaction's database, and can take its role. So the
 * result is the same as inside the transaction, but others need not wait for the commit.
 *
 * @returns whether this succeeded
 */
async function setUpOutside(
  tx: SqlStatements,
  schema: string,
  outside: readonly RunOutside[],
): Promise<boolean> {
  if (outside.length === 0) return false;
  // At a higher level, the transaction would not see what another connection creates.
  const text = `SELECT concat(${DATABASE}, current_user) AS state WHERE current_setting('transaction_isolation') LIKE 'read %'`;
  const state = firstText(schema, await tx.rows(text));
  if (state === undefined) return false;
  const [database, role] = [state.slice(0, 32), state.slice(32)];
  const statement = opaque(`DO $outside$ BEGIN
IF ${DATABASE} <> ${textValue(database)} THEN RAISE 'The fence belongs in another database.'; END IF;
PERFORM set_config('role', ${textValue(role)}, true);
EXECUTE ${textValue(setUp(schema))};
END $outside$`);
  for (const run of outside)
    if (await within(systemClock, OUTSIDE_LIMIT_MS, run(statement)).catch(() => undefined)) return true;
  return false;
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

/** @returns `undefined` if the transaction sees no row in `meta` */
async function installed(client: SqlStatements, schema: string): Promise<Installed | undefined> {
  const text = `SELECT concat_ws(' ', format,
      coalesce(has_function_privilege(to_regprocedure('${schema}.admit(text, bigint, int)'), 'EXECUTE'), false),
      EXISTS (SELECT FROM pg_proc WHERE oid = to_regprocedure('${schema}.honour(text, bigint, bigint)') AND strpos(prosrc, 'transaction_isolation') > 0),
      txid_current_if_assigned() IS NULL, ${commentOf(schema)}) AS state FROM ${schema}.meta`;
  const state = firstText(schema, await client.rows(text));
  if (state === undefined) return undefined;
  const [, format, canAdmit, canForget, isLasting] = /^(\d+) ([tf]) ([tf]) ([tf])/.exec(state) ?? [];
  if (format === undefined) throw noFormat(schema);
  if (Number(format) > FORMAT) throw new FenceVersionError(schema, Number(format), FORMAT);
  const revision = checkFormat(schema, state);
  return { revision, canAdmit: canAdmit === 't', canForget: canForget === 't', isLasting: isLasting === 't' };
}

/**
 * Creates or upgrades the tables and procedures. Parallel calls are safe.
 *
 * @param outside other connections, if the client is in a transaction. If none of them can do it, it is part of the transaction.
 * @throws FenceVersionError if a newer version of Pawl created them; FenceUsageError if the account lacks a right
 */
export async function prepareSchema(
  client: SqlStatements,
  schema: string,
  outside: readonly RunOutside[] = [],
): Promise<Installed> {
  try {
    const found = (await isPrepared(client, schema)) ? await installed(client, schema) : undefined;
    if (found !== undefined && found.revision >= REVISION) return found;
    if (!(await setUpOutside(client, schema, outside))) await client.change(opaque(setUp(schema)));
    const created = await installed(client, schema);
    if (created === undefined) throw noFormat(schema);
    return created;
  } catch (error) {
    const { code } = databaseError(error);
    if (code === NOT_SERIALIZABLE) throw newerThanTransaction(schema, error);
    throw code === NOT_ALLOWED ? lacksRights(schema, error) : error;
  }
}

function noFormat(schema: string): FenceUsageError {
  return unreadable(schema, `${schema}.meta has no format`);
}

function newerThanTransaction(schema: string, cause: unknown): FenceBusyError {
  return new FenceBusyError(
    schema,
    `The fence in the schema ${schema} was created after this transaction took its snapshot. Repeat the transaction.`,
    { cause },
  );
}

export function lacksRights(schema: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    schema,
    `The account may not create or use the fence in the schema ${schema} (${databaseError(cause).message}). Call postgresFence().migrate with an account that may. ` +
      'Then grant USAGE on the schema, SELECT on its table meta, and SELECT, INSERT and UPDATE on its table token.',
    { cause },
  );
}

import { StoreUnusableError, StoreVersionError } from '../../errors.ts';
import type { Query } from './connection.ts';
import type { Connections } from './connections.ts';
import { codeOf, INSUFFICIENT_PRIVILEGE, toPawlError } from './failures.ts';
import { dropFunctions, functions } from './functions.ts';
import { REVISION, revise, revisionOf } from './revisions.ts';

/** Longest time for one statement of an upgrade, in ms. */
const UPGRADE_LIMIT_MS = 600_000;
/** If the client of an upgrade is silent for this long, in ms, Postgres rolls the upgrade back and so frees its locks. */
const SILENCE_LIMIT_MS = 10_000;

/**
 * The steps that create and upgrade Pawl's tables. Step n changes format n into format n + 1. A new store runs all steps, and an
 * old store runs the missing ones. Never change a published step.
 *
 * Text is stored as UTF-8 bytes. Postgres' own text type cannot contain a NUL character, and its order depends on the collation.
 */
export const STEPS: readonly ((schema: string) => string)[] = [
  (schema) => `
CREATE TABLE ${schema}.meta (id int PRIMARY KEY CHECK (id = 1), format int NOT NULL, version bigint NOT NULL);
CREATE TABLE ${schema}.entry (key bytea PRIMARY KEY, value bytea NOT NULL, version bigint NOT NULL);
CREATE TABLE ${schema}.session (id text PRIMARY KEY, ttl_ms bigint NOT NULL, expires_at timestamptz);
CREATE INDEX session_expiry ON ${schema}.session (expires_at);
INSERT INTO ${schema}.meta VALUES (1, 1, 0);`,

  // Versions now come from a sequence. `due_ms` is the time at which a live session expires. For an ended session, it is the time
  // at which another engine must remove its locks.
  (schema) => `
LOCK TABLE ${schema}.meta, ${schema}.entry, ${schema}.session;
DROP FUNCTION IF EXISTS ${schema}.commit(jsonb), ${schema}.finish(text[]);
CREATE SEQUENCE ${schema}.version;
SELECT setval('${schema}.version', greatest(version, 1), version > 0) FROM ${schema}.meta;
ALTER TABLE ${schema}.meta DROP COLUMN version, ADD COLUMN written_by timestamptz NOT NULL DEFAULT pg_postmaster_start_time(), ADD COLUMN correction_ms bigint NOT NULL DEFAULT 0;
ALTER TABLE ${schema}.session ADD COLUMN due_ms bigint NOT NULL DEFAULT 0, ADD COLUMN ended boolean NOT NULL DEFAULT false;
UPDATE ${schema}.session SET ended = expires_at IS NULL, due_ms = coalesce(extract(epoch FROM expires_at) * 1000, 0);
ALTER TABLE ${schema}.session DROP COLUMN expires_at;
CREATE INDEX session_due ON ${schema}.session (due_ms);
CREATE INDEX session_renewed ON ${schema}.session ((due_ms - ttl_ms));`,

  // These steps only replace the SQL functions. The tables stay the same.
  () => 'SELECT',
  () => 'SELECT',
  () => 'SELECT',
];

/** The format of the tables that this version of Pawl uses. */
export const FORMAT = STEPS.length;

/**
 * Creates Pawl's tables and SQL functions, or upgrades them if they are from an older Pawl. Several engines may do this at the
 * same time.
 *
 * @param steps see {@link STEPS}.
 * @returns the revision of the store.
 * @throws StoreVersionError if the tables are from a newer Pawl, StoreUnusableError if the account may not change the tables,
 * EngineUnavailableError
 */
export async function prepareSchema(
  connections: Connections,
  schema: string,
  steps = STEPS,
): Promise<number> {
  const query: Query = (text, values) => connections.query(text, values);
  const format = steps.length;
  let revision: number | undefined;
  try {
    if ((await knownFormatOf(query, schema, format)) === format)
      revision = await revisionOf(query, schema, format);
    if (revision !== undefined && revision >= REVISION) return revision;
    return await alone(connections, schema, (patiently) => upgrade(patiently, schema, steps));
  } catch (error) {
    if (codeOf(error) !== INSUFFICIENT_PRIVILEGE) throw toPawlError(error);
    if (revision !== undefined) return revision;
    const detail = `it is empty or from an older Pawl, or this account has no rights in it (${(error as Error).message}). Run "pawl migrate" once with an account that may change it, and grant the rights that docs/engines.md lists`;
    throw new StoreUnusableError(`The schema "${schema}"`, detail, { cause: error });
  }
}

/** Runs `work` in one transaction, while no other engine changes the schema. If it fails or is killed, it has changed nothing. */
async function alone<T>(
  connections: Connections,
  schema: string,
  work: (query: Query) => Promise<T>,
): Promise<T> {
  const client = await connections.take();
  const query: Query = async (text, values = []) =>
    (await client.query({ text, values, query_timeout: UPGRADE_LIMIT_MS })).rows;
  try {
    await query(
      `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = ${SILENCE_LIMIT_MS}`,
    );
    await query('SELECT pg_advisory_xact_lock(hashtext($1))', [`pawl ${schema}`]);
    // Another engine may have done the upgrade while this engine waited. Postgres notices new tables only when it opens a table.
    await query('SELECT FROM pg_catalog.pg_namespace LIMIT 1');
    const result = await work(query);
    await query('COMMIT');
    client.release();
    return result;
  } catch (error) {
    // The connection still has an open transaction.
    connections.discard(client, error);
    throw error;
  }
}

/** @returns the revision of the store afterwards. */
async function upgrade(query: Query, schema: string, steps: typeof STEPS): Promise<number> {
  const format = steps.length;
  const found = await knownFormatOf(query, schema, format);
  if (found < format) {
    // An account without the right to create schemas can still use an existing one.
    const there = await query('SELECT FROM pg_namespace WHERE nspname = $1', [schema]);
    if (there.length === 0) await query(`CREATE SCHEMA ${schema}`);
    for (const step of steps.slice(found)) await query(step(schema));
    await query(dropFunctions(schema));
    await query(functions(schema, format));
    await query(`UPDATE ${schema}.meta SET format = ${format}`);
  }
  const revision = await revisionOf(query, schema, format);
  if (revision < REVISION) await query(revise(schema, format, revision));
  return Math.max(revision, REVISION);
}

/** The format of the tables, or 0 if there are none. @throws StoreVersionError if it is higher than `known`. */
export async function knownFormatOf(query: Query, schema: string, known: number): Promise<number> {
  const found = await formatOf(query, schema);
  if (found > known) throw new StoreVersionError(`The schema "${schema}"`, found, known);
  return found;
}

async function formatOf(query: Query, schema: string): Promise<number> {
  const [table] = (await query(`SELECT to_regclass('${schema}.meta')::text AS name`)) as {
    name: string | null;
  }[];
  if (table?.name == null) return 0;
  const [meta] = (await query(`SELECT format FROM ${schema}.meta`)) as { format: number }[];
  return meta?.format ?? 0;
}

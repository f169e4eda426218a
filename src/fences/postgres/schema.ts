import { FenceVersionError } from '../errors.ts';
import { type PostgresClient, rowsOf } from './client.ts';
import { guardFunctions } from './guard-functions.ts';

export const DEFAULT_SCHEMA = 'pawl_fence';

/** The version of the tables. Increase this number whenever you change the tables. */
const FORMAT = 1;

/** The SQLSTATEs of the errors that the fence's own database functions raise. */
export const STALE = 'PW001';
export const MISSING = 'PW002';
export const JUMP = 'PW003';
export const BAD_NAME = 'PW004';

/**
 * The SQL script that creates the tables and functions of the fence. The most important one is `honour`, which checks a token.
 * Programs in any language can call it.
 *
 * `honour` stores the token of the resource. If it refuses the token, the whole transaction fails. So the write is undone even if
 * the program ignores the error. The parameter `at_least` comes from the option `maxJump`: the resource must already have
 * accepted a token that is not lower.
 *
 * `forget` deletes the tokens of old resources. The row with the empty name stores the lowest token that is still allowed.
 * `honour` reads this row only after it has written the row of the resource. If `forget` has deleted this resource, the new limit
 * is then committed. Above READ COMMITTED, the transaction might still see the old limit. So `honour` locks the row, which fails
 * if the limit has changed.
 *
 * The row of the resource stays locked until the transaction ends. So no other holder can raise the token between the check and
 * the write. Transactions with the same token share the lock, so they can write in parallel. A transaction never takes the shared
 * lock first and then the exclusive lock, because two such transactions would deadlock. While a transaction waits for the shared
 * lock, the token may rise. Postgres then returns no row, but may keep the lock. So `honour` refuses lower tokens before it takes
 * the exclusive lock.
 *
 * Row locks have no queue. New shared locks can overtake a waiting exclusive lock, so old writers could block the next holder for
 * ever. Advisory locks have a queue. So each transaction first takes an advisory lock, which is shared or exclusive like the row
 * lock.
 *
 * Guards are triggers that find writes without a current token. For them, `honour` lists the tokens of the transaction in a
 * setting. Each entry has the transaction id, the token and the resource, between record separators. The transaction id prevents
 * cheating with one setting for the whole session. The setting costs half as much as the check. So if the token is already
 * stored, `honour` skips the setting until the first guard is installed.
 *
 * If two connections run this script at the same time, one waits for the other. The catalog cache of the waiting connection may
 * then be out of date. Reading a table refreshes the cache, so the script does this before it looks for the schema.
 *
 * A procedure costs a third of a function. But Postgres prepares each expression of a procedure again in each transaction. So the
 * usual case has a short procedure, and all other cases are in a second one.
 */
function tables(schema: string): string {
  const queue = `hashtextextended(of_resource, hashtext('${schema}'))`;
  const carry = `set_config('${schema}.tokens',
    concat(current_setting('${schema}.tokens', true), chr(30), txid_current(), ' ', of_token, ' ', of_resource, chr(30)), true)`;
  return `
SELECT pg_advisory_xact_lock(hashtext('pawl fence ' || '${schema}'));
SELECT FROM pg_catalog.pg_namespace LIMIT 1;
CREATE SCHEMA IF NOT EXISTS ${schema};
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
INSERT INTO ${schema}.token (resource, token) VALUES ('', 0) ON CONFLICT DO NOTHING;

CREATE OR REPLACE PROCEDURE ${schema}.honour(of_resource text, of_token bigint) LANGUAGE plpgsql AS $$
BEGIN
  PERFORM pg_advisory_xact_lock_shared(${queue}) FROM ${schema}.token t
    WHERE t.resource = of_resource AND t.token = of_token AND NOT t.guarded FOR SHARE;
  IF NOT FOUND THEN
    CALL ${schema}.honour(of_resource, of_token, 0);
  END IF;
END $$;

CREATE OR REPLACE PROCEDURE ${schema}.honour(of_resource text, of_token bigint, at_least bigint) LANGUAGE plpgsql AS $$
DECLARE
  highest bigint;
  is_guarded boolean;
BEGIN
  SELECT t.guarded, pg_advisory_xact_lock_shared(${queue}) INTO is_guarded FROM ${schema}.token t
    WHERE t.resource = of_resource AND t.token = of_token FOR SHARE;
  IF is_guarded THEN
    PERFORM ${carry};
  ELSIF NOT FOUND THEN
    IF of_resource IS NULL OR of_token IS NULL OR of_token < 1 THEN
      RAISE EXCEPTION USING ERRCODE = '${MISSING}', MESSAGE = format('"%s" is fenced, but no token was given', of_resource);
    END IF;
    IF of_resource = '' OR strpos(of_resource, chr(30)) > 0 THEN
      RAISE EXCEPTION USING ERRCODE = '${BAD_NAME}', MESSAGE = format('"%s" is not a valid name for a fenced resource', of_resource);
    END IF;
    IF at_least > 0 AND NOT EXISTS (SELECT FROM ${schema}.token t WHERE t.resource IN (of_resource, '') AND t.token >= at_least) THEN
      SELECT t.token INTO highest FROM ${schema}.token t WHERE t.resource = of_resource;
      RAISE EXCEPTION USING ERRCODE = '${JUMP}', DETAIL = coalesce(highest::text, ''),
        MESSAGE = format('"%s" refused token %s, since it is too far above the highest accepted one', of_resource, of_token);
    END IF;
    SELECT t.token INTO highest FROM ${schema}.token t WHERE t.resource = of_resource AND t.token > of_token;
    IF NOT FOUND THEN
      PERFORM pg_advisory_xact_lock(${queue});
      INSERT INTO ${schema}.token AS t (resource, token) VALUES (of_resource, of_token)
        ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE excluded.token >= t.token;
      IF NOT FOUND THEN
        SELECT t.token INTO highest FROM ${schema}.token t WHERE t.resource = of_resource;
      ELSE
        IF current_setting('transaction_isolation') NOT LIKE 'read %' THEN
          PERFORM FROM ${schema}.token t WHERE t.resource = '' FOR SHARE;
        END IF;
        SELECT t.token INTO highest FROM ${schema}.token t WHERE t.resource = '' AND t.token > of_token;
      END IF;
    END IF;
    IF highest IS NOT NULL THEN
      RAISE EXCEPTION USING ERRCODE = '${STALE}', DETAIL = highest::text,
        MESSAGE = format('"%s" refused token %s: it has accepted the higher token %s, so there was a later holder', of_resource, of_token, highest),
        HINT = 'Stop, and acquire the lock again.';
    END IF;
    PERFORM ${carry};
  END IF;
END $$;
${guardFunctions(schema)}`;
}

/** Whether the tables of the fence exist. */
export async function isPrepared(client: PostgresClient, schema: string): Promise<boolean> {
  const answer = await client.query(`SELECT to_regclass('${schema}.meta')::text AS meta`);
  return rowsOf<{ meta: string | null }>(answer)[0]?.meta != null;
}

/** Whether the tables stay. If the present transaction has created them, a rollback removes them. */
export type Readiness = 'for good' | 'in this transaction';

/**
 * Creates the tables and functions if they do not exist. If a transaction is open, they are part of it. Parallel calls are safe.
 *
 * @throws FenceVersionError if a newer version of Pawl created them
 */
export async function prepareSchema(client: PostgresClient, schema: string): Promise<Readiness> {
  const made = !(await isPrepared(client, schema));
  if (made) await client.query(tables(schema));
  const [meta] = rowsOf<{ format: number; own: boolean | null }>(
    await client.query(
      `SELECT format, xmin::text = (txid_current_if_assigned() % 4294967296)::text AS own FROM ${schema}.meta`,
    ),
  );
  const format = meta?.format ?? 0;
  if (format > FORMAT) throw new FenceVersionError(schema, format, FORMAT);
  return made || meta === undefined || meta.own === true ? 'in this transaction' : 'for good';
}

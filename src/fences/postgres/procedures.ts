/** The SQLSTATEs of the errors that the fence's own database functions raise. */
export const STALE = 'PW001';
export const MISSING = 'PW002';
export const JUMP = 'PW003';
export const BAD_NAME = 'PW004';

/** A setting of the transaction, in which a check leaves its answer: the token that is then stored. */
export const ANSWER = 'pawl.answer';
/** Follows the token in an answer if the row with the lowest allowed token is missing. */
export const EMPTIED = ' emptied';

/** An SQL expression for the advisory lock of a resource. */
export function queueOf(schema: string, resource: string): string {
  return `hashtextextended(${resource}, hashtext('${schema}'))`;
}

/** An SQL expression that adds a token to those that the guards find for a transaction. */
export function carryToken(schema: string, transaction: string, token: string, resource: string): string {
  return `set_config('${schema}.tokens',
    concat(current_setting('${schema}.tokens', true), chr(30), ${transaction}, ' ', ${token}, ' ', ${resource}, chr(30)), true)`;
}

const IDLE_LIMIT = "'idle_in_transaction_session_timeout'";

/** The end of a SELECT that sets the idle limit of the present transaction. A lower limit of the connection stays. */
export function limitIdleTime(ms: string | number): string {
  return `set_config(${IDLE_LIMIT}, CAST(${ms} AS text), true) WHERE CAST(current_setting(${IDLE_LIMIT}) AS interval) NOT BETWEEN '1 ms' AND ${ms} * interval '1 ms'`;
}

/**
 * The procedures that check a token. Programs in any language can call them.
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
 * A procedure costs a third of a function. But Postgres prepares each expression of a procedure again in each transaction. So the
 * usual cases have short procedures. `honour` with two parameters is for a token that is already stored. `admit` also has a new
 * token, which every new lease brings: one upsert, and the look at the lowest token. Both leave all other cases to `honour` with
 * three parameters.
 *
 * `admit` is the whole check of Pawl's own transactions. It limits the idle time, unless the connection has a lower limit or
 * `idle_ms` is NULL. It always lists the token, because a restore brings guards without an installation. Its answer is a setting,
 * because an INOUT parameter would need a new procedure. `pg_restore --clean` of an older backup could then not drop the schema.
 */
export function procedures(schema: string): string {
  const queue = queueOf(schema, 'of_resource');
  const carry = carryToken(schema, 'txid_current()', 'of_token', 'of_resource');
  const refuse = `RAISE EXCEPTION USING ERRCODE = '${STALE}', DETAIL = highest::text,
        MESSAGE = format('"%s" refused token %s: it has accepted the higher token %s, so there was a later holder', of_resource, of_token, highest),
        HINT = 'Stop, and acquire the lock again.'`;
  return `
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
      ${refuse};
    END IF;
    PERFORM ${carry};
  END IF;
END $$;

CREATE OR REPLACE PROCEDURE ${schema}.admit(of_resource text, of_token bigint, idle_ms int) LANGUAGE plpgsql AS $$
DECLARE
  stored bigint;
  highest bigint;
  ignored text;
BEGIN
  INSERT INTO ${schema}.token AS t (resource, token)
    SELECT of_resource, of_token FROM (
      SELECT pg_advisory_xact_lock(${queue})
      WHERE of_token > 0 AND of_resource <> '' AND strpos(of_resource, chr(30)) = 0
        AND current_setting('transaction_isolation') = 'read committed'
        AND NOT EXISTS (SELECT FROM ${schema}.token s WHERE s.resource = of_resource AND s.token >= of_token)
    ) AS in_turn
    ON CONFLICT (resource) DO UPDATE SET token = excluded.token WHERE excluded.token >= t.token RETURNING t.token INTO stored;
  IF FOUND THEN
    SELECT t.token INTO highest FROM ${schema}.token t WHERE t.resource = '';
    IF highest > of_token THEN
      ${refuse};
    END IF;
  ELSE
    SELECT t.token, pg_advisory_xact_lock_shared(${queue}) INTO stored, ignored FROM ${schema}.token t
      WHERE t.resource = of_resource AND t.token = of_token FOR SHARE;
    IF NOT FOUND THEN
      CALL ${schema}.honour(of_resource, of_token, 0);
      SELECT t.token INTO stored FROM ${schema}.token t WHERE t.resource = of_resource;
    END IF;
    PERFORM FROM ${schema}.token t WHERE t.resource = '';
  END IF;
  ignored := set_config('${ANSWER}', concat(stored, CASE WHEN NOT FOUND THEN '${EMPTIED}' END), true);
  ignored := ${carry};
  IF idle_ms IS NOT NULL AND current_setting(${IDLE_LIMIT}) = '0' THEN
    ignored := set_config(${IDLE_LIMIT}, idle_ms::text, true);
  ELSE
    PERFORM ${limitIdleTime('idle_ms')};
  END IF;
END $$;
`;
}

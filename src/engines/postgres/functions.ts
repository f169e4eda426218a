import { CLEANUP_TIMEOUT_MS, EXPIRY_BATCH_SIZE } from '../expiry-feed.ts';
import { MIN_JUMP } from '../versions.ts';
import { CLOCK_JUMPED, ISOLATION_TOO_STRICT } from './failures.ts';
import { CLOCK_VERSION, keepUp } from './versions.ts';

/** Shortest delay between two searches for ended sessions, in ms. */
const MIN_DELAY_MS = 50;
/** Largest jump back of Postgres' clock that Pawl ignores, in ms. */
export const CLOCK_TOLERANCE_MS = 1000;

/**
 * Settings for functions that run often. Postgres plans their statements only once for each connection, and always with an index.
 * Otherwise a plan for a nearly empty table would later read a large table completely. `meta` is read without an index,
 * which now looks expensive to Postgres. `jit = off` keeps Postgres from compiling such a statement.
 */
export const PLANNED_ONCE =
  'SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off';

/** SQL that is true if each statement sees all commits that happened before it began. */
export const IS_READ_COMMITTED = `current_setting('transaction_isolation') IN ('read committed', 'read uncommitted')`;

/**
 * The full name of one of Pawl's SQL functions. The name contains the format number of the tables. An upgrade drops the functions
 * of the old format. So a process that only knows the old format gets an error at its next call.
 */
export function functionName(schema: string, format: number, name: string): string {
  return `${schema}.pawl_${format}_${name}`;
}

/** SQL that drops all of Pawl's functions in a schema, including those of older formats. */
export function dropFunctions(schema: string): string {
  return `
DO $do$
DECLARE old regprocedure;
BEGIN
  FOR old IN SELECT oid FROM pg_proc WHERE pronamespace = '${schema}'::regnamespace AND proname ~ '^pawl_[0-9]+_' LOOP
    EXECUTE 'DROP FUNCTION ' || old;
  END LOOP;
END $do$;`;
}

/**
 * SQL that creates Pawl's functions. The engine makes each change with one function call. Each call is one transaction with the
 * isolation level "read committed". So every statement sees all commits that happened before the statement began.
 *
 * Processes of the previous release call these functions too, so their arguments and results must not change. A change needs a
 * revision.
 *
 * A function that reads a table must be volatile, so that it takes its snapshot after it has waited for the table. A stable one
 * uses its caller's older snapshot, to which a table looks empty once `ALTER TABLE` or `REPACK (CONCURRENTLY)` has rewritten it.
 * `left` can be stable, because Postgres inlines it, and so locks its tables while it plans the caller's statement.
 *
 * To avoid deadlocks, all functions lock rows in the same order: first rows of `entry` by key, then rows of `session` by id.
 */
export function functions(schema: string, format: number): string {
  const name = (suffix: string) => functionName(schema, format, suffix);
  const wallMs = '(extract(epoch FROM clock_timestamp()) * 1000)::bigint';
  const nowMs = `(SELECT ${wallMs} + m.correction_ms FROM ${schema}.meta m)`;
  // If the last renewal seems to be in the future, the clock was set back after it. Then the session gets its whole TTL again.
  const isFromFuture = `s.due_ms - s.ttl_ms > now_ms + ${CLOCK_TOLERANCE_MS}`;
  const checkIsolation = `IF NOT ${IS_READ_COMMITTED} THEN
    RAISE EXCEPTION USING ERRCODE = '${ISOLATION_TOO_STRICT}', MESSAGE = 'its connections use a stricter isolation level than read committed, and would '
      'read outdated data. Set default_transaction_isolation to "read committed" for the role or the database';
  END IF;`;
  const failIfClockJumped = `IF now_ms > latest_ms THEN
      RAISE EXCEPTION USING ERRCODE = '${CLOCK_JUMPED}', MESSAGE = 'the clock may have jumped forward';
    END IF;`;
  return `
-- The store's time in ms, and the correction that it contains. See store-clock.ts.
CREATE OR REPLACE FUNCTION ${name('clock')}(OUT now_ms bigint, OUT correction bigint) LANGUAGE sql AS $$
  SELECT ${wallMs} + m.correction_ms, m.correction_ms FROM ${schema}.meta m
$$;

-- Sets the store's time back, if the correction is still the one that the caller saw.
CREATE OR REPLACE FUNCTION ${name('correct')}(seen bigint, ahead_ms bigint) RETURNS void LANGUAGE sql AS $$
  UPDATE ${schema}.meta SET correction_ms = seen - ahead_ms WHERE correction_ms = seen
$$;

-- Opens or renews a session. Returns false if it has expired.
CREATE OR REPLACE FUNCTION ${name('open')}(of_id text, of_ttl_ms bigint) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
  now_ms constant bigint := ${nowMs};
BEGIN
  INSERT INTO ${schema}.session AS s (id, ttl_ms, due_ms) VALUES (of_id, of_ttl_ms, now_ms + of_ttl_ms)
    ON CONFLICT (id) DO UPDATE SET ttl_ms = excluded.ttl_ms, due_ms = excluded.due_ms WHERE NOT s.ended AND s.due_ms > now_ms;
  RETURN FOUND;
END $$;

-- Renews sessions. Returns those that have expired. Also returns those that another transaction has locked, because it does not wait for them.
CREATE OR REPLACE FUNCTION ${name('renew')}(ids text[]) RETURNS text[] LANGUAGE plpgsql ${PLANNED_ONCE} AS $$
DECLARE
  now_ms constant bigint := ${nowMs};
  renewed constant text[] := ARRAY(
    SELECT s.id FROM ${schema}.session s WHERE s.id = ANY (ids) AND NOT s.ended AND s.due_ms > now_ms ORDER BY s.id FOR NO KEY UPDATE SKIP LOCKED
  );
BEGIN
  UPDATE ${schema}.session s SET due_ms = now_ms + s.ttl_ms WHERE s.id = ANY (renewed);
  RETURN ARRAY(SELECT asked FROM unnest(ids) AS asked WHERE asked <> ALL (renewed));
END $$;

-- The time until each of these sessions expires, in ms. Ended sessions are missing.
CREATE OR REPLACE FUNCTION ${name('left')}(ids text[]) RETURNS TABLE (id text, left_ms bigint) LANGUAGE sql STABLE AS $$
  SELECT s.id, s.due_ms - now_ms FROM ${schema}.session s, ${nowMs} AS clock (now_ms)
  WHERE s.id = ANY (ids) AND NOT s.ended AND s.due_ms > now_ms
$$;

-- Ends the given sessions that have expired. \`latest_ms\` is the latest time that the caller thinks possible. Without it, ends all of them.
-- Returns those that have ended or never existed.
--
-- A session is reported as ended only after this function has ended it. The function waits for commits that depend on the session, because they
-- lock its row. So the engine that cleans up after a session finds everything that was committed for it.
CREATE OR REPLACE FUNCTION ${name('finish')}(ids text[], latest_ms bigint) RETURNS text[] LANGUAGE plpgsql AS $$
DECLARE
  now_ms constant bigint := ${nowMs};
  due text[];
BEGIN
  ${checkIsolation}
  UPDATE ${schema}.session s SET due_ms = now_ms + s.ttl_ms WHERE s.id = ANY (ids) AND ${isFromFuture};
  due := ARRAY(
    SELECT s.id FROM ${schema}.session s WHERE s.id = ANY (ids) AND NOT s.ended AND (latest_ms IS NULL OR s.due_ms <= now_ms)
    ORDER BY s.id FOR UPDATE
  );
  IF cardinality(due) > 0 THEN
    ${failIfClockJumped}
    UPDATE ${schema}.session s SET ended = true, ttl_ms = ${CLEANUP_TIMEOUT_MS}, due_ms = now_ms WHERE s.id = ANY (due);
  END IF;
  RETURN ARRAY(
    SELECT asked FROM unnest(ids) AS asked WHERE NOT EXISTS (SELECT FROM ${schema}.session s WHERE s.id = asked AND NOT s.ended)
  );
END $$;

-- Ends expired sessions. Returns ended sessions for the caller to clean up after, and the time until the next look in ms. It does not wait for
-- commits: a session that a commit has locked is left for the next look.
CREATE OR REPLACE FUNCTION ${name('look')}(latest_ms bigint, OUT taken text[], OUT next_ms bigint) LANGUAGE plpgsql AS $$
DECLARE
  now_ms constant bigint := ${nowMs};
BEGIN
  UPDATE ${schema}.session s SET due_ms = now_ms + s.ttl_ms WHERE ${isFromFuture};
  taken := ARRAY(
    SELECT s.id FROM ${schema}.session s WHERE s.due_ms <= now_ms ORDER BY s.due_ms LIMIT ${EXPIRY_BATCH_SIZE} FOR UPDATE SKIP LOCKED
  );
  IF cardinality(taken) > 0 THEN
    ${failIfClockJumped}
    UPDATE ${schema}.session s SET ended = true, ttl_ms = ${CLEANUP_TIMEOUT_MS}, due_ms = now_ms + ${CLEANUP_TIMEOUT_MS} WHERE s.id = ANY (taken);
  END IF;
  next_ms := (SELECT min(s.due_ms) FROM ${schema}.session s) - now_ms;
  IF next_ms < ${MIN_DELAY_MS} THEN
    next_ms := ${MIN_DELAY_MS};
  END IF;
END $$;

-- Forgets ended sessions, unless there is an entry from \`lower\` up to, but not including, \`upper\`.
CREATE OR REPLACE FUNCTION ${name('forget')}(ids text[], lower bytea, upper bytea) RETURNS void LANGUAGE sql AS $$
  DELETE FROM ${schema}.session WHERE id = ANY (ids) AND ended
    AND NOT EXISTS (SELECT FROM ${schema}.entry WHERE entry.key >= lower AND entry.key < upper)
$$;

-- The settings that decide what a crash or a failover can lose.
CREATE OR REPLACE FUNCTION ${name('settings')}() RETURNS TABLE (name text, setting text) LANGUAGE sql STABLE AS $$
  SELECT s.name, s.setting FROM pg_settings s
  WHERE s.name IN ('fsync', 'full_page_writes', 'synchronous_commit', 'synchronous_standby_names', 'server_version')
$$;

-- Reads keys (part 0) and ranges (part n is the n-th range). It is one statement, so it reads one snapshot.
CREATE OR REPLACE FUNCTION ${name('read')}(keys bytea[], lowest bytea[], below bytea[], most int[])
RETURNS TABLE (part bigint, key bytea, value bytea, version text) LANGUAGE plpgsql VOLATILE ${PLANNED_ONCE} AS $$
BEGIN
  RETURN QUERY
  SELECT 0::bigint, e.key, e.value, e.version::text FROM ${schema}.entry e WHERE e.key = ANY (keys)
  UNION ALL
  SELECT r.part, e.key, e.value, e.version::text
  FROM unnest(lowest, below, most) WITH ORDINALITY AS r (lower, upper, wanted, part)
  CROSS JOIN LATERAL (
    SELECT * FROM ${schema}.entry WHERE entry.key >= r.lower AND entry.key < r.upper ORDER BY entry.key LIMIT r.wanted
  ) AS e;
END $$;

-- Commits a batch of writes. See commit.ts for the arguments and the answer.
-- An expected version of 0 means that the key must not exist. NULL means that the key may have any version.
CREATE OR REPLACE FUNCTION ${name('commit')}(
  rounds int[], alive text[], writes int[], keys bytea[], expected bigint[], actions text[], new_values bytea[]
) RETURNS json LANGUAGE plpgsql ${PLANNED_ONCE} AS $$
DECLARE
  -- Without changes this only reads. It takes no locks and needs no flush.
  changes constant boolean := 'check' <> ANY (actions);
  refusal json;
  behind boolean;
  doubtful text[];
  differing int[] := '{}';
  failed int[] := '{}';
  versions text[];
  since int := 1;
  up_to int;
  has_made boolean := false;
  has_put boolean := false;
  next_version bigint;
  correction bigint;
  now_ms bigint;
BEGIN
  ${checkIsolation}
  IF changes THEN
    -- Locks every key. A missing key gets an entry with version 0. Nobody else sees it, but other transactions wait for it.
    INSERT INTO ${schema}.entry AS e (key, value, version)
      SELECT k, '', 0 FROM (SELECT DISTINCT ON (k) unnest(keys) AS k ORDER BY k) AS sorted
      ON CONFLICT (key) DO UPDATE SET version = 0 WHERE false;
    has_made := FOUND;
    IF cardinality(alive) > 0 THEN
      PERFORM FROM ${schema}.session s WHERE s.id = ANY (alive) ORDER BY s.id FOR KEY SHARE;
    END IF;
  END IF;
  SELECT m.written_by <> pg_postmaster_start_time(), m.correction_ms INTO behind, correction FROM ${schema}.meta m;
  IF changes AND behind THEN
    refusal := '{"behind": true}';
  ELSIF cardinality(alive) > 0 THEN
    now_ms := ${wallMs} + correction;
    doubtful := ARRAY(
      SELECT asked FROM unnest(alive) AS asked
      WHERE (SELECT NOT s.ended AND s.due_ms > now_ms AND NOT ${isFromFuture} FROM ${schema}.session s WHERE s.id = asked) IS NOT TRUE
    );
    IF cardinality(doubtful) > 0 THEN
      refusal := json_build_object('doubtful', doubtful);
    END IF;
  END IF;
  FOREACH up_to IN ARRAY rounds LOOP
    EXIT WHEN refusal IS NOT NULL;
    differing := differing || ARRAY(
      SELECT i FROM generate_series(since, up_to) AS i
      WHERE expected[i] <> coalesce((SELECT e.version FROM ${schema}.entry e WHERE e.key = keys[i]), 0)
    );
    IF cardinality(differing) > 0 THEN
      failed := ARRAY(SELECT DISTINCT writes[i] FROM unnest(differing) AS i);
    END IF;
    IF 'put' = ANY (actions) THEN
      ${keepUp(schema)}
      -- All keys are locked here. So this version is higher than all earlier versions of these keys.
      next_version := nextval('${schema}.version');
      INSERT INTO ${schema}.entry AS e (key, value, version)
        SELECT keys[i], new_values[i], next_version FROM generate_series(since, up_to) AS i
        WHERE actions[i] = 'put' AND writes[i] <> ALL (failed)
        ON CONFLICT (key) DO UPDATE SET value = excluded.value, version = excluded.version;
      has_put := has_put OR FOUND;
    ELSE
      SELECT last_value INTO next_version FROM ${schema}.version;
    END IF;
    IF 'delete' = ANY (actions) THEN
      DELETE FROM ${schema}.entry e WHERE e.key = ANY (ARRAY(
        SELECT keys[i] FROM generate_series(since, up_to) AS i WHERE actions[i] = 'delete' AND writes[i] <> ALL (failed)
      ));
    END IF;
    versions := versions || next_version::text;
    since := up_to + 1;
  END LOOP;
  -- An entry with version 0 is left only if some key was neither written nor deleted.
  IF has_made AND (refusal IS NOT NULL OR cardinality(failed) > 0 OR 'check' = ANY (actions)) THEN
    DELETE FROM ${schema}.entry e WHERE e.key = ANY (keys) AND e.version = 0;
  END IF;
  IF NOT has_put THEN
    -- Deletes grant nothing, so they need no flush. If a crash undoes a release, the next renewal finds it.
    SET LOCAL synchronous_commit = off;
  END IF;
  RETURN coalesce(refusal, json_build_object('differing', differing, 'versions', versions));
END $$;

-- Makes all later versions higher than \`least_version\`. Returns the last version before. A commit takes its version while it has locks in this
-- table, so the table lock makes sure that no commit takes one in the meantime.
--
-- Without \`least_version\`: if another server wrote last, this one may have missed its last commits. This one can be a promoted standby, a restored
-- backup, or a server that crashed. The start time shows that it is another server. Then versions jump ahead once, to more than any server can
-- have used until now. A fixed number is not enough: another server may have made the same jump, and that jump may be lost too.
-- A server that started without a recovery has lost no commits, or is a copy. Then the clock is enough, unless versions are ahead of it.
CREATE OR REPLACE FUNCTION ${name('raise')}(least_version bigint) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
  before bigint;
  by_clock bigint;
BEGIN
  LOCK TABLE ${schema}.entry IN SHARE ROW EXCLUSIVE MODE;
  before := (SELECT last_value - (NOT is_called)::int FROM ${schema}.version);
  IF least_version IS NULL THEN
    UPDATE ${schema}.meta SET written_by = pg_postmaster_start_time() WHERE written_by <> pg_postmaster_start_time();
    IF FOUND THEN
      by_clock := ${CLOCK_VERSION};
      least_version := greatest(before, by_clock) + ${MIN_JUMP};
      BEGIN
        IF before <= by_clock AND pg_last_wal_replay_lsn() IS NULL THEN
          least_version := by_clock;
        END IF;
      EXCEPTION WHEN OTHERS THEN NULL; -- Not every server that speaks Postgres' protocol tells this.
      END;
    END IF;
  END IF;
  IF least_version > before THEN
    PERFORM setval('${schema}.version', least_version);
  END IF;
  RETURN before::text;
END $$;
`;
}

/** Locks, the fence, and both together on a Postgres that flushes each commit. */
import type { PoolClient } from 'pg';
import type { Release } from '../../test/releases/release.ts';
import { havePostgres, PostgresServer } from '../../test/support/servers/postgres-server.ts';
import { compareColdStarts } from '../cold-start.ts';
import { portFor } from '../distance.ts';
import { compareHandOvers, compareLocks, measureMemory, pawlLocks } from '../locks.ts';
import { perRelease } from '../packages.ts';
import { advisoryLock, postgresPool } from '../postgres-locks.ts';
import { connected, started, suite } from '../resources.ts';
import { compareTasks } from '../turns.ts';

const INVOICES = 10_000;
/** About the size of one of Pawl's records. */
const RECORD = 'x'.repeat(250);

/*
 * These functions are lower bounds: the least that Postgres must do to store a lock with a session, or a token. They aren't
 * real locks, because they have no queue, don't handle conflicts, and take the token before they lock the keys.
 */
const SCHEMA = `
CREATE TABLE invoice AS SELECT id, 0 AS total FROM generate_series(0, ${INVOICES - 1}) AS id;
ALTER TABLE invoice ADD PRIMARY KEY (id);
CREATE TABLE record (key text PRIMARY KEY, value text, version bigint);
CREATE TABLE session (id text PRIMARY KEY, due timestamptz);
INSERT INTO session VALUES ('only', 'infinity');
CREATE TABLE highest (resource text PRIMARY KEY, token bigint);
CREATE SEQUENCE version;

CREATE FUNCTION insert_two(name text, content text) RETURNS bigint LANGUAGE plpgsql AS $$
DECLARE token bigint := nextval('version');
BEGIN
  INSERT INTO record SELECT kind || name, content, token
  FROM (VALUES ('lock/'), ('req/')) AS kinds (kind), (SELECT FROM session WHERE id = 'only' AND due > now() FOR KEY SHARE) AS live;
  RETURN token;
END $$;

CREATE FUNCTION delete_two(name text, token bigint) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
  PERFORM set_config('synchronous_commit', 'off', true);
  DELETE FROM record WHERE key IN ('lock/' || name, 'req/' || name) AND version = token;
END $$;

CREATE PROCEDURE upsert(name text, shown bigint) LANGUAGE plpgsql AS $$
BEGIN
  INSERT INTO highest VALUES (name, shown) ON CONFLICT (resource) DO UPDATE SET token = shown WHERE highest.token <= shown;
  IF NOT FOUND THEN RAISE 'stale token'; END IF;
END $$`;

await suite(havePostgres(), async () => {
  const port = await portFor(await started(new PostgresServer(['max_connections = 300'])));
  await measureMemory('Postgres', postgresPool(port));
  const pool = postgresPool(port);
  await pool.query(SCHEMA);
  // Each release gets its own database, or the previous one would run this one's stored procedures.
  const databaseOf = (release: Release) => `of_${release.name.toLowerCase()}`;
  const pools = await perRelease(async (release) => {
    await pool.query(`CREATE DATABASE ${databaseOf(release)}`);
    const own = postgresPool(port, databaseOf(release));
    await own.query(SCHEMA);
    return own;
  });

  const update = (tx: PoolClient, id: number) =>
    tx.query('UPDATE invoice SET total = total + 1 WHERE id = $1', [id % INVOICES]);
  const transaction = async (id: number, begin = 'BEGIN') => {
    const client = await pool.connect();
    await client.query(begin);
    await update(client, id);
    await client.query('COMMIT');
    client.release();
  };
  const upsertFirst = (id: number, token: unknown) =>
    transaction(id, `BEGIN; CALL upsert('invoice:${id}', ${token})`);
  const twoRows = async (name: string, callback: (token: string) => unknown) => {
    const [{ token }] = (await pool.query('SELECT insert_two($1, $2) AS token', [name, RECORD])).rows;
    await callback(token);
    await pool.query('SELECT delete_two($1, $2)', [name, token]);
  };

  const locks = {
    ...(await pawlLocks((release) => postgresPool(port, databaseOf(release)))),
    'advisory lock': advisoryLock(port),
  };
  await compareLocks('Postgres', { ...locks, 'bound: two rows, flushed': () => twoRows });

  await compareTasks('Postgres: pawl.transaction', {
    ...(await perRelease(async (release) => {
      const own = pools[release.name];
      const pawl = await connected(release, own);
      return (id: number) => pawl.transaction(`invoice:${id}`, own, (tx: PoolClient) => update(tx, id));
    })),
    'advisory lock in the transaction': (id) => transaction(id, `BEGIN; SELECT pg_advisory_xact_lock(${id})`),
    'bound: two rows and one upsert': (id) => twoRows(`invoice:${id}`, (token) => upsertFirst(id, token)),
  });

  const fenced = await perRelease(async (release) => {
    const fence = (await release.load('pawl/fences/postgres')).postgresFence();
    return (id: number) =>
      fence.transaction(pools[release.name], `fenced:${id}`, BigInt(id), (tx: PoolClient) => update(tx, id));
  });
  await compareTasks('Postgres: a fenced write with a new token', {
    ...fenced,
    'plain transaction': transaction,
    'bound: one upsert': (id) => upsertFirst(id, id),
  });

  await compareHandOvers('Postgres', locks);
  compareColdStarts('Postgres', `postgres://postgres@127.0.0.1:${port}/postgres`);
});

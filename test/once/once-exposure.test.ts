import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { once, postgresOnceStore } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';
import { serverHas } from '../support/servers/pinned-build.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';

const bench = new Bench();
const BOTH = 'public.pawl_once, pawl_once.pawl_once';
const pay = (db, options = {}) =>
  once(postgresOnceStore(db, options), crypto.randomUUID(), () => 1, { onCrash: 'refuse' });

// Roles belong to the whole server, so these tests need their own.
describe.skipIf(!havePostgres())('the records of once in a database with a data API', () => {
  const server = new PostgresServer();
  const urlOf = (database, user = 'postgres') => `postgres://${user}@127.0.0.1:${server.port}/${database}`;
  async function asAdmin(text) {
    const client = new pg.Client(urlOf('postgres'));
    await client.connect();
    await client.query(text).finally(() => client.end());
  }
  beforeAll(async () => {
    await server.start();
    await asAdmin(
      'CREATE ROLE reader; CREATE ROLE anonymous; CREATE ROLE anon IN ROLE reader; CREATE ROLE authenticated LOGIN; CREATE ROLE heir LOGIN IN ROLE authenticated',
    );
  });
  afterAll(() => server.stop());

  let count = 0;
  /** A database with Supabase's classic default privileges. */
  async function newDatabase() {
    const name = `shop_${++count}`;
    await asAdmin(`CREATE DATABASE ${name}`);
    const connect = (user) => {
      const pool = new pg.Pool({ connectionString: urlOf(name, user) });
      onTestFinished(() => pool.end());
      return pool;
    };
    const pool = connect();
    await pool.query(
      'ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon, anonymous, authenticated',
    );
    const exposed = async (table = 'pawl_once') => {
      const text = `SELECT name FROM unnest(ARRAY['anon', 'anonymous', 'authenticated']) AS name
        WHERE has_any_column_privilege(name, $1, 'SELECT') OR has_table_privilege(name, $1, 'DELETE')`;
      return (await pool.query(text, [table])).rows.map((row) => row.name);
    };
    return { url: urlOf(name), pool, connect, exposed };
  }

  /** A database whose records both roles can use. */
  async function exposedDatabase() {
    const database = await newDatabase();
    await pay(database.pool);
    await database.pool.query(`GRANT ALL ON ${BOTH} TO anon, authenticated`);
    return database;
  }

  it("O3: are closed to the API's roles in a new table, and after any grant to them", async () => {
    const { pool, exposed } = await newDatabase();
    for (const grant of [
      '',
      'GRANT SELECT (value) ON pawl_once TO anon',
      'GRANT SELECT ON pawl_once TO anonymous',
      'GRANT DELETE ON pawl_once.pawl_once TO anon',
    ]) {
      await pool.query(grant);
      await Promise.all([pay(pool), pay(pool)]);
      expect([await exposed(), await exposed('pawl_once.pawl_once')]).toEqual([[], []]);
    }
  });

  it.each([
    'SELECT ON pawl_once TO PUBLIC',
    'DELETE ON pawl_once TO reader',
    'SELECT (value) ON pawl_once TO reader',
  ])(
    'O3: keep once from starting until the REVOKE of its error has been run, after GRANT %s',
    async (grant) => {
      const { pool } = await exposedDatabase();
      await pool.query(`GRANT ${grant}`);
      const error = await pay(pool).catch((thrown) => thrown);
      expect(error).toMatchObject({ code: 'PAWL_FENCE_USAGE' });
      expect(await postgresOnceStore(pool).finish('k', '1', undefined)).toBe('1');
      await pool.query(/REVOKE .*/.exec(error.message)[0]);
      expect(await pay(pool)).toBe(1);
    },
  );

  it("stay open to the connection's own role, which can't revoke the other one", async () => {
    const { pool, connect } = await exposedDatabase();
    await expect(pay(connect('authenticated'))).rejects.toThrow(`REVOKE ALL ON ${BOTH} FROM anon;`);
    await pool.query(`REVOKE ALL ON ${BOTH} FROM anon`);
    expect(await pay(connect('authenticated'))).toBe(1);
  });

  it('U3: stay open to a user that has inherited its privileges from one of the roles', async () => {
    const { pool, connect } = await exposedDatabase();
    await pay(pool);
    expect(await pay(connect('heir'))).toBe(1);
  });

  it('keep their grants under row-level security, unless the view bypasses it', async () => {
    const { pool, exposed } = await exposedDatabase();
    await pay(pool, { table: 'paid' });
    await pool.query(`GRANT ALL ON paid TO anon; ALTER TABLE paid ENABLE ROW LEVEL SECURITY;
      ALTER TABLE pawl_once.pawl_once ENABLE ROW LEVEL SECURITY`);
    await Promise.all([pay(pool, { table: 'paid' }), pay(pool)]);
    expect([await exposed('paid'), await exposed()]).toEqual([['anon'], []]);
    if (!serverHas('security_invoker')) return;
    await pool.query('ALTER VIEW pawl_once SET (security_invoker = on); GRANT ALL ON pawl_once TO anon');
    await pay(pool);
    expect(await exposed()).toEqual(['anon']);
  });

  it("stay usable if the check fails, which doesn't abort the application's transaction", async () => {
    const { pool, connect } = await exposedDatabase();
    await pool.query('REVOKE EXECUTE ON FUNCTION to_regrole FROM PUBLIC');
    const client = await connect('authenticated').connect();
    onTestFinished(() => client.release());
    expect(await pay(client)).toBe(1);
    await client.query('BEGIN');
    await expect(pay(client)).rejects.toThrow('onceStore(url)');
    await postgresOnceStore(client).deleteExpired();
    expect((await client.query('COMMIT')).command).toBe('COMMIT');
  });

  it('O3: are closed before the first operation, even if the store was first used inside a transaction', async () => {
    const { pool, exposed } = await exposedDatabase();
    const client = await pool.connect();
    onTestFinished(() => client.release());
    const store = postgresOnceStore(client);
    await client.query('BEGIN');
    await store.unfinished();
    await client.query('COMMIT');
    expect(await once(store, 'k', () => exposed(), { onCrash: 'refuse' })).toEqual([]);
  });

  it('O3: are closed by pawl migrate', async () => {
    const { url, exposed } = await exposedDatabase();
    expect(await bench.start(['migrate', '--db', url]).ended).toMatchObject({ code: 0 });
    expect(await exposed()).toEqual([]);
  });
});

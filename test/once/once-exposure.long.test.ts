import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { once, postgresOnceStore } from '../../src/once/index.ts';
import { copyWarnings } from '../../src/runtime/warnings.ts';
import { Bench } from '../cli/cli.ts';
import { serverHas } from '../support/servers/pinned-build.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';

const bench = new Bench();
const BOTH = 'public.pawl_once, pawl_once.pawl_once';

// Roles belong to the whole server, so these tests need their own.
describe.skipIf(!havePostgres())("the check that the records of once aren't exposed by a data API", () => {
  const server = new PostgresServer();
  const urlOf = (database, user = 'postgres') => `postgres://${user}@127.0.0.1:${server.port}/${database}`;
  async function asAdmin(text) {
    const client = new pg.Client(urlOf('postgres'));
    await client.connect();
    await client.query(text).finally(() => client.end());
  }
  beforeAll(async () => {
    await server.start();
    await asAdmin('CREATE ROLE anon; CREATE ROLE authenticated LOGIN');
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
    await pool.query('ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO anon, authenticated');
    const emit = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
    onTestFinished(() => emit.mockRestore());
    /** Uses a new store several times. @returns the statement of each warning */
    const advice = async (db = pool, options = {}) => {
      const statements = [];
      const give = (code, message) =>
        code === 'PAWL_ONCE_EXPOSED' && statements.push(/REVOKE .*/.exec(message)[0]);
      const stop = copyWarnings({ emit: give });
      const store = postgresOnceStore(db, options);
      const pay = () => once(store, crypto.randomUUID(), () => 1, { onCrash: 'refuse' });
      expect([...(await Promise.all([pay(), pay()])), await pay()]).toEqual([1, 1, 1]);
      stop();
      return statements;
    };
    return { url: urlOf(name), pool, connect, advice };
  }

  it('warns once per store until the suggested REVOKE has been run (docs/databases/hosted.md)', async () => {
    const { pool, advice } = await newDatabase();
    const revoke = `REVOKE ALL ON ${BOTH} FROM anon, authenticated;`;
    expect([await advice(), await advice()]).toEqual([[revoke], [revoke]]);
    await pool.query(revoke);
    expect(await advice()).toEqual([]);

    for (const [grant, grantees] of [
      ['SELECT (value) ON pawl_once TO anon', 'anon'],
      ['DELETE ON pawl_once.pawl_once TO anon', 'anon'],
      ['SELECT ON pawl_once TO PUBLIC', 'anon, authenticated, PUBLIC'],
    ]) {
      await pool.query(`GRANT ${grant}`);
      const [statement] = await advice();
      expect(statement).toBe(`REVOKE ALL ON ${BOTH} FROM ${grantees};`);
      await pool.query(statement);
      expect(await advice()).toEqual([]);
    }
  });

  it("ignores the privileges of the connection's own role", async () => {
    const { connect, advice } = await newDatabase();
    await advice();
    expect(await advice(connect('authenticated'))).toEqual([`REVOKE ALL ON ${BOTH} FROM anon;`]);
  });

  it('accepts row-level security as protection, unless the view bypasses it', async () => {
    const { pool, advice } = await newDatabase();
    await advice();
    expect(await advice(pool, { table: 'paid' })).toEqual([
      'REVOKE ALL ON public.paid FROM anon, authenticated;',
    ]);
    await pool.query(
      'ALTER TABLE paid ENABLE ROW LEVEL SECURITY; ALTER TABLE pawl_once.pawl_once ENABLE ROW LEVEL SECURITY',
    );
    expect(await advice(pool, { table: 'paid' })).toEqual([]);
    expect(await advice()).toHaveLength(1);
    if (!serverHas('security_invoker')) return;
    await pool.query('ALTER VIEW pawl_once SET (security_invoker = on)');
    expect(await advice()).toEqual([]);
  });

  it("doesn't break once if the check itself fails", async () => {
    const { pool, connect, advice } = await newDatabase();
    await advice();
    await pool.query('REVOKE EXECUTE ON FUNCTION to_regrole FROM PUBLIC');
    expect(await advice(connect('authenticated'))).toEqual([]);
  });

  it.each([
    ['once', (store) => once(store, 'k', () => 1, { onCrash: 'refuse' })],
    ['unfinished', (store) => store.unfinished()],
    ['deleteExpired', (store) => store.deleteExpired()],
  ])("U1: %s doesn't abort the application's transaction if the check would fail", async (_, call) => {
    const { pool, connect, advice } = await newDatabase();
    await advice();
    await pool.query('REVOKE EXECUTE ON FUNCTION to_regrole FROM PUBLIC');
    const client = await connect('authenticated').connect();
    onTestFinished(() => client.release());
    await client.query('BEGIN');
    await call(postgresOnceStore(client));
    expect((await client.query('COMMIT')).command).toBe('COMMIT');
  });

  it('warns once, even if the store was first used inside a transaction', async () => {
    const client = await (await newDatabase()).pool.connect();
    onTestFinished(() => client.release());
    const codes = [];
    onTestFinished(copyWarnings({ emit: (code) => codes.push(code) }));
    const store = postgresOnceStore(client);
    await client.query('BEGIN');
    await store.unfinished();
    await client.query('COMMIT');
    for (const key of 'ab') await once(store, key, () => 1, { onCrash: 'refuse' });
    expect(codes).toEqual(['PAWL_ONCE_EXPOSED']);
  });

  it('makes pawl migrate warn once on standard error', async () => {
    const { url } = await newDatabase();
    const { code, stdout, stderr } = await bench.start(['migrate', '--db', url, '--json']).ended;
    expect([code, JSON.parse(stdout).once]).toEqual([0, true]);
    expect(stderr.match(/PAWL_ONCE_EXPOSED.*REVOKE ALL ON/g)).toHaveLength(1);
  });
});

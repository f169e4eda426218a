import { execFileSync } from 'node:child_process';
import { DatabaseSync } from 'node:sqlite';
import { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { sqliteFence } from '../../src/fences/sqlite/index.ts';
import { once, postgresOnceStore, sqliteOnceStore } from '../../src/once/index.ts';
import { LAYOUTS } from '../releases/layouts.ts';
import { PREVIOUS } from '../releases/release.ts';
import { restore } from '../releases/saved.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';

const stale = { code: 'PAWL_STALE_TOKEN' };
const newer = { code: 'PAWL_FENCE_VERSION', found: 2 };
const repeat = { onCrash: 'repeat' } as const;

describe.skipIf(!havePostgres())('the layout of the fence in Postgres', () => {
  const database = new PostgresDatabase();
  const role = `${database.name}_app`;
  let pool: Pool;
  beforeAll(async () => {
    await database.create();
    pool = new Pool({ connectionString: database.url });
    await pool.query(`CREATE ROLE ${role} LOGIN`);
  });
  afterAll(() => pool.end());

  const asApp = () => {
    const own = new Pool({ connectionString: database.url.replace('postgres@', `${role}@`) });
    onTestFinished(() => own.end());
    return own;
  };
  const grant = (schema: string) =>
    pool.query(`GRANT USAGE ON SCHEMA ${schema} TO ${role}; GRANT SELECT ON ${schema}.meta TO ${role};
      GRANT SELECT, INSERT, UPDATE, DELETE ON ${schema}.token TO ${role}`);
  /** Restores a fence that has accepted the token 5. @returns the name of its schema. */
  const savedFence = async (layout, name: string) => {
    const schema = `${name}_${layout.replaceAll('.', '_')}`;
    await restore('fence', layout, { kind: 'postgres', address: database.url }, (sql) =>
      sql.replaceAll('pawl_fence', schema),
    );
    return schema;
  };
  const write = (fence, token: bigint, db = pool) => fence.transaction(db, 'é?', token, () => {});

  it.each(LAYOUTS)('U2, S7: still rejects stale tokens after forget, if %s created it', async (layout) => {
    const schema = await savedFence(layout, 'made');
    const fence = postgresFence({ schema });
    expect(await fence.forget(pool, 10n)).toBe(1);
    await expect(write(fence, 4n)).rejects.toMatchObject(stale);
    await expect(pool.query(`CALL ${schema}.honour('é?', 4)`)).rejects.toMatchObject({ code: 'PW001' });
    await write(fence, 10n);
  });

  it('U3, S7: can be shared with the previous release when this one created it', async () => {
    const fence = postgresFence({ schema: 'shared' });
    await write(fence, 5n);
    const old = (await PREVIOUS.load('pawl/fences/postgres')).postgresFence({ schema: 'shared' });
    await expect(write(old, 4n)).rejects.toMatchObject(stale);
    await write(old, 6n);
    await expect(write(fence, 5n)).rejects.toMatchObject(stale);
  });

  it.each(LAYOUTS)(
    'U2: keeps using the layout of %s if the database user may not upgrade it',
    async (layout) => {
      const schema = await savedFence(layout, 'kept');
      await grant(schema);
      const [fence, app] = [postgresFence({ schema }), asApp()];
      await expect(write(fence, 4n, app)).rejects.toMatchObject(stale);
      const limit = await fence.transaction(app, 'é?', 6n, (tx) =>
        tx.query('SHOW idle_in_transaction_session_timeout'),
      );
      expect(limit.rows).toEqual([{ idle_in_transaction_session_timeout: '30s' }]);
      if (layout === '4c317ed')
        await expect(fence.forget(app, 7n)).rejects.toThrow(/Nothing was removed.*migrate/);
      else expect(await fence.forget(app, 7n)).toBe(1);
      await expect(write(fence, 5n, app)).rejects.toMatchObject(stale);
    },
  );

  it.each(['transaction', 'fenced'])(
    'U2, S7: %s keeps working when a backup from 0.2.0 is restored while the client runs',
    async (call) => {
      const schema = await savedFence('0.2.0', `restored_${call}`);
      const fence = postgresFence({ schema });
      const check = async (token: bigint) => {
        if (call === 'transaction') return write(fence, token);
        const client = await pool.connect();
        await client.query('BEGIN');
        await fence.fenced(client, 'é?', token).finally(() => client.query('COMMIT').finally(client.release));
      };
      const comment = async () =>
        (await pool.query(`SELECT obj_description('${schema}.meta'::regclass) AS text`)).rows[0].text;
      const backup = execFileSync('pg_dump', ['--clean', '--if-exists', '-n', schema, database.url]);
      await check(6n);
      await check(7n);
      await expect(check(6n)).rejects.toMatchObject(stale);
      const current = await comment();

      execFileSync('psql', ['-Xq1', '-v', 'ON_ERROR_STOP=1', '-f', '-', database.url], { input: backup });
      expect(await comment()).not.toBe(current);
      await expect(check(4n)).rejects.toMatchObject(stale);
      await check(8n);
      await check(9n);
      expect(await comment()).toBe(current);
      await expect(check(8n)).rejects.toMatchObject(stale);
    },
  );

  it('accepts a higher revision without downgrading it', async () => {
    await postgresFence({ schema: 'later' }).migrate(pool);
    await pool.query("COMMENT ON TABLE later.meta IS 'pawl format 1 revision 99'");
    await write(postgresFence({ schema: 'later' }), 1n);
    const { rows } = await pool.query("SELECT obj_description('later.meta'::regclass) AS comment");
    expect(rows).toEqual([{ comment: 'pawl format 1 revision 99' }]);
  });

  it('explains a missing CREATE privilege, and needs none for objects that already exist', async () => {
    const app = asApp();
    await expect(write(postgresFence({ schema: 'own' }), 1n, app)).rejects.toThrow(
      /may not create.*Call postgresFence\(\{ schema: 'own' \}\)\.migrate/,
    );
    await pool.query(`CREATE SCHEMA own AUTHORIZATION ${role}`);
    await write(postgresFence({ schema: 'own' }), 1n, app);
    await once(postgresOnceStore(pool), 'a', () => 1, repeat);
    await pool.query(`GRANT SELECT, INSERT, UPDATE, DELETE ON pawl_once TO ${role}`);
    expect(await once(postgresOnceStore(app), 'a', () => 2, repeat)).toBe(1);
  });

  it('once rejects a table with a newer format', async () => {
    const run = () => once(postgresOnceStore(pool, { table: 'newer' }), 'a', () => 1, repeat);
    await run();
    await pool.query("COMMENT ON TABLE newer IS 'pawl format 2 revision 0'");
    await expect(run()).rejects.toMatchObject(newer);
  });

  it("S7: rejects the write if the client's response has no rows", async () => {
    const counting = { query: async (text: string) => (await pool.query(text)).rowCount };
    await expect(postgresFence().raise(counting, 'a', 1n)).rejects.toThrow(/cannot read its state/);
  });

  it('maxIdleMs overrides the idle timeout derived from the lease', async () => {
    const limit = (maxIdleMs: number) =>
      postgresFence({ maxIdleMs }).transaction(pool, 'idle', { token: 1n, remainingMs: 1000 }, async (tx) =>
        Object.values((await tx.query('SHOW idle_in_transaction_session_timeout')).rows[0]),
      );
    expect([await limit(60_000), await limit(Number.POSITIVE_INFINITY)]).toEqual([
      ['1min'],
      ['2147483647ms'],
    ]);
    expect(() => limit(5)).toThrow(/at least 1000/);
  });
});

it('the fence and once reject a SQLite table with a newer format', () => {
  using db = new DatabaseSync(':memory:');
  for (const table of ['pawl_fence', 'pawl_once'])
    db.exec(`CREATE TABLE ${table} (a /* pawl format 2 revision 0 */)`);
  for (const use of [sqliteFence, sqliteOnceStore])
    expect(() => use(db)).toThrow(expect.objectContaining(newer));
});

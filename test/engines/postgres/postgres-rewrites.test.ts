import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { installGuard, postgresFence } from '../../../src/fences/postgres/index.ts';
import { once, postgresOnceStore } from '../../../src/once/index.ts';
import { CHECKOUT } from '../../samples/assemble.ts';
import { PostgresDatabase } from '../../support/servers/postgres-database.ts';
import { havePostgres } from '../../support/servers/postgres-server.ts';
import { aliveCheck, PostgresFixture, put } from './postgres-fixture.ts';

/*
 * A table looks empty to a snapshot from before its rewrite. `REPACK (CONCURRENTLY)` needs Postgres 19, so these tests use an
 * `ALTER TABLE` that has the same effect.
 */

describe.skipIf(!havePostgres())('while Postgres rewrites a table', () => {
  const database = new PostgresDatabase();
  const postgres = new PostgresFixture(database);
  const admin = postgres.connect();
  beforeAll(() => database.create());
  afterAll(() => postgres.stop());

  /** Starts `call` during a rewrite, which commits as soon as the call waits for it or has ended. @param column a `bigint` */
  async function duringRewrite(table, column, call) {
    const client = await admin.connect();
    using _ = { [Symbol.dispose]: () => client.release(true) };
    const { rows } = await client.query('SELECT pg_backend_pid() AS pid');
    await client.query(`BEGIN; ALTER TABLE ${table} ALTER ${column} TYPE bigint USING ${column} + 0`);
    let hasEnded = false;
    const result = call();
    const end = () => {
      hasEnded = true;
    };
    result.then(end, end);
    const blocked = 'SELECT FROM pg_stat_activity WHERE $1 = ANY (pg_blocking_pids(pid))';
    await expect
      .poll(async () => hasEnded || (await admin.query(blocked, [rows[0].pid])).rowCount > 0, { interval: 5 })
      .toBe(true);
    await client.query('COMMIT');
    return result;
  }

  const creation = { ...put('key', 'a'), conditions: [{ key: 'key', version: null }] };
  const CALLS = [
    ['a read', (engine) => engine.read({ keys: ['key'], ranges: [] }).then(({ entries }) => entries.size), 1],
    ['a list', (engine) => engine.list('k', 9), [{ key: 'key' }]],
    ['a renewal', (engine) => engine.keepAliveAndList('a', 'k', 9), [{ key: 'key' }]],
    ['the check of a session', (engine) => engine.timesLeft(['a']).then((left) => left.has('a')), true],
    ['a commit without changes', (engine) => engine.commit([aliveCheck('a')]), [{ kind: 'committed' }]],
    ['a commit on the fast path', (engine) => engine.commit([creation]), [{ kind: 'conflict' }]],
    ['a general commit', (engine) => engine.commit([creation, aliveCheck('a')]), [{ kind: 'conflict' }, {}]],
  ];
  const TABLES = [
    ['entry', 'version'],
    ['session', 'ttl_ms'],
    ['meta', 'correction_ms'],
  ];

  it.each(TABLES)('C11: every call of the engine sees the rows of %s', async (table, column) => {
    const { open, schema } = postgres.newStore();
    const engine = await open();
    await engine.openSession('a', 600_000);
    await engine.commit([put('key', 'a')]);
    // The second round finds its plans in the connection's cache, and so waits for the table at another point.
    for (const [name, call, expected] of [...CALLS, ...CALLS]) {
      const result = await duringRewrite(`${schema}.${table}`, column, () => call(engine));
      expect({ name, result }).toMatchObject({ name, result: expected });
      await call(engine);
    }
  });

  it('S6: a session is not forgotten while it has entries', async () => {
    const { open, schema } = postgres.newStore();
    const engine = await open();
    await engine.openSession('a', 600_000);
    await engine.commit([put('key', 'a')]);
    await duringRewrite(`${schema}.entry`, 'version', () => engine.discardSession('a', 'k'));
    await duringRewrite(`${schema}.entry`, 'version', () => engine.forgetSessions(['a'], 'k'));
    expect((await admin.query(`SELECT id FROM ${schema}.session`)).rows).toEqual([{ id: 'a' }]);
  });

  it('S7: the fence and a guard reject a stale token, and accept the current one', async () => {
    const fence = postgresFence();
    await admin.query('CREATE TABLE account (balance int)');
    await installGuard(admin, { table: 'account', mode: 'enforce' });
    const write = (resource, token) =>
      fence.transaction(admin, resource, token, (tx) => tx.query('INSERT INTO account VALUES (1)'));
    const during = (call) => duringRewrite('pawl_fence.token', 'token', call);
    await write('current', 9n);
    await write('forgotten', 3n);
    await fence.forget(admin, 5n);
    const stale = { code: 'PAWL_STALE_TOKEN' };
    await expect(during(() => write('current', 8n))).rejects.toMatchObject(stale);
    await expect(during(() => write('forgotten', 3n))).rejects.toMatchObject(stale);
    await expect(during(() => fence.raise(admin, 'current', 8n))).rejects.toMatchObject(stale);
    await during(() => write('current', 9n));
    expect((await admin.query('TABLE account')).rowCount).toBe(3);
  });

  it('S7: above read committed, the fence fails instead of accepting a stale token', async () => {
    const fence = postgresFence({ schema: 'isolated' });
    await fence.raise(admin, 'row', 9n);
    const client = await admin.connect();
    onTestFinished(() => client.release(true));
    await client.query('BEGIN ISOLATION LEVEL REPEATABLE READ');
    const check = duringRewrite('isolated.token', 'token', () => fence.fenced(client, 'row', 8n));
    await expect(check).rejects.toMatchObject({ code: '40001' });
  });

  it.each(['read committed', 'repeatable read'])('O3: once finds its result under %s', async (level) => {
    const options = `-c default_transaction_isolation=${level.replace(' ', '\\ ')}`;
    const store = postgresOnceStore(postgres.connect({ options }), { table: 'payment' });
    const pay = (receipt) => once(store, level, () => receipt, { onCrash: 'repeat' });
    await pay('first');
    expect(await duringRewrite('payment', 'runs', () => pay('second'))).toBe('first');
  });

  it('U2: on Postgres 19, check names the statement that repairs a store of 0.9.2 (CHANGELOG.md)', async () => {
    const { open, schema, restore } = postgres.newStore();
    await restore('entries', '0.9.2');
    const engine = await open();
    const repair = async () =>
      (await engine.check()).flatMap(({ warning }) => warning?.match(/ALTER FUNCTION .*/) ?? []);
    const reportVersion = (version) =>
      admin.query(`CREATE OR REPLACE FUNCTION ${schema}.pawl_5_settings() RETURNS TABLE (name text, setting text)
        LANGUAGE sql AS $$ VALUES ('server_version', '${version}') $$`);

    await reportVersion('18.6');
    expect(await repair()).toEqual([]);
    await reportVersion('19rc1');
    const statements = await repair();
    expect(statements).toEqual([`ALTER FUNCTION ${schema}.pawl_5_read VOLATILE`]);
    expect(CHECKOUT.read('CHANGELOG.md')).toContain(statements[0].replace(schema, 'pawl'));
    await admin.query(statements[0]);
    expect(await repair()).toEqual([]);
    expect(await duringRewrite(`${schema}.entry`, 'version', () => engine.list('a', 9))).toHaveLength(1);
  });
});

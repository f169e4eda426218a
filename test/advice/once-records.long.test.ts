import { createPool } from 'mysql2/promise';
import { mysqlOnceStore, once, postgresOnceStore } from 'pawl/fences/once';
import { describe, expect, it, onTestFinished } from 'vitest';
import { plainPostgres } from '../libraries/databases/plain-postgres.ts';
import { relayTo } from '../libraries/databases/relay.ts';
import { client } from '../server/setup.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { PostgresServer } from '../support/servers/postgres-server.ts';

const REFUSE = { onCrash: 'refuse' } as const;
const server = plainPostgres();
const poolAt = (port: number) =>
  server.pool({ connectionString: `postgres://postgres@127.0.0.1:${port}/postgres` });

/** A tenant has paid through the default table of its own schema or database. The retry arrives on a connection of another. */
async function expectRecordOnlyInOwnTable(
  storeOf,
  pool,
  switchTo: (tenant: string) => string,
): Promise<void> {
  const pay = (receipt: string, options = {}, key = 'order') =>
    once(storeOf(pool, options), key, () => receipt, REFUSE);
  for (const tenant of ['a', 'b', 'shared']) await pool.query(`CREATE SCHEMA ${tenant}`);
  await pool.query(switchTo('a'));
  await pay('first');
  await pool.query(switchTo('b'));
  expect(await pay('again', { table: 'a.pawl_once' })).toBe('first');
  // Each of these repeats the payment: no table, a new table, and a new key.
  expect(await pay('again')).toBe('again');
  expect(await pay('again', { table: 'shared.pawl_once' })).toBe('again');
  expect(await pay('again', { table: 'a.pawl_once' }, 'a:order')).toBe('again');
}

it.skipIf(!haveMysql())(
  "O3: finds a tenant's records on MySQL by naming its table (docs/reference/once.md)",
  async () => {
    const mysql = new MysqlServer();
    onTestFinished(() => mysql.stop());
    await mysql.start();
    const pool = createPool({ uri: mysql.address, connectionLimit: 1 });
    onTestFinished(() => pool.end());
    await expectRecordOnlyInOwnTable(mysqlOnceStore, pool, (tenant) => `USE ${tenant}`);
  },
  300_000,
);

describe.skipIf(!server.have)('once on Postgres', { timeout: 180_000 }, () => {
  it("O3: finds a tenant's records by naming its table (docs/reference/once.md)", () =>
    expectRecordOnlyInOwnTable(
      postgresOnceStore,
      server.pool({ max: 1 }),
      (tenant) => `SET search_path = ${tenant}`,
    ));

  it('O1: a slow start only lets a second delivery in if runMs leaves no room for it (docs/internals/promises.md)', async () => {
    const pool = server.pool();
    const store = postgresOnceStore(pool, { table: 'slow' });
    await store.unfinished();
    await pool.query(`CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(1.1); RETURN NULL; END';
      CREATE TRIGGER stall AFTER INSERT ON slow FOR EACH ROW EXECUTE FUNCTION stall()`);
    const onCrash = 'repeat';
    const deliverAgain = ({ key }) =>
      once(store, key, () => 'repeated', { onCrash }).catch(({ code }) => code);
    const calls = Promise.all([
      once(store, 'short', deliverAgain, { onCrash, runMs: 1000 }),
      once(store, 'long', deliverAgain, { onCrash, runMs: 120_000 }),
    ]);
    expect(await calls).toEqual(['repeated', 'PAWL_ONCE_RUNNING']);
  });

  it('O5: the result reaches a catch inside the callback if an outage also ends the lease (docs/reference/once.md)', async () => {
    const url = new URL(server.url());
    const relay = await relayTo(Number(url.port));
    url.port = String(relay.port);
    const [pawl, store] = [
      await client(url.href),
      postgresOnceStore(server.pool({ connectionString: url.href })),
    ];
    const caught = [];
    // A short keepMs ends the wait for the database.
    const charge = () => relay.close() && 'paid';
    const call = pawl.withLock('order', { ttlMs: 4000 }, () =>
      once(store, 'outage', charge, { ...REFUSE, keepMs: 6000, onUnrecorded() {} }).catch((error) =>
        caught.push(error.value),
      ),
    );
    await expect(call).rejects.toMatchObject({ code: 'PAWL_LEASE_LOST' });
    expect(caught).toEqual(['paid']);
  });

  it.each([
    ['a synchronous standby repeats no charge', '*', 1],
    ['an asynchronous standby repeats a charge', '', 2],
  ])('O2: a failover to %s if it was cut off (docs/tasks/once.md)', async (_, names, count) => {
    const [primary, standby] = [
      new PostgresServer([`synchronous_standby_names = '${names}'`]),
      new PostgresServer(),
    ];
    for (const each of [primary, standby]) onTestFinished(() => each.stop());
    await primary.start();
    const relay = await relayTo(primary.port);
    onTestFinished(() => void relay.close());
    await standby.startAsStandby(relay.port);
    const pool = poolAt(primary.port);
    const store = postgresOnceStore(pool);
    await store.unfinished();
    relay.close();
    let charges = 0;
    const first = once(store, 'order', () => ++charges, { onCrash: 'repeat' }).catch(() => {});
    const waiting = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    await expect.poll(async () => charges + (await pool.query(waiting)).rowCount).toBeGreaterThan(0);
    await primary.stop();
    await Promise.all([first, standby.promote()]);
    // The new primary has no standby of its own yet.
    const promoted = poolAt(standby.port);
    await promoted.query("ALTER SYSTEM SET synchronous_standby_names = ''");
    await promoted.query('SELECT pg_reload_conf()');
    await once(postgresOnceStore(promoted), 'order', () => ++charges, REFUSE);
    expect(charges).toBe(count);
  });
});

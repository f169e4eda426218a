import { createPool } from 'mysql2/promise';
import { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { mysqlFence } from '../../src/fences/mysql/index.ts';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { connect } from '../../src/index.ts';
import { emptyMysql, emptyPostgres } from '../fences/guarded-databases.ts';
import { withInvoices } from '../fences/real-tables.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { quote } from './database-setup.ts';

const STALE = { code: 'PAWL_STALE_TOKEN' };
const mysql = new MysqlServer();
beforeAll(() => haveMysql() && mysql.start());
afterAll(() => mysql.stop());

const POSTGRES = {
  name: 'Postgres',
  have: havePostgres,
  empty: emptyPostgres,
  open: (connectionString) => new Pool({ connectionString }).on('error', () => {}),
  fenceAt: postgresFence,
  otherPlace: { schema: 'other_fence' },
  beginReadCommitted: ['BEGIN'],
  hang: 'SELECT pg_sleep(600)',
  findHung:
    "SELECT pid AS id FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'",
  kill: (id) => `SELECT pg_terminate_backend(${id})`,
  lockTable: 'BEGIN; LOCK invoice',
  unlockTable: 'COMMIT',
  listStates: 'SELECT wait_event AS state FROM pg_stat_activity WHERE datname = current_database()',
  blockedState: /`wait_event` `(.+?)`/,
};
const MYSQL = {
  name: 'MySQL',
  have: haveMysql,
  empty: () => emptyMysql(mysql),
  open: createPool,
  fenceAt: mysqlFence,
  otherPlace: { table: 'other_fence' },
  beginReadCommitted: ['SET TRANSACTION ISOLATION LEVEL READ COMMITTED', 'BEGIN'],
  hang: 'SELECT SLEEP(600)',
  findHung: "SELECT id AS id FROM information_schema.processlist WHERE state = 'User sleep'",
  kill: (id) => `KILL ${id}`,
  lockTable: 'LOCK TABLES invoice WRITE',
  unlockTable: 'UNLOCK TABLES',
  listStates: 'SELECT state AS state FROM information_schema.processlist',
  blockedState: /`SHOW PROCESSLIST` says `(.+?)`/,
};

async function setUp({ empty, open, fenceAt }) {
  const invoices = await withInvoices(empty);
  const { run, address } = invoices;
  const [pool, fence] = [open(address), fenceAt()];
  await fence.migrate(pool);
  const own = await (pool.getConnection ?? pool.connect).call(pool);
  const pawl = await connect(memoryEngine(), { defaults: { ttlMs: 600_000 } });
  onTestFinished(async () => {
    own.release(true);
    await Promise.all([pool.end(), pawl.close()]);
  });
  const read = async (tx) => (await run(tx, 'SELECT total FROM invoice WHERE id = 1'))[0].total;
  const add = async (tx) => run(tx, `UPDATE invoice SET total = ${(await read(tx)) + 50} WHERE id = 1`);
  /** Leaves a write of an earlier holder uncommitted. @returns a function that commits it */
  async function stallEarlierHolder() {
    const [written, resumed] = [Promise.withResolvers(), Promise.withResolvers()];
    const done = fence.transaction(pool, 'a', 1n, (tx) =>
      add(tx)
        .then(written.resolve)
        .then(() => resumed.promise),
    );
    await written.promise;
    return () => Promise.all([resumed.resolve(), done]);
  }
  return { ...invoices, pool, own, fence, pawl, read, add, stallEarlierHolder };
}

describe.each([POSTGRES, MYSQL])('on $name', (server) => {
  const test = it.skipIf(!server.have());

  test("S8: a lock inside a READ COMMITTED transaction sees the previous holder's write (docs/fences.md)", async () => {
    const { pool, own, pawl, read, add } = await setUp(server);
    for (const text of [...server.beginReadCommitted, 'SELECT * FROM customer']) await own.query(text);
    await pawl.transaction('a', pool, add);
    await pawl.withLock('a', (lease) => lease.fence(own).then(() => add(own)));
    // The lock is released before the framework commits.
    await Promise.all([pawl.transaction('a', pool, add), own.query('COMMIT')]);
    expect(await read(pool)).toBe(150);
  });

  test("S7: a guard's two locks keep each other's writes to different columns (docs/fences.md)", async () => {
    const { pool, pawl, guard, as, sql, read } = await setUp(server);
    await guard({ resource: ['invoice:{id}', 'nightly-fee'] });
    await pawl.transaction('invoice:1', pool, async (tx) => {
      const total = await read(tx);
      await as('nightly-fee', "UPDATE invoice SET note = 'fee', total = total + 1");
      await tx.query(`UPDATE invoice SET total = ${total + 50} WHERE id = 1`);
    });
    // The job's change to the column that both have written is lost.
    expect(await sql('SELECT note, total FROM invoice WHERE id = 1')).toEqual([{ note: 'fee', total: 50 }]);
  });

  test("L1: ending an earlier holder's statement frees the fence, and undoes its write (docs/troubleshooting.md)", async () => {
    const { pool, fence, pawl, sql, read, add } = await setUp(server);
    const stuck = fence
      .transaction(pool, 'a', 1n, (tx) => add(tx).then(() => tx.query(server.hang)))
      .catch((error) => error);
    await expect.poll(() => sql(server.findHung)).toHaveLength(1);
    const next = pawl.transaction('a', pool, add);
    const [{ id }] = await sql(server.findHung);
    await Promise.all([sql(server.kill(id)), next]);
    expect(await stuck).toMatchObject({ code: 'PAWL_TRANSACTION_ENDED' });
    expect(await read(pool)).toBe(50);
  });

  test("a holder that waits for a migration's table lock can be recognized, and continues afterwards (docs/troubleshooting.md)", async () => {
    const { pool, own, pawl, sql, read, add } = await setUp(server);
    const state = quote('troubleshooting', server.blockedState);
    await own.query(server.lockTable);
    const holder = pawl.transaction('a', pool, add);
    await expect.poll(() => sql(server.listStates)).toContainEqual({ state });
    await Promise.all([own.query(server.unlockTable), holder]);
    expect(await read(pool)).toBe(50);
  });

  test('S7: a fence with another name only checks the calls that name it (docs/reference/transactions.md)', async () => {
    const { pool, own, pawl, add } = await setUp(server);
    const { fenceAt, otherPlace } = server;
    await fenceAt(otherPlace).raise(pool, 'a', 2n ** 62n);
    await expect(pawl.transaction('a', pool, add, otherPlace)).rejects.toMatchObject(STALE);
    await using lease = await pawl.acquire('a');
    await expect(lease.transaction(pool, add, otherPlace)).rejects.toMatchObject(STALE);
    await own.query('BEGIN');
    await expect(lease.fence(own, otherPlace)).rejects.toMatchObject(STALE);
    await own.query('ROLLBACK');
    await lease.transaction(pool, add);
  });

  test("forget doesn't lock out another store that has its own fence (docs/reference/fences-by-hand.md)", async () => {
    const { pool, fence, pawl, add } = await setUp(server);
    await fence.forget(pool, 2n ** 62n);
    await expect(pawl.transaction('a', pool, add)).rejects.toMatchObject(STALE);
    await pawl.transaction('a', pool, add, server.otherPlace);
  });
});

describe.skipIf(!havePostgres())("while an earlier holder's transaction is open on Postgres", () => {
  it.each(['REPEATABLE READ', 'SERIALIZABLE'])(
    'S8: raise lets a %s transaction see its write (docs/reference/transactions.md)',
    async (level) => {
      const { pool, own, fence, pawl, sql, read, stallEarlierHolder } = await setUp(POSTGRES);
      const commit = await stallEarlierHolder();
      const seen = pawl.withLock('a', async (lease) => {
        await fence.raise(pool, 'a', lease);
        await own.query(`BEGIN ISOLATION LEVEL ${level}`);
        await lease.fence(own);
        return read(own);
      });
      const waiting =
        "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
      await expect.poll(() => sql(waiting)).toHaveLength(1);
      await commit();
      expect(await seen).toBe(50);
    },
  );

  it.each([
    ['lock_timeout', '55P03'],
    ['statement_timeout', '57014'],
  ])('a retry after %s writes once (docs/reference/transactions.md)', async (setting, code) => {
    const { db, pawl, sql, read, add, stallEarlierHolder } = await setUp(POSTGRES);
    const commit = await stallEarlierHolder();
    await sql(`SET ${setting} = 3000`);
    await expect(pawl.transaction('a', db, add)).rejects.toMatchObject({ code });
    await commit();
    await pawl.transaction('a', db, add);
    expect(await read(db)).toBe(100);
  });
});

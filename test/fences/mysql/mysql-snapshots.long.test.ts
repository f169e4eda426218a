import { createPool, type Pool, type PoolConnection } from 'mysql2/promise';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mysqlFence } from '../../../src/fences/mysql/index.ts';
import { connect, type Lease, type Pawl } from '../../../src/index.ts';
import { MYSQL_SERVERS } from '../../engines/mysql/mysql-fixture.ts';
import {
  hasSnapshotIsolation,
  OLD_SNAPSHOT,
  snapshotIsolationOf,
} from '../../support/servers/snapshot-isolation.ts';

describe.each(MYSQL_SERVERS)('lease.fence and the snapshot on $kind', ({ kind, Server }) => {
  const server = new Server();
  let pool: Pool;
  let pawl: Pawl;
  let accounts = 0;
  beforeAll(async () => {
    await server.start();
    pool = createPool(server.address);
    await pool.query('CREATE TABLE account (id int PRIMARY KEY, balance int)');
    await mysqlFence().migrate(pool);
    pawl = await connect(server.address, { defaults: { ttlMs: 60_000 } });
  }, 120_000);
  afterAll(async () => {
    await Promise.all([pawl.close(), pool.end()]);
    await server.stop();
  });

  async function newAccount() {
    const id = ++accounts;
    await pool.query('INSERT INTO account VALUES (?, 0)', [id]);
    const balance = async (db: Pool | PoolConnection = pool): Promise<number> =>
      (await db.query('SELECT balance FROM account WHERE id = ?', [id]))[0][0].balance;
    const add = async (tx: PoolConnection) =>
      void (await tx.query('UPDATE account SET balance = ? WHERE id = ?', [(await balance(tx)) + 1, id]));
    const name = `account:${id}`;
    const deposit = (tx: PoolConnection) =>
      pawl.withLock(name, async (lease) => {
        await lease.fence(tx);
        await add(tx);
        await tx.query('COMMIT');
      });
    return { name, balance, add, deposit };
  }

  async function begin(level = 'REPEATABLE READ'): Promise<PoolConnection> {
    const tx = await pool.getConnection();
    onTestFinished(() => tx.query('ROLLBACK').then(() => tx.release()));
    await tx.query(`SET TRANSACTION ISOLATION LEVEL ${level}`);
    await tx.query('BEGIN');
    return tx;
  }

  async function beginWithRead(level?: string): Promise<PoolConnection> {
    const tx = await begin(level);
    await tx.query('SELECT COUNT(*) FROM account');
    return tx;
  }

  if (kind === 'MariaDB') {
    type Write = (lease: Lease, work: (tx: PoolConnection) => Promise<void>) => Promise<void>;
    const writes: Record<string, Write> = {
      'lease.transaction': (lease, work) => lease.transaction(pool, work),
      'lease.fence': async (lease, work) => {
        const tx = await begin();
        await lease.fence(tx);
        await work(tx);
        await tx.query('COMMIT');
      },
    };

    it.for(
      Object.keys(writes).flatMap((call) => [
        [call, 'first'],
        [call, 'second'],
      ]),
    )(
      "S8: fails after an earlier read that has missed a holder's %s, if it was its %s",
      async ([call, which], { skip }) => {
        skip((await snapshotIsolationOf(server)) === undefined);
        const { name, balance, add, deposit } = await newAccount();
        const late = await pawl.withLock(name, async (lease) => {
          if (which === 'second') await writes[call](lease, async () => {});
          const tx = await beginWithRead();
          await writes[call](lease, add);
          return tx;
        });
        await expect(deposit(late)).rejects.toMatchObject({ ...OLD_SNAPSHOT, retryable: true });
        await deposit(await begin());
        expect(await balance()).toBe(2);
      },
    );
  }

  it('S8: accepts an earlier read that has missed nothing, or was at READ COMMITTED (docs/reference/transactions.md)', async () => {
    const { balance, deposit } = await newAccount();
    const late = await beginWithRead('READ COMMITTED');
    await deposit(await beginWithRead());
    await deposit(late);
    expect(await balance()).toBe(2);
  });

  it.for(['READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE'])(
    'S8: at %s, a holder that has to wait at the fence sees the previous write',
    async (level, { skip }) => {
      skip(level === 'SERIALIZABLE' && (await hasSnapshotIsolation(server)));
      const { name, balance, add, deposit } = await newAccount();
      const [first, second] = [await begin(level), await begin(level)];
      await pawl.withLock(name, (lease) => lease.fence(first).then(() => add(first)));
      const waiting = deposit(second);
      const upserts =
        "SELECT 1 FROM information_schema.PROCESSLIST WHERE ID = ? AND INFO LIKE '%ON DUPLICATE KEY%'";
      await expect
        .poll(async () => (await pool.query(upserts, [second.threadId]))[0], { timeout: 30_000 })
        .toHaveLength(1);
      await first.query('COMMIT');
      await waiting;
      expect(await balance()).toBe(2);
    },
  );

  it("S8: one lock's fence starts no snapshot, so that a second one can follow it", async () => {
    const { balance, deposit } = await newAccount();
    const tx = await begin();
    // A new fence also reads the server's settings inside this transaction.
    await pawl.withLock('order', (lease) => mysqlFence().fenced(tx, 'order', lease));
    await deposit(await begin());
    await deposit(tx);
    expect(await balance()).toBe(2);
  });
});

import mysql, { type RowDataPacket } from 'mysql2/promise';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { mysqlFence } from '../../../src/fences/mysql/index.ts';
import { haveMariadb, MariadbServer } from '../../support/servers/mariadb-server.ts';
import { OLD_SNAPSHOT, snapshotIsolationOf } from '../../support/servers/snapshot-isolation.ts';
import { forgettingFence } from '../forgetting-fence.ts';
import { twoHolders } from '../two-holders.ts';

const { pawl, stopped, addsUp } = await twoHolders();
const stale = expect.objectContaining({ code: 'PAWL_STALE_TOKEN' });
const ttlMs = 60_000;

describe.skipIf(!haveMariadb())('lease transactions and forget in MariaDB', () => {
  let server: MariadbServer;
  let pool: mysql.Pool;
  let made = 0;
  beforeAll(async () => {
    server = new MariadbServer();
    await server.start();
    pool = mysql.createPool(server.address);
    await pool.query('CREATE TABLE account AS SELECT 1 AS id, 100 AS balance');
    await pool.query(
      'CREATE TABLE log (seq BIGINT AUTO_INCREMENT PRIMARY KEY, run INT, resource VARCHAR(9), token BIGINT)',
    );
  }, 90_000);
  afterAll(async () => {
    await pool.end();
    await server.stop();
  });

  addsUp(
    () => (lease) =>
      lease.transaction(pool, async (tx) => {
        await tx.query('UPDATE account SET balance = balance + 50 WHERE id = 1');
        const [rows] = await tx.query<RowDataPacket[]>('SELECT balance FROM account');
        return rows[0]?.balance;
      }),
  );

  it('S7: rejects the transaction of an acquireAll lease if any one of its tokens is stale', async () => {
    const both = await stopped.acquireAll(['b', 'a'], { ttlMs });
    await both.transaction(pool, () => {});
    await pawl.breakLock('a', { token: both.tokens.get('a') ?? 0n, reason: 'test' });
    await pawl.transaction('a', pool, () => {});
    await expect(both.transaction(pool, () => {})).rejects.toThrow(stale);
  });

  it('C5: says that nothing was written if the connection ended before the commit', async () => {
    const write = pawl.transaction('x', pool, async (tx) => {
      await tx.query('UPDATE account SET balance = 0');
      await pool.query(`KILL ${tx.threadId}`);
      await tx.query('SELECT 1');
    });
    await expect(write).rejects.toMatchObject({ code: 'PAWL_TRANSACTION_ENDED', retryable: true });
    const [rows] = await pool.query<RowDataPacket[]>('SELECT balance FROM account WHERE balance = 0');
    expect(rows).toEqual([]);
  });

  const createFence = async () => {
    made += 1;
    const table = `fence_${made}`;
    const fence = mysqlFence({ table });
    await fence.migrate(pool);
    return { run: made, table, fence };
  };

  /** Whether a deadlock or a timeout has ended the transaction. Then it can be tried again. */
  const isRepeatable = (error: unknown) =>
    [1205, 1213].includes((error as { errno?: number }).errno ?? 0) ||
    (error as { code?: unknown }).code === 'PAWL_FENCE_BUSY';
  forgettingFence(async () => {
    const { run, table, fence } = await createFence();
    return {
      write: (resource, token) =>
        fence.transaction(pool, resource, token, async (connection) => {
          const sql = 'INSERT INTO log (run, resource, token) VALUES (?, ?, ?)';
          await connection.query(sql, [run, resource, token.toString()]);
        }),
      raise: (resource, token) => fence.raise(pool, resource, token),
      forget: (below) => fence.forget(pool, below),
      written: async (resource) => {
        const sql = 'SELECT token FROM log WHERE run = ? AND resource = ? ORDER BY seq';
        const [rows] = await pool.query<RowDataPacket[]>(sql, [run, resource]);
        return rows.map(({ token }) => BigInt(token));
      },
      remembered: async () => {
        const [rows] = await pool.query<RowDataPacket[]>(
          `SELECT count(*) AS n FROM ${table} WHERE resource <> ''`,
        );
        return rows[0]?.n;
      },
    };
  }, isRepeatable);

  it('S7: rejects a stale token in a transaction whose snapshot predates forget', async () => {
    const isIsolated = (await snapshotIsolationOf(server)) !== undefined;
    const { fence, table } = await createFence();
    const connection = await pool.getConnection();
    await connection.query('START TRANSACTION');
    await connection.query(`SELECT * FROM ${table}`);
    await fence.raise(pool, 'a', 5n);
    await fence.forget(pool, 6n);
    await expect(fence.fenced(connection, 'a', 3n)).rejects.toMatchObject(
      isIsolated ? OLD_SNAPSHOT : { code: 'PAWL_STALE_TOKEN', highest: 6n },
    );
    // A commit would save the stale token if the fence had written it.
    await connection.query('COMMIT');
    connection.release();
    const [rows] = await pool.query(`SELECT token FROM ${table} WHERE resource = 'a'`);
    expect(rows).toEqual([]);
  });

  it('forget throws PAWL_FENCE_BUSY instead of waiting indefinitely for an open transaction', async () => {
    const { fence } = await createFence();
    await fence.transaction(pool, 'a', 1n, () =>
      expect(fence.forget(pool, 2n)).rejects.toThrow(expect.objectContaining({ code: 'PAWL_FENCE_BUSY' })),
    );
    expect(await fence.forget(pool, 2n)).toBe(1);
  });
});

import mysql, {
  type Pool,
  type PoolConnection,
  type ResultSetHeader,
  type RowDataPacket,
} from 'mysql2/promise';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { MAX_TOKEN } from '../../../src/fences/index.ts';
import { columnFence, mysqlFence } from '../../../src/fences/mysql/index.ts';
import { PREVIOUS } from '../../releases/release.ts';
import { restore } from '../../releases/saved.ts';
import { haveMariadb, MariadbServer } from '../../support/servers/mariadb-server.ts';
import { runDocumented } from '../../support/servers/server-tools.ts';
import { OLD_SNAPSHOT, snapshotIsolationOf } from '../../support/servers/snapshot-isolation.ts';
import { databaseFence } from '../database-fences.ts';
import { pausedHolderTests } from '../pauses.ts';
import { expectReportedRejection } from '../reported-rejection.ts';

const have = haveMariadb();
const stale = expect.objectContaining({ code: 'PAWL_STALE_TOKEN' });
const usage = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });

describe.skipIf(!have)('the fence in MariaDB', () => {
  const fence = mysqlFence();
  let server: MariadbServer;
  let pool: Pool;
  let made = 0;

  beforeAll(async () => {
    server = new MariadbServer();
    await server.start();
    pool = mysql.createPool({ uri: server.address, connectionLimit: 8 });
    await pool.query('CREATE TABLE account (id INT PRIMARY KEY, value INT NOT NULL)');
    await pool.query(
      'CREATE TABLE log (seq BIGINT AUTO_INCREMENT PRIMARY KEY, id INT NOT NULL, token BIGINT NOT NULL)',
    );
    await fence.migrate(pool);
  }, 90_000);
  afterAll(async () => {
    await pool.end();
    await server.stop();
  });

  const newAccount = async () => {
    made += 1;
    await pool.query('INSERT INTO account VALUES (?, 0)', [made]);
    return { id: made, resource: `account:${made}` };
  };
  const set = (connection: PoolConnection, id: number, value: number) =>
    connection.query('UPDATE account SET value = ? WHERE id = ?', [value, id]);
  const get = async (id: number): Promise<number> => {
    const [rows] = await pool.query<RowDataPacket[]>('SELECT value FROM account WHERE id = ?', [id]);
    return rows[0]?.value;
  };
  const onConnection = async <T>(work: (connection: PoolConnection) => Promise<T>): Promise<T> => {
    const connection = await pool.getConnection();
    try {
      return await work(connection);
    } finally {
      await connection.query('ROLLBACK');
      connection.release();
    }
  };

  databaseFence(async () => {
    const { id, resource } = await newAccount();
    return {
      raise: (bearer) => fence.raise(pool, resource, bearer),
      write: (bearer, value) =>
        fence.transaction(
          pool,
          resource,
          bearer,
          async (connection) => void (await set(connection, id, value)),
        ),
      read: () => get(id),
      log: (bearer, undo) =>
        onConnection(async (connection) => {
          await connection.query('START TRANSACTION');
          await fence.fenced(connection, resource, bearer);
          await connection.query('INSERT INTO log (id, token) VALUES (?, ?)', [id, String(bearer)]);
          await connection.query(undo ? 'ROLLBACK' : 'COMMIT');
        }),
      logged: async () => {
        const sql = 'SELECT CAST(token AS CHAR) AS token FROM log WHERE id = ? ORDER BY seq';
        const [rows] = await pool.query<RowDataPacket[]>(sql, [id]);
        return rows.map((row) => BigInt(row.token));
      },
    };
  }, isDeadlock);

  it('S7: fenced throws outside a transaction, where it would protect nothing', async () => {
    const { resource } = await newAccount();
    await expect(fence.fenced(pool, resource, 1n)).rejects.toThrow(usage);
    await onConnection((connection) => expect(fence.fenced(connection, resource, 5n)).rejects.toThrow(usage));
  });

  it('S7: raise waits until an open fenced transaction has committed', async () => {
    const { id, resource } = await newAccount();
    const order: string[] = [];
    const raised = await onConnection(async (connection) => {
      await connection.query('START TRANSACTION');
      await fence.fenced(connection, resource, 1n);
      const late = fence.raise(pool, resource, 2n).then(() => order.push('raised'));
      await someoneWaits(pool);
      await set(connection, id, 1);
      order.push('committing');
      await connection.query('COMMIT');
      return late;
    });
    expect(raised).toBe(2);
    expect(order).toEqual(['committing', 'raised']);
    await expect(fence.raise(pool, resource, 1n)).rejects.toThrow(stale);
    expect(await get(id)).toBe(1);
  });

  it("L1: with wait_timeout, a holder that stalls in its transaction doesn't block the next holder (docs/reference/transactions.md)", async () => {
    const { resource } = await newAccount();
    const own = mysql.createPool({ uri: server.address, connectionLimit: 1 });
    own.on('connection', (connection) => connection.query('SET SESSION wait_timeout = 1'));
    const silent = await own.getConnection();
    silent.on('error', () => {});
    await silent.query('START TRANSACTION');
    await fence.fenced(silent, resource, 1n);
    await fence.raise(pool, resource, 2n);
    await expect(silent.query('COMMIT')).rejects.toThrow(/closed/);
    silent.release();
    await own.end();
  });

  it('S7: rejects a stale token in a transaction whose snapshot predates the raise', async () => {
    const isIsolated = (await snapshotIsolationOf(server)) !== undefined;
    const rejection = { code: 'PAWL_STALE_TOKEN', highest: 2n };
    const { id, resource } = await newAccount();
    await fence.raise(pool, resource, 1n);
    await onConnection(async (connection) => {
      await connection.query('START TRANSACTION');
      await connection.query('SELECT * FROM pawl_fence');
      await set(connection, id, 7);
      await fence.raise(pool, resource, 2n);
      await expect(fence.fenced(connection, resource, 1n)).rejects.toMatchObject(
        isIsolated ? OLD_SNAPSHOT : rejection,
      );
      // The server has already rolled back, so even a commit saves nothing.
      if (isIsolated) await connection.query('COMMIT');
    });
    expect(await get(id)).toBe(0);
    await expect(fence.raise(pool, resource, 1n)).rejects.toMatchObject(rejection);
  });

  it('rolls back if the callback throws, and otherwise returns its result', async () => {
    const { id, resource } = await newAccount();
    const failing = fence.transaction(pool, resource, 1n, async (connection) => {
      await set(connection, id, 7);
      throw new Error('no');
    });
    await expect(failing).rejects.toThrow('no');
    expect(await get(id)).toBe(0);
    expect(await fence.transaction(pool, resource, 1n, () => 'value')).toBe('value');
  });

  it('S7: throws and writes nothing if the callback swallows a deadlock error and continues', async () => {
    const { id, resource } = await newAccount();
    const first = made + 1;
    for (let each = 0; each < 30; each += 1) await newAccount();
    await onConnection(async (other) => {
      await other.query('START TRANSACTION');
      // After a deadlock, InnoDB rolls back the transaction with fewer changes. So this transaction makes many changes.
      await other.query('UPDATE account SET value = 9 WHERE id >= ?', [first]);
      const hidden = fence.transaction(pool, resource, 5n, async (connection) => {
        await set(connection, id, 1);
        const waiting = set(other, id, 9);
        await expect(set(connection, first, 1)).rejects.toMatchObject({ errno: 1213 });
        await waiting;
        await other.query('COMMIT');
        await fence.raise(pool, resource, 6n);
        await set(connection, id, 2);
      });
      await expect(hidden).rejects.toThrow(
        expect.objectContaining({ code: 'PAWL_FENCE_USAGE', message: expect.stringContaining('deadlock') }),
      );
    });
    expect(await get(id)).toBe(9);
    await expect(fence.transaction(pool, resource, 5n, () => {})).rejects.toThrow(stale);
  });

  it('S7: rejects a statement that would commit implicitly', async () => {
    const { id, resource } = await newAccount();
    const committing = fence.transaction(pool, resource, 5n, async (connection) => {
      await set(connection, id, 1);
      await connection.query('CREATE TABLE IF NOT EXISTS account_2 (id INT PRIMARY KEY)');
      await set(connection, id, 2);
    });
    await expect(committing).rejects.toThrow(usage);
    expect(await get(id)).toBe(0);
  });

  it('S7: rejects a statement that is queued behind one that ends the transaction', async () => {
    const { id, resource } = await newAccount();
    await pool.query('CREATE PROCEDURE committing() COMMIT');
    const both = fence.transaction(pool, resource, 5n, (connection) =>
      Promise.allSettled([connection.query('CALL committing()'), set(connection, id, 2)]),
    );
    await expect(both).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE', outcome: 'indefinite' });
    expect(await get(id)).toBe(0);
  });

  it('U2, S7: keeps the tokens in a table of e9f8702', async () => {
    const saved = { kind: 'mariadb', address: server.address };
    await restore('fence', 'e9f8702', saved, (sql) => sql.replaceAll('pawl_fence', 'saved'));
    const write = (token: bigint) => mysqlFence({ table: 'saved' }).transaction(pool, 'é?', token, () => {});
    await expect(write(4n)).rejects.toMatchObject({ highest: 5n });
    await write(6n);
  });

  it('S7: shares its table with the previous release, and rejects a newer format', async () => {
    await pool.query('DROP TABLE IF EXISTS by_old, by_new');
    const old = await PREVIOUS.load('pawl/fences/mysql');
    for (const [table, makers] of Object.entries({
      by_old: [old.mysqlFence, mysqlFence],
      by_new: [mysqlFence, old.mysqlFence],
    })) {
      const [first, second] = makers.map(
        (make) => (token: bigint) => make({ table }).transaction(pool, 'é?', token, () => {}),
      );
      await first(5n);
      await expect(second(4n)).rejects.toMatchObject({ highest: 5n });
      await second(6n);
      await expect(first(5n)).rejects.toMatchObject({ highest: 6n });
    }
    await pool.query("ALTER TABLE by_new COMMENT = 'pawl format 2 revision 0'");
    const write = mysqlFence({ table: 'by_new' }).transaction(pool, 'a', 9n, () => expect.unreachable());
    await expect(write).rejects.toMatchObject({ code: 'PAWL_FENCE_VERSION', found: 2 });
  });

  it.each([0, 1])('leaves autocommit as it was (%i)', async (autocommit) => {
    const { id, resource } = await newAccount();
    const own = mysql.createPool({ uri: server.address, connectionLimit: 1 });
    await own.query('SET autocommit = ?', [autocommit]);
    const effects = [
      (connection: PoolConnection) => set(connection, id, 1),
      () => Promise.reject(new Error('no')),
    ];
    for (const effect of effects) {
      await fence.transaction(own, resource, 1n, effect).catch((error) => expect(error.message).toBe('no'));
      const [rows] = await own.query<RowDataPacket[]>('SELECT @@autocommit AS autocommit');
      expect(rows).toEqual([{ autocommit }]);
    }
    expect(await get(id)).toBe(1);
    await own.end();
  });

  it("S7: accepts an equal token even if the driver's FOUND_ROWS flag is off", async () => {
    const { id, resource } = await newAccount();
    const own = mysql.createPool({ uri: server.address, flags: ['-FOUND_ROWS'] });
    for (const each of [fence, mysqlFence({ maxJump: 10n })]) {
      for (let time = 0; time < 2; time += 1) {
        await each.raise(own, resource, 7n);
        await each.transaction(own, resource, 7n, (connection) => set(connection, id, 1));
      }
      await expect(each.raise(own, resource, 6n)).rejects.toThrow(stale);
      await expect(each.fenced(own, resource, 7n)).rejects.toThrow(usage);
    }
    await own.end();
  });

  it('S7: concurrent first transactions on a new resource succeed even if one of them rolls back', async () => {
    const { id, resource } = await newAccount();
    const first = fence.transaction(pool, resource, 1n, () => Promise.reject(new Error('undone')));
    const others = [2n, 2n, 2n].map((token) =>
      fence.transaction(pool, resource, token, (c) => set(c, id, 2)),
    );
    await expect(first).rejects.toThrow(/undone|refused token 1/);
    await Promise.all(others);
    expect(await get(id)).toBe(2);
  });

  it('keeps a separate token for each resource, even if the names are similar or have special characters', async () => {
    const names = ['a', 'A', 'a ', "o'clock", '\\', '`', '😀', '\u0000', 'é', 'e\u0301', 'x'.repeat(2048)];
    for (const [i, name] of names.entries()) await fence.raise(pool, name, BigInt(i + 1));
    for (const [i, name] of names.entries()) {
      await expect(fence.raise(pool, name, BigInt(i))).rejects.toThrow();
      await fence.raise(pool, name, BigInt(i + 1));
    }
    await expect(fence.raise(pool, 'x'.repeat(2049), 1n)).rejects.toThrow(usage);
  });

  it('rejects an unsigned token that exceeds maxJump', async () => {
    const { resource } = await newAccount();
    const bounded = mysqlFence({ maxJump: 100n });
    const jump = (highest: bigint | undefined) =>
      expect.objectContaining({ code: 'PAWL_TOKEN_JUMP', highest });
    await expect(bounded.raise(pool, resource, 101n)).rejects.toThrow(jump(undefined));
    await bounded.raise(pool, resource, 100n);
    await expect(bounded.raise(pool, resource, 201n)).rejects.toThrow(jump(100n));
    await bounded.raise(pool, resource, 200n);
    await expect(bounded.raise(pool, resource, 199n)).rejects.toThrow(stale);
  });

  it("creates its table on another connection, never inside the application's transaction", async () => {
    const own = mysqlFence({ table: 'other_fence' });
    const { id, resource } = await newAccount();
    await onConnection(async (connection) => {
      await connection.query('START TRANSACTION');
      await set(connection, id, 9);
      const bare = { query: (text: string) => connection.query(text) };
      await expect(own.fenced(bare, resource, 1n)).rejects.toThrow(
        expect.objectContaining({ code: 'PAWL_FENCE_USAGE', message: expect.stringContaining('migrate') }),
      );
      await own.fenced(connection, resource, 1n);
    });
    expect(await get(id)).toBe(0);
    await own.transaction(pool, resource, 1n, (connection) => set(connection, id, 1));
    expect(await get(id)).toBe(1);
    await own.raise(pool, resource, 2n);
  });

  it("restores its table's initial row if that is missing, as after a crash in migrate", async () => {
    const own = mysqlFence({ table: 'half_made' });
    await own.migrate(pool);
    await pool.query('DELETE FROM half_made');
    await own.raise(pool, 'a', 2n);
    await pool.query('DELETE FROM half_made');
    expect(await own.transaction(pool, 'a', 2n, () => 'done')).toBe('done');
    await expect(own.raise(pool, 'a', 1n)).rejects.toThrow(stale);
    await own.raise(pool, 'b', 1n);
  });

  it.each(['', 'a b', 'x; DROP TABLE account', 'a'.repeat(64), 5])('rejects %j as a table name', (table) => {
    expect(() => mysqlFence({ table: table as string })).toThrow(usage);
  });

  describe('the column fence', () => {
    beforeAll(async () => {
      await pool.query('CREATE TABLE invoice (id INT PRIMARY KEY, paid INT, fence BIGINT NULL)');
      await pool.query('INSERT INTO invoice VALUES (1, 0, NULL)');
    });
    const pay = async (token, id: number, paid: number) => {
      const column = columnFence(`invoice:${id}`, token);
      const [{ affectedRows }] = await pool.query<ResultSetHeader>(
        `UPDATE invoice SET paid = ?, ${column.set} WHERE id = ? AND ${column.where}`,
        [paid, column.token, id, column.token],
      );
      return column.settle(pool, affectedRows, 'invoice WHERE id = ?', [id]);
    };

    it("S7: reports a rejected write to the lease's client", async () => {
      await pool.query('INSERT INTO invoice VALUES (3, 0, NULL)');
      await expectReportedRejection((bearer) => pay(bearer, 3, 1));
    });

    it('S7: accepts equal and higher tokens, and distinguishes a stale token from a missing row (docs/reference/fences-by-hand.md)', async () => {
      expect(await pay(MAX_TOKEN - 1n, 1, 5)).toBe(true);
      expect(await pay(MAX_TOKEN - 1n, 1, 5)).toBe(true);
      await expect(pay(MAX_TOKEN - 2n, 1, 6)).rejects.toThrow(
        expect.objectContaining({ code: 'PAWL_STALE_TOKEN', highest: MAX_TOKEN - 1n, resource: 'invoice:1' }),
      );
      expect(await pay(MAX_TOKEN, 1, 7)).toBe(true);
      expect(await pay(1n, 2, 7)).toBe(false);
      const [rows] = await pool.query<RowDataPacket[]>('SELECT paid FROM invoice WHERE id = 1');
      expect(rows[0]?.paid).toBe(7);
    });
  });

  it('runs the sample program from the docs', () => {
    expect(runDocumented('mysql', { MYSQL_URL: server.address }, 'fences')).toBe('[ { balance: 150 } ]\n');
  }, 60_000);

  pausedHolderTests('mysql', () => ({
    address: server.address,
    balance: () => get(0),
    reset: async () => {
      await pool.query('REPLACE INTO account VALUES (0, 100)');
    },
  }));
});

/**
 * Whether InnoDB has rolled back a transaction because of a deadlock. This can happen if several transactions insert the same
 * row.
 */
function isDeadlock(error: unknown): boolean {
  return error instanceof Error && 'errno' in error && error.errno === 1213;
}

/** Waits until a transaction waits for a row that another transaction has locked. */
async function someoneWaits(pool: Pool): Promise<void> {
  for (;;) {
    const sql = "SELECT COUNT(*) AS n FROM information_schema.innodb_trx WHERE trx_state = 'LOCK WAIT'";
    const [rows] = await pool.query<RowDataPacket[]>(sql);
    if (rows[0]?.n > 0) return;
    // The server repeats its last answer if it is asked again within 0.1 s.
    await new Promise((resolve) => setTimeout(resolve, 150));
  }
}

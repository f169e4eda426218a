import { createPool } from 'mysql2/promise';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { mysqlFence } from '../../../src/fences/mysql/index.ts';
import { haveMariadb, MariadbServer } from '../../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../../support/servers/mysql-server.ts';
import { emptyMysql, onManyConnections } from '../guarded-databases.ts';
import { guardsFitRealTables, guardWarnings, REFUSED, withInvoices } from '../real-tables.ts';

describe.for([
  ['MySQL', haveMysql, () => new MysqlServer()],
  ['MariaDB', haveMariadb, () => new MariadbServer()],
])('guards on real tables in %s', ([name, have, make]) => {
  if (!have()) return it.skip('has no server', () => {});
  const server = make();
  beforeAll(() => server.start(), 300_000);
  afterAll(() => server.stop());
  const empty = () => emptyMysql(server);

  guardsFitRealTables(empty);

  it('S7: guards a partition that is written by its name, and REPLACE needs the token of the row that it deletes', async () => {
    const { guard, sql, as } = await withInvoices(empty);
    await sql(
      'CREATE TABLE part (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 2',
      'INSERT INTO part VALUES (1), (2)',
    );
    await guard({ table: 'part', resource: 'part:{id}' });
    await expect(as('part:1', 'DELETE FROM part PARTITION (p0)')).rejects.toThrow(REFUSED);
    await as('part:1', 'DELETE FROM part PARTITION (p1)');
    await guard({ resource: 'invoice:{id}' });
    await expect(as('invoice:1', "REPLACE INTO invoice (id, number) VALUES (1, 'B')")).rejects.toThrow(
      REFUSED,
    );
  });

  it('S7: keeps transactions apart when their connections share a cached trigger', async () => {
    const { guard, address, totals } = await withInvoices(empty);
    await guard();
    const write = 'UPDATE invoice SET total = total + 1';
    const fence = mysqlFence();
    await onManyConnections(address, async (connection) => {
      await connection.query('BEGIN');
      await fence.fenced(connection, 'a', 7n);
      await connection.query(write);
      await connection.query('COMMIT');
      await expect(connection.query(write)).rejects.toThrow(REFUSED);
    });
    expect(await totals()).toEqual([34, 34]);
  });

  it("audit mode lets writes succeed after the fence's tables were dropped", async () => {
    const { guard, sql, as, totals } = await withInvoices(empty);
    await guard({ mode: 'audit' });
    await as('a', 'UPDATE invoice SET total = 1');
    await sql('DROP TABLE pawl_fence, pawl_fence$unfenced', 'UPDATE invoice SET total = 2');
    expect(await totals()).toEqual([2, 2]);
  });

  it.runIf(name === 'MariaDB')('S7: accepts a UUID column in the resource template', async () => {
    const { guard, sql, as } = await withInvoices(empty);
    const id = '9f1c2a3b-4c5d-1e6f-8a9b-0c1d2e3f4a5b';
    await sql('CREATE TABLE doc (id UUID PRIMARY KEY)');
    await guard({ table: 'doc', resource: 'doc:{id}' });
    await as(`doc:${id}`, `INSERT INTO doc VALUES ('${id}')`);
    await expect(as(`doc:${id.replace('9f', '00')}`, 'DELETE FROM doc')).rejects.toThrow(REFUSED);
    expect(await sql('SELECT id FROM doc')).toEqual([{ id }]);
  });

  it("S7: lease.fence warns that a swapped table has lost its guard, without starting the transaction's snapshot early", async () => {
    const { guard, sql, address, db } = await withInvoices(empty);
    const [table, warnings] = [`swapped_in_${name}`.toLowerCase(), guardWarnings()];
    for (const each of [table, 'gone']) await sql(`CREATE TABLE ${each} (id INT)`);
    for (const each of ['invoice', table, 'gone']) await guard({ table: each });
    await sql(`RENAME TABLE ${table} TO former`, `CREATE TABLE ${table} (id INT)`, 'DROP TABLE gone');
    const other = createPool(address);
    onTestFinished(() => other.end());
    const [fence, tx] = [mysqlFence(), await db.getConnection()];
    await tx.beginTransaction();
    await fence.fenced(tx, 'a', 1n);
    await other.query('INSERT INTO customer VALUES (3)');
    await fence.fenced(tx, 'b', 1n);
    expect((await tx.query('SELECT id FROM customer'))[0]).toHaveLength(3);
    await tx.rollback();
    tx.release();
    expect(warnings).toEqual([expect.stringContaining(`${table} is gone`)]);
  });

  it("doesn't warn of a missing guard if the database user can't see triggers", async () => {
    const { guard, sql, address } = await withInvoices(empty);
    const warnings = guardWarnings();
    await guard();
    const database = new URL(address).pathname.slice(1);
    for (const [user, on] of Object.entries({ wide: '*', narrow: 'pawl_fence' })) {
      await sql(
        `CREATE USER ${user}@'127.0.0.1'`,
        `GRANT SELECT, INSERT, UPDATE ON ${database}.${on} TO ${user}@'127.0.0.1'`,
      );
      const pool = createPool(address.replace('root', user));
      onTestFinished(() => pool.end());
      await mysqlFence().transaction(pool, 'a', 1n, () => {});
      const tx = await pool.getConnection();
      await tx.beginTransaction();
      await mysqlFence().fenced(tx, 'a', 1n);
      await tx.rollback();
      tx.release();
    }
    expect(warnings).toEqual([]);
  });
});

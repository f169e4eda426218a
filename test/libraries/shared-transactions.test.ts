import { createConnection } from 'mysql2/promise';
import { mysqlFence } from 'pawl/fences/mysql';
import { mysqlOnceStore, once, postgresOnceStore } from 'pawl/fences/once';
import { Client } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { newName } from './databases/database.ts';
import { LEAN } from './databases/mysql.ts';

/*
 * An application writes a debit, calls Pawl on the same connection, and would then write the credit. If Pawl's statement makes the
 * server roll the transaction back, Pawl must throw. MySQL would otherwise commit the credit on its own.
 */

const REFUSE = { onCrash: 'refuse' } as const;
const DEADLOCK = { errno: 1213 };

const CLIENTS = {
  'a connection': (connection) => connection,
  "the application's wrapper": (connection) => ({ query: (...args) => connection.query(...args) }),
};

const SERVERS = [
  { name: 'MySQL', have: haveMysql, Server: MysqlServer },
  { name: 'MariaDB', have: haveMariadb, Server: MariadbServer },
].filter(({ have }) => have());

describe.each(SERVERS)("inside the application's transaction on $name", ({ Server }) => {
  const server = new Server([...LEAN, '--innodb-rollback-on-timeout']);
  beforeAll(() => server.start(), 600_000);
  afterAll(() => server.stop());

  async function setUp() {
    const [app, rival] = await Promise.all([1, 2].map(() => createConnection(server.address)));
    onTestFinished(() => Promise.all([app.end(), rival.end()]));
    const database = newName();
    await app.query(`CREATE DATABASE ${database}`);
    for (const each of [app, rival]) await each.query(`USE ${database}`);
    await app.query('CREATE TABLE entry (id int PRIMARY KEY)');

    /** Writes the debit, and has the rival take a lock that Pawl will need. */
    async function block(lockingStatement: string): Promise<void> {
      await app.query('BEGIN');
      await app.query('INSERT INTO entry VALUES (0)');
      await rival.query('BEGIN');
      // InnoDB ends a deadlock by rolling back the transaction that has written less.
      await rival.query('INSERT INTO entry VALUES ?', [Array.from({ length: 50 }, (_, i) => [i + 1])]);
      await rival.query(lockingStatement);
    }
    /** Like `block`, but the rival also waits for the debit, and gives way once that has been rolled back. */
    async function deadlock(lockingStatement: string): Promise<void> {
      await block(lockingStatement);
      const ended = rival
        .query('SELECT 1 FROM entry WHERE id = 0 FOR UPDATE')
        .then(() => rival.query('ROLLBACK'));
      onTestFinished(() => ended);
    }
    return { app, block, deadlock };
  }

  describe.each(Object.entries(CLIENTS))('on %s', (_, wrap) => {
    it('O6: once reports a deadlock while it records the result', async () => {
      const { app, deadlock } = await setUp();
      const pay = () => deadlock("SELECT 1 FROM pawl_once WHERE id = 'k' FOR UPDATE").then(() => 'paid');
      await expect(once(mysqlOnceStore(wrap(app)), 'k', pay, REFUSE)).rejects.toMatchObject({
        code: 'PAWL_ONCE_UNRECORDED',
        value: 'paid',
        message: expect.stringContaining('rolled back the transaction'),
        cause: DEADLOCK,
      });
    });

    it('O1: once refuses to start, and leaves the transaction open', async () => {
      const { app, block } = await setUp();
      const store = mysqlOnceStore(wrap(app));
      await store.unfinished();
      await block('SELECT 1');
      await expect(once(store, 'k', expect.unreachable, REFUSE)).rejects.toThrow('onceStore(url)');
      await app.query('ROLLBACK');
      expect((await app.query('SELECT id FROM entry'))[0]).toEqual([]);
      expect(await once(store, 'k', () => 'paid', REFUSE)).toBe('paid');
    });

    it('O6: once still retries a deadlock if the application has no transaction open', async () => {
      const { app } = await setUp();
      const store = mysqlOnceStore(wrap(app));
      await store.unfinished();
      await app.query(`CREATE TRIGGER fail BEFORE INSERT ON pawl_once FOR EACH ROW
        IF (@attempts := COALESCE(@attempts, 0) + 1) % 3 > 0 THEN SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213; END IF`);
      expect(await once(store, 'k', () => 'paid', REFUSE)).toBe('paid');
    });

    it("O6: the fence's migrate reports a deadlock", async () => {
      const { app, deadlock } = await setUp();
      await mysqlFence().migrate(app);
      await deadlock("SELECT 1 FROM pawl_fence WHERE resource = '' FOR UPDATE");
      await expect(mysqlFence().migrate(wrap(app))).rejects.toMatchObject(DEADLOCK);
    });

    it.each([
      ['a deadlock', 'deadlock', DEADLOCK],
      ['a lock timeout that rolls back', 'block', { errno: 1205 }],
    ])("O6: the fence's forget reports %s", async (_, fault, error) => {
      const scene = await setUp();
      await mysqlFence().raise(scene.app, 'a', 1n);
      await scene[fault]("SELECT 1 FROM pawl_fence WHERE resource = 'a' FOR UPDATE");
      await expect(mysqlFence().forget(wrap(scene.app), 5n)).rejects.toMatchObject(error);
    });
  });
});

describe.skipIf(!havePostgres())("inside the application's transaction on Postgres", () => {
  it('O6: once throws after a conflict has aborted that transaction', async () => {
    const database = new PostgresDatabase();
    await database.create();
    const [app, rival] = [new Client(database.url), new Client(database.url)];
    onTestFinished(() => Promise.all([app.end(), rival.end()]));
    await Promise.all([app.connect(), rival.connect()]);
    async function pay() {
      await app.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
      await rival.query("UPDATE pawl_once SET runs = runs WHERE key = 'k'");
    }
    await expect(once(postgresOnceStore(app), 'k', pay, REFUSE)).rejects.toMatchObject({
      code: 'PAWL_ONCE_UNRECORDED',
    });
  });
});

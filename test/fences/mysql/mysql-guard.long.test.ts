import { execFileSync } from 'node:child_process';
import { createPool } from 'mysql2/promise';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { guardReport, installGuard, mysqlFence, removeGuard } from '../../../src/fences/mysql/index.ts';
import { Bench } from '../../cli/cli.ts';
import { PREVIOUS } from '../../releases/release.ts';
import { haveMariadb, MariadbServer } from '../../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../../support/servers/mysql-server.ts';
import { havePackage, works } from '../../support/servers/server-tools.ts';

const refused = (text: string) => expect.objectContaining({ message: expect.stringContaining(text) });
const [noToken, stale, wrongResource] = [
  refused('no token'),
  refused('stale token'),
  refused('another resource'),
];
const usage = (text: string) =>
  expect.objectContaining({ code: 'PAWL_FENCE_USAGE', message: expect.stringContaining(text) });
const fence = mysqlFence();
const haveDump = () => havePackage('mariadb-client', () => works('mariadb-dump', ['--version']));
const bench = new Bench();
const pay = (on, id = 1) => on.query('UPDATE invoices SET paid = paid + 1 WHERE id = ?', [id]);

/** A server with a table `invoices`. `pool` has one connection, so each call inherits what the last one has left on it. */
function withInvoices(server) {
  const db = {
    pool: undefined,
    other: undefined,
    guard: (options = {}) => installGuard(db.other, { table: 'invoices', mode: 'enforce', ...options }),
    paid: async (id = 1) => (await db.other.query('SELECT paid FROM invoices WHERE id = ?', [id]))[0][0].paid,
    async inOwn(work) {
      const connection = await db.pool.getConnection();
      try {
        await connection.beginTransaction();
        await work(connection);
        await connection.commit();
      } finally {
        await connection.rollback();
        connection.release();
      }
    },
  };
  beforeAll(async () => {
    await server.start();
    db.pool = createPool({ uri: server.address, connectionLimit: 1 });
    db.other = createPool({ uri: server.address });
    await fence.migrate(db.pool);
  }, 300_000);
  afterAll(async () => {
    await Promise.all([db.pool?.end(), db.other?.end()]);
    await server.stop();
  });
  beforeEach(async () => {
    await db.other.query('DROP TABLE IF EXISTS invoices, renamed, pawl_fence$unfenced');
    await db.other.query("DELETE FROM pawl_fence WHERE resource <> ''");
    await db.other.query(
      'CREATE TABLE invoices (id INT AUTO_INCREMENT PRIMARY KEY, paid INT DEFAULT 0, tenant VARCHAR(20) CHARACTER SET latin1)',
    );
    await db.other.query("INSERT INTO invoices (id, tenant) VALUES (1, 'é'), (2, 'a:b'), (3, NULL)");
  });
  return db;
}

describe.for([
  ['MySQL', haveMysql, () => new MysqlServer()],
  ['MariaDB', haveMariadb, () => new MariadbServer(['--log-bin=log', '--server-id=1'])],
])('guards in %s', ([name, have, make]) => {
  if (!have()) return it.skip('has no server', () => {});
  const server = make();
  const db = withInvoices(server);

  it('S7: rejects each kind of write without a token, and accepts it with one', async () => {
    await db.guard();
    const writes = [
      'INSERT INTO invoices () VALUES ()',
      'UPDATE invoices SET paid = 5',
      'REPLACE INTO invoices (id) VALUES (2)',
      'DELETE FROM invoices WHERE id = 3',
    ];
    for (const text of writes) {
      await expect(db.pool.query(text)).rejects.toMatchObject({ sqlState: 'PW002' });
      await fence.transaction(db.pool, 'ledger', 7n, (tx) => tx.query(text));
    }
    expect(await db.paid()).toBe(5);
  });

  it.each([1, 0])(
    'S7: no token outlives its transaction on a connection with autocommit %i',
    async (autocommit) => {
      await db.guard();
      await db.pool.query(`SET autocommit = ${autocommit}`);
      onTestFinished(() => db.pool.query('SET autocommit = 1'));
      const fenced = (tx) => fence.fenced(tx, 'ledger', 7n).then(() => pay(tx));
      const calls = [
        () => fence.transaction(db.pool, 'ledger', 7n, pay),
        () => db.inOwn(fenced),
        () => db.inOwn((tx) => fenced(tx).then(() => tx.rollback())),
        () => fence.raise(db.pool, 'ledger', 7n).then(() => db.pool.query('COMMIT')),
      ];
      for (const call of calls) {
        for (const write of [
          () => pay(db.pool).finally(() => db.pool.query('ROLLBACK')),
          () => db.inOwn(pay),
        ]) {
          await call();
          await expect(write()).rejects.toThrow(noToken);
        }
      }
      expect(await db.paid()).toBe(4);
    },
  );

  it('S7: rejects a write after an ignored stale-token error, or after the fenced transaction has committed', async () => {
    await db.guard({ resource: 'ledger' });
    await fence.raise(db.other, 'ledger', 8n);
    const ignoring = (tx) => fence.fenced(tx, 'ledger', 7n).catch(() => pay(tx));
    await expect(db.inOwn(ignoring)).rejects.toThrow(stale);
    const committing = async (tx) => {
      await fence.fenced(tx, 'ledger', 8n);
      await tx.query('COMMIT');
      await pay(tx);
    };
    await expect(db.inOwn(committing)).rejects.toThrow(noToken);
    expect(await db.paid()).toBe(0);
  });

  it('S7: without a resource, any current token of the transaction is enough', async () => {
    await db.guard();
    await fence.raise(db.other, 'a', 8n);
    await db.inOwn(async (tx) => {
      await fence.fenced(tx, 'a', 7n).catch(() => {});
      await expect(pay(tx)).rejects.toThrow(stale);
      await fence.fenced(tx, 'b;,:', 1n);
      await pay(tx);
    });
    expect(await db.paid()).toBe(1);
  });

  it('S7: each row needs the token of its own resource, before and after the write', async () => {
    await db.guard({ resource: "it's?\\:{tenant}:{id}" });
    const as = (rest, work) => fence.transaction(db.pool, `it's?\\:${rest}`, 7n, work);
    await as('é:1', pay);
    for (const [rest, work] of [
      ['É:1', pay],
      ['é:1', (tx) => tx.query('UPDATE invoices SET paid = 9')],
      ['é:1', (tx) => tx.query('UPDATE invoices SET id = 10 WHERE id = 1')],
      ['a:b:2', (tx) => pay(tx, 2)],
      [':3', (tx) => pay(tx, 3)],
    ])
      await expect(as(rest, work)).rejects.toThrow(wrongResource);
    expect([await db.paid(1), await db.paid(2)]).toEqual([1, 0]);
  });

  it('audit mode reports without blocking writers, and a guard can be switched, renamed with its table and removed', async () => {
    await db.guard({ mode: 'audit', resource: 'invoice:{id}' });
    await db.inOwn((tx) => pay(tx).then(() => pay(db.other, 2)));
    await fence.transaction(db.pool, 'invoice:1', 1n, (tx) => pay(tx).then(() => pay(tx, 2)));
    const report = await guardReport(db.pool);
    expect(report).toMatchObject({
      guards: [{ table: 'invoices', mode: 'audit', resource: 'invoice:{id}' }],
      unfenced: [
        { table: 'invoices', operation: 'UPDATE', reason: 'no token', role: 'root', count: 2 },
        { reason: 'token of another resource', count: 1 },
      ],
    });
    expect(Math.abs(report.unfenced[0].lastAt - Date.now())).toBeLessThan(60_000);
    await Promise.all([db.guard(), db.guard()]);
    await db.other.query('RENAME TABLE invoices TO renamed');
    await db.other.query('CREATE TABLE invoices LIKE renamed');
    await db.guard();
    expect((await guardReport(db.pool)).guards.map(({ table, mode }) => [table, mode])).toEqual([
      ['invoices', 'enforce'],
      ['renamed', 'enforce'],
    ]);
    await removeGuard(db.pool, { table: 'renamed' });
    await db.pool.query('DELETE FROM renamed');
    await fence.transaction(db.pool, 'a', 1n, (tx) => tx.query('INSERT INTO invoices () VALUES ()'));
    await removeGuard(db.pool, { table: 'invoices' });
    expect(await guardReport(db.pool)).toEqual({ guards: [], unfenced: [] });
    expect((await db.pool.query('SHOW TRIGGERS'))[0]).toEqual([]);
  });

  it('U3: accepts the fenced writes of the previous release, and rejects an unfenced write after them', async () => {
    await db.guard({ resource: 'ledger' });
    await (await PREVIOUS.load('pawl/fences/mysql')).mysqlFence().transaction(db.pool, 'ledger', 7n, pay);
    await expect(pay(db.pool)).rejects.toThrow(noToken);
    expect(await db.paid()).toBe(1);
  });

  it("installGuard explains why it fails, and never commits the caller's transaction", async () => {
    await expect(db.guard({ table: "no'thing" })).rejects.toThrow(usage('There is no table'));
    await expect(db.guard({ resource: '{nothing}' })).rejects.toThrow(usage('has no column'));
    await expect(db.guard({ table: 'pawl_fence' })).rejects.toThrow(usage('fence itself'));
    await db.other.query('CREATE TABLE renamed (id INT) ENGINE = MyISAM');
    await expect(db.guard({ table: 'renamed' })).rejects.toThrow(usage('Use InnoDB'));
    await db.inOwn(async (tx) => {
      await pay(tx);
      await expect(installGuard(tx, { table: 'invoices', mode: 'audit' })).rejects.toThrow(
        usage('inside a transaction'),
      );
      await expect(db.guard({ lockTimeoutMs: 1 })).rejects.toMatchObject({ code: 'PAWL_FENCE_BUSY' });
      await tx.rollback();
    });
    expect(await db.paid()).toBe(0);
  });

  it('pawl fence installs, reports and removes a guard, and prints statements for a client and for a driver', async () => {
    const run = (...args: string[]) => bench.run('fence', ...args, '--db', server.address);
    const install = (...args: string[]) =>
      run('install', '--table', 'invoices', '--resource', 'é;{id}', ...args);
    expect((await install('--audit')).stdout).toContain("doesn't check TRUNCATE");
    const [script, list] = [
      await install('--enforce', '--sql'),
      await install('--enforce', '--sql', '--json'),
    ];
    await pay(db.pool);
    expect((await run('report')).stdout).toContain('invoices  UPDATE  1 time  no token');
    const byDriver = async () => {
      for (const statement of JSON.parse(list.stdout).statements) await db.other.query(statement);
    };
    const client = ['--no-defaults', '-h127.0.0.1', `-P${server.port}`, '-uroot', 'test'];
    const byClient = () => execFileSync('mariadb', client, { input: script.stdout });
    for (const apply of haveMariadb() ? [byDriver, byClient] : [byDriver]) {
      await apply();
      await expect(pay(db.pool)).rejects.toThrow(noToken);
      await fence.transaction(db.pool, 'é;1', 1n, pay);
      expect((await guardReport(db.pool)).guards).toEqual([
        { table: 'invoices', mode: 'enforce', resource: 'é;{id}' },
      ]);
      expect(await run('remove', '--table', 'invoices')).toMatchObject({ code: 0 });
      await pay(db.pool);
    }
  }, 120_000);

  it('needs no extra privileges for writers, and only the documented ones for installing', async () => {
    const as = async (user: string, rights: string) => {
      await db.other.query(`CREATE USER ${user}@'127.0.0.1'`);
      await db.other.query(`GRANT ${rights} ON test.* TO ${user}@'127.0.0.1'`);
      const pool = createPool(server.address.replace('root', user));
      onTestFinished(() => pool.end());
      return pool;
    };
    const writer = await as('writer', 'SELECT, INSERT, UPDATE');
    const owner = await as('owner', 'TRIGGER, CREATE, DROP, SELECT, INSERT, UPDATE, DELETE');
    const options = { table: 'invoices', mode: 'enforce' };
    await removeGuard(db.other, { table: 'invoices' });
    await expect(installGuard(writer, options)).rejects.toThrow(usage('It needs TRIGGER'));
    await db.other.query('SET GLOBAL log_bin_trust_function_creators = 1');
    await installGuard(owner, options);
    await fence.transaction(writer, 'ledger', 7n, pay);
    await expect(pay(writer)).rejects.toThrow(noToken);
    await removeGuard(owner, { table: 'invoices' });
    expect(await db.paid()).toBe(1);
  });

  it("keeps working if the fence's table is truncated, and needs reinstalling if it is dropped", async () => {
    await db.guard();
    await db.other.query('TRUNCATE pawl_fence');
    await fence.transaction(db.pool, 'ledger', 7n, pay);
    await db.other.query('DROP TABLE pawl_fence');
    await expect(fence.transaction(db.pool, 'ledger', 7n, pay)).rejects.toThrow(
      'run pawl fence install again',
    );
    await db.guard();
    await fence.transaction(db.pool, 'ledger', 7n, pay);
    expect(await db.paid()).toBe(2);
  });

  it.runIf(haveDump())('survives a dump and its restore', async () => {
    await db.guard({ resource: 'é:{id}' });
    const client = ['--no-defaults', '-h127.0.0.1', `-P${server.port}`, '-uroot', 'test'];
    execFileSync('mariadb', client, { input: execFileSync('mariadb-dump', client) });
    await fence.transaction(db.pool, 'é:1', 7n, pay);
    await expect(pay(db.pool)).rejects.toThrow(noToken);
    expect((await guardReport(db.pool)).guards).toMatchObject([{ resource: 'é:{id}' }]);
  });

  it.runIf(name === 'MariaDB')(
    'fenced writes reach the binlog as rows, so that replicas run no trigger',
    async () => {
      await db.guard();
      await db.other.query('RESET MASTER');
      await fence.transaction(db.pool, 'ledger', 7n, pay);
      const [events] = await db.other.query('SHOW BINLOG EVENTS');
      expect(events.filter((each) => each.Event_type === 'Query' && /INSERT|UPDATE/.test(each.Info))).toEqual(
        [],
      );
    },
  );
});

describe.skipIf(!haveMysql())('guards in a MySQL without performance_schema', () => {
  const server = new MysqlServer(['--performance-schema=OFF']);
  const db = withInvoices(server);

  it('S7: accept only writes inside lease.transaction, and the installation warns about that', async () => {
    // In a process of its own, because a process gets each warning only once.
    const install = ['fence', 'install', '--table', 'invoices', '--enforce', '--db', server.address];
    const { stderr } = await bench.start(install).ended;
    expect(stderr).toContain('performance_schema');
    await fence.transaction(db.pool, 'ledger', 7n, pay);
    await expect(pay(db.pool)).rejects.toThrow(noToken);
    await expect(
      fence.transaction(db.pool, 'ledger', 7n, () => Promise.reject(new Error('undo'))),
    ).rejects.toThrow('undo');
    await expect(pay(db.pool)).rejects.toThrow(noToken);
    await expect(db.inOwn((tx) => fence.fenced(tx, 'ledger', 7n).then(() => pay(tx)))).rejects.toThrow(
      noToken,
    );
    expect(await db.paid()).toBe(1);
  });
});

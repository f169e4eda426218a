import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { promisify } from 'node:util';
import { MongoClient } from 'mongodb';
import { createConnection, createPool } from 'mysql2/promise';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { TcpProxy } from '../../packages/lab/src/torture/tcp-proxy.ts';
import * as present from '../../src/once/index.ts';
import { steppingProxy } from '../engines/stepping-proxy.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMongodb, MongodbServer } from '../support/servers/mongodb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { serverHas } from '../support/servers/pinned-build.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { keepsTheCallContract } from './call-contract.ts';
import { keepsCallsAtomic } from './races.ts';
import { skipAhead } from './skip-ahead.ts';
import { keepsTheStoreContract } from './store-contract.ts';

const { mysqlOnceStore, once, sqliteOnceStore } = present;
const hour = { runMs: 3_600_000, takeOver: false };
const REFUSE = { onCrash: 'refuse' };
const TOO_LONG = {
  code: 'PAWL_FENCE_USAGE',
  retryable: false,
  message: expect.stringMatching(/^This key of once is too long/),
};

function closing(client) {
  onTestFinished(() => (client.end ?? client.close).call(client));
  return client;
}

const mysqlUrl = (port) => `mysql://root@127.0.0.1:${port}/test`;
const mysqlPool = (port) => closing(createPool(mysqlUrl(port)));
const inMysql = (port, table) => mysqlOnceStore(mysqlPool(port), { table });

/**
 * With a client that only has `query`, each statement commits by itself, so a call that the proxy holds back has no row locked.
 * The statements that only ask about the connection bypass the proxy, because stopping at those would repeat the same races.
 */
function inMysqlBehindProxy(proxyPort, table, serverPort) {
  const [proxied, direct] = [mysqlPool(proxyPort), mysqlPool(serverPort)];
  const query = (text, values) => (text.includes(table) ? proxied : direct).query(text, values);
  return mysqlOnceStore({ query }, { table });
}

async function renameInMysql(port, from, to) {
  const pool = mysqlPool(port);
  await pool.query(`DROP TABLE IF EXISTS ${to}`);
  await pool.query(`RENAME TABLE ${from} TO ${to}`);
}

const newTable = () => `once_${randomBytes(6).toString('hex')}`;
const SERVERS = [
  {
    kind: 'Postgres',
    have: havePostgres,
    Server: PostgresServer,
    open: (port, table) =>
      present.postgresOnceStore(
        closing(new pg.Pool({ host: '127.0.0.1', port, user: 'postgres' }).on('error', () => {})),
        { table },
      ),
    urlAt: (port) => `postgres://postgres@127.0.0.1:${port}/postgres`,
    async rename(port, from, to) {
      const pool = closing(new pg.Pool({ host: '127.0.0.1', port, user: 'postgres' }));
      await pool.query(`DROP TABLE IF EXISTS ${to}; ALTER TABLE ${from} RENAME TO ${to}`);
    },
    tooLong: [2800, 20_000],
  },
  {
    kind: 'MariaDB',
    have: haveMariadb,
    Server: MariadbServer,
    open: inMysql,
    urlAt: mysqlUrl,
    rename: renameInMysql,
    tooLong: [3074],
  },
  {
    kind: 'MySQL',
    have: haveMysql,
    Server: MysqlServer,
    open: inMysql,
    urlAt: mysqlUrl,
    rename: renameInMysql,
    tooLong: [3074],
  },
  {
    kind: 'MongoDB',
    have: haveMongodb,
    Server: MongodbServer,
    open: (port, collection) =>
      present.mongodbOnceStore(
        closing(new MongoClient(`mongodb://127.0.0.1:${port}/test?directConnection=true`)),
        {
          collection,
        },
      ),
    urlAt: (port) => `mongodb://127.0.0.1:${port}/test?directConnection=true`,
    async rename(port, from, to) {
      const client = closing(new MongoClient(`mongodb://127.0.0.1:${port}/test?directConnection=true`));
      await client.db().renameCollection(from, to, { dropTarget: true });
    },
    tooLong: [2 ** 24 - 20, 20_000_000],
  },
].filter(({ have }) => have());

describe.each(SERVERS)('once on $kind', ({ kind, Server, open, urlAt, rename, tooLong }) => {
  const server = new Server();
  beforeAll(() => server.start(), 120_000);
  afterAll(() => server.stop());

  keepsTheStoreContract(() => open(server.port, newTable()));

  describe('with onceStore', () => {
    const ownStore = (table: string) => closing(present.onceStore(urlAt(server.port), { table }));
    keepsTheCallContract(() => ownStore(newTable()));

    it("O10: finds the records of a store on the application's client, and cleans them up", async () => {
      const table = newTable();
      await once(open(server.port, table), 'k', () => 'paid', REFUSE);
      const store = ownStore(table);
      expect(await once(store, 'k', expect.unreachable, REFUSE)).toBe('paid');
      expect(await store.deleteOlderThan(0)).toBe(1);
    });

    it('O10: keeps a script running until its operation is recorded, and no longer', async () => {
      const table = newTable();
      const args = [join(import.meta.dirname, 'once-script.ts'), urlAt(server.port), table];
      // An idle connection would last for a minute or forever.
      await promisify(execFile)(process.execPath, args, { timeout: 45_000 });
      expect(await once(ownStore(table), 'k', expect.unreachable, REFUSE)).toBe('sent');
    });

    it.each([
      ['its own connections', ownStore],
      ["the application's client", (table) => open(server.port, table)],
    ])('O11: leaves few operations without a record during a burst on %s', async (_, storeFor) => {
      const store = storeFor(newTable());
      let [inDoubt, mostInDoubt] = [0, 0];
      const charge = () => {
        mostInDoubt = Math.max(mostInDoubt, ++inDoubt);
      };
      const pay = (_, id) => once(store, `order-${id}`, charge, REFUSE).then(() => (inDoubt -= 1));
      await Promise.all(Array.from({ length: 500 }, pay));
      expect(mostInDoubt).toBeLessThanOrEqual(100);
    });

    it('O12: starts no operation while the records of a store in service are gone', async () => {
      const [table, saved] = [newTable(), newTable()];
      const store = ownStore(table);
      await once(store, 'k', () => 'paid', REFUSE);
      skipAhead(30_000);
      await rename(server.port, table, saved);
      for (const key of ['k', 'k', 'other'])
        await expect(once(store, key, expect.unreachable, REFUSE)).rejects.toMatchObject({
          code: 'PAWL_STORE_UNUSABLE',
          message: expect.stringContaining('are gone'),
        });
      expect(await store.list()).toEqual([]);
      await rename(server.port, saved, table);
      expect(await once(store, 'k', expect.unreachable, REFUSE)).toBe('paid');
    });
  });

  async function prepareRaces() {
    const [proxy, table] = [await steppingProxy(server.port), newTable()];
    onTestFinished(() => proxy.close());
    const store = open(server.port, table);
    const slow =
      open === inMysql ? inMysqlBehindProxy(proxy.port, table, server.port) : open(proxy.port, table);
    // The requests that connect and create the table aren't part of any race.
    await slow.unfinished();
    async function race(step, call, rivals) {
      const { held, result } = await proxy.stopAt(step, () => call(slow));
      if (held === undefined) return void (await result);
      const results = [];
      for (const rival of rivals) results.push(await rival(store));
      held.deliver();
      return [await result, ...results];
    }
    return { store, race, table };
  }

  keepsCallsAtomic(prepareRaces);

  it('records the results of payments although the connection breaks right after them', async () => {
    const proxy = new TcpProxy(server.port);
    onTestFinished(() => proxy.close());
    const store = open(await proxy.listen(), 'outage');
    const keys = ['a', 'b', 'c'];
    const allCharged = Promise.withResolvers();
    let charges = 0;
    const charge = async ({ key }) => {
      if (++charges === keys.length) {
        proxy.set('cut');
        allCharged.resolve();
      }
      await allCharged.promise;
      return key;
    };
    // The outage lasts until each call has noticed it, however slow the machine is.
    const failed = new Set();
    const finish = (key, ...rest) =>
      store.finish(key, ...rest).catch((error) => {
        if (failed.add(key).size === keys.length || kind === 'MongoDB') proxy.set('pass');
        throw error;
      });
    const payAll = () => Promise.all(keys.map((key) => once({ ...store, finish }, key, charge, REFUSE)));
    expect([await payAll(), await payAll(), charges]).toEqual([keys, keys, keys.length]);
    expect(failed.size).toBeGreaterThan(0);
  });

  it.each(tooLong)('C5: a key of %i bytes is too long, and not retryable', async (bytes) => {
    const key = randomBytes(bytes / 2).toString('hex');
    // A known fault: if the key fits but its record doesn't, MongoDB 5 and 6 report a code that Pawl takes for an outage.
    const isMisreported = bytes < 2 ** 24 && !serverHas('error 10334 for upserts');
    await expect(
      once(open(server.port, 'long_keys'), key, () => expect.unreachable(), REFUSE),
    ).rejects.toMatchObject(
      isMisreported ? { code: 'PAWL_ENGINE_UNAVAILABLE', cause: { code: 17420 } } : TOO_LONG,
    );
  });

  if (kind === 'Postgres') {
    it('U1: accepts a long key that Postgres can compress', async () => {
      expect(await once(open(server.port, 'long_keys'), 'k'.repeat(20_000), () => 1, REFUSE)).toBe(1);
    });
  }

  if (open !== inMysql) return;

  it('O1: agrees on runMs between connections in different time zones', async () => {
    const stores = [];
    for (const zone of ['-08:00', '+09:00']) {
      const connection = closing(await createConnection(server.address));
      await connection.query(`SET time_zone = '${zone}'`);
      stores.push(mysqlOnceStore(connection, { table: 'zones' }));
    }
    const [west, east] = stores;
    const rival = () =>
      once(east, 'k', () => 'ran', { onCrash: 'repeat', runMs: 60_000 }).catch(({ code }) => code);
    expect(await once(west, 'k', rival, REFUSE)).toBe('PAWL_ONCE_RUNNING');
  });

  it.each([
    ['finish', (store) => store.finish('k', '1', undefined), 'done'],
    ['giveUp', (store) => store.giveUp('k', 'one'), 'unfinished'],
    ['forget', (store) => store.forget('k', 'one'), 'begun'],
  ])(
    'O2, O3: repeats the write of %s if a reconnection silently loses its commit',
    async (_, call, state) => {
      const connection = closing(await createConnection(server.address));
      const store = mysqlOnceStore(connection, { table: newTable() });
      await store.begin('k', 'one', hour);
      let commits = 0;
      const query = connection.query.bind(connection);
      connection.query = (text, values) =>
        query(/^COMMIT/.test(text) && ++commits === 1 ? 'ROLLBACK' : text, values);
      await call(store);
      expect(await store.begin('k', 'two', hour)).toMatchObject({ state });
    },
  );

  it.each([
    [1062, 'ADD UNIQUE (amount)', '1'],
    [1048, 'MODIFY amount INT NOT NULL', 'NULL'],
    [1364, 'ADD other INT NOT NULL', '2'],
    [1452, 'ADD FOREIGN KEY (amount) REFERENCES $table (id)', '2'],
    [1264, 'MODIFY amount TINYINT', '1000'],
  ])("O7: doesn't wait to record a result after error %i of a constraint", async (errno, change, amount) => {
    const [pool, table] = [mysqlPool(server.port), newTable()];
    const store = mysqlOnceStore(pool, { table });
    await store.list();
    const audit = `${table}_audit`;
    await pool.query(`CREATE TABLE ${audit} (id INT PRIMARY KEY, amount INT) SELECT 1 AS id, 1 AS amount`);
    await pool.query(`ALTER TABLE ${audit} ${change.replace('$table', audit)}`);
    await pool.query(
      `CREATE TRIGGER ${audit} AFTER UPDATE ON ${table} FOR EACH ROW INSERT INTO ${audit} (id, amount) VALUES (9, ${amount})`,
    );
    const finish = vi.fn(store.finish);
    await expect(once({ ...store, finish }, 'k', () => 1, REFUSE)).rejects.toMatchObject({
      code: 'PAWL_ONCE_UNRECORDED',
      cause: { errno },
    });
    expect(finish).toHaveBeenCalledOnce();
  });

  it("O11: ignores the limits that the URL sets for the application's pool", async () => {
    const url = `${urlAt(server.port)}?connectionLimit=2&queueLimit=1&waitForConnections=false`;
    const store = closing(present.onceStore(url, { table: newTable() }));
    const ids = Array.from({ length: 30 }, (_, id) => id);
    expect(await Promise.all(ids.map((id) => once(store, `order-${id}`, () => id, REFUSE)))).toEqual(ids);
  });

  it.each([
    'nestTables=true',
    'rowsAsArray=true',
    'typeCast=false',
    'charset=latin1',
    'supportBigNumbers=true&bigNumberStrings=true',
  ])('O1: replays a result, and checks its input, with %s in the URL', async (parameter) => {
    const store = closing(present.onceStore(`${urlAt(server.port)}?${parameter}`, { table: newTable() }));
    const greet = (name, input) => once(store, 'grüße-😀', () => `Grüße, ${name} 😀`, { ...REFUSE, input });
    expect([await greet('Zoë', 1), await greet('Åsa', 1)]).toEqual(['Grüße, Zoë 😀', 'Grüße, Zoë 😀']);
    await expect(greet('Åsa', 2)).rejects.toMatchObject({ code: 'PAWL_ONCE_MISMATCH' });
  });

  it('U1: cleans up through a view', async () => {
    const connection = closing(await createConnection(server.address));
    await once(open(server.port, 'behind_view'), 'a', () => 1, REFUSE);
    await connection.query("UPDATE behind_view SET run = 'earlier' WHERE id = 'a'");
    await connection.query('CREATE VIEW in_front AS SELECT * FROM behind_view');
    expect(await open(server.port, 'in_front').deleteOlderThan(0)).toBe(1);
  });

  it.each(['sql_select_limit = 2', 'sql_safe_updates = 1'])('U1: cleans up with %s', async (setting) => {
    const connection = closing(await createConnection(server.address));
    await connection.query(`SET ${setting}`);
    const store = mysqlOnceStore(connection, { table: 'few_rows' });
    for (const key of 'abcde') await once(store, key, () => 1, REFUSE);
    expect(await store.deleteOlderThan(0)).toBe(5);
  });

  it.each([
    ['deleteExpired', (store) => store.deleteExpired(), undefined],
    ['deleteOlderThan', (store) => store.deleteOlderThan(3_600_000), 450],
  ])('%s locks only the rows that it changes', async (table, clean, deleted) => {
    const store = open(server.port, table);
    await once(store, 'fresh', () => 1, REFUSE);
    const other = closing(await createConnection(server.address));
    // One row in 20 is old and has expired. As many come from an earlier release, which stored no time.
    const runs = ['@1', 'earlier', ...Array(18).fill(`@${Date.now()}`)];
    const rows = Array.from({ length: 9000 }, (_, i) => [
      `é ${i}`,
      runs[i % 20],
      1,
      '1',
      i % 20 === 0 ? 1 : null,
    ]);
    await other.query(`INSERT INTO ${table} (id, run, done, value, until_ms) VALUES ?`, [rows]);
    await other.query(`ANALYZE TABLE ${table}`);
    // A cleanup that locks this row too has to wait for the transaction, and fails.
    await other.query('BEGIN');
    await other.query(`SELECT 1 FROM ${table} WHERE id = 'fresh' FOR UPDATE`);
    expect(await clean(store)).toBe(deleted);
    await other.query('COMMIT');
    const [[{ kept }]] = await other.query(`SELECT COUNT(*) AS kept FROM ${table} WHERE id LIKE 'é%'`);
    expect(kept).toBe(8550);
    const counts = await Promise.all([store.deleteOlderThan(0), store.deleteOlderThan(0)]);
    expect(counts[0] + counts[1]).toBe(8551);
  });

  /** Creates a table with a finished record for each key. Like those of early releases, the records have no end time. */
  async function withRecords(table, keys) {
    const connection = closing(await createConnection(server.address));
    await mysqlOnceStore(connection, { table }).unfinished();
    const rows = keys.map((key) => [key, 'earlier', 1, '1', 1]);
    await connection.query(`INSERT INTO ${table} (id, run, done, value, until_ms) VALUES ?`, [rows]);
    await connection.query(`ANALYZE TABLE ${table}`);
    return connection;
  }
  const keysOf = (count, bytes) => Array.from({ length: count }, (_, i) => String(i).padStart(bytes, '0'));

  it('locks no other row when a cleanup changes most of a small table', async () => {
    const table = 'test.small';
    const other = await withRecords(table, keysOf(1000, 8));
    await other.query('BEGIN');
    await other.query(`INSERT INTO ${table} (id, run, done, value) VALUES ('running', 'r', 0, '')`);
    const cleaner = closing(await createConnection(`mysql://root@127.0.0.1:${server.port}`));
    await cleaner.query('SET innodb_lock_wait_timeout = 1');
    expect(await mysqlOnceStore(cleaner, { table }).deleteOlderThan(0)).toBe(1000);
  });

  it.each([
    { bytes: 36, statements: 2 },
    { bytes: 100, statements: 10 },
    { bytes: 3072, statements: 10 },
  ])('deletes 1,800 keys of $bytes bytes in $statements statements', async ({ bytes, statements }) => {
    const table = `keys_${bytes}`;
    const connection = await withRecords(table, keysOf(1800, bytes));
    await mysqlOnceStore(connection, { table }).deleteExpired();
    const [[{ Value }]] = await connection.query("SHOW SESSION STATUS LIKE 'Com_delete_multi'");
    const [kept] = await connection.query(`SELECT id FROM ${table} WHERE id <> ''`);
    expect([Number(Value), kept]).toEqual([statements, []]);
  });
});

it('C5: a key that is too long for SQLite is not retryable', async () => {
  const store = sqliteOnceStore(closing(new DatabaseSync(':memory:', { limits: { length: 5000 } })));
  for (const key of ['k'.repeat(4990), 'k'.repeat(6000)])
    await expect(once(store, key, () => expect.unreachable(), REFUSE)).rejects.toMatchObject(TOO_LONG);
});

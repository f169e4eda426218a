import { readFileSync } from 'node:fs';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as delay } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { createConnection, createPool } from 'mysql2/promise';
import pg from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import * as present from '../../src/once/index.ts';
import { mysqlOnceSql } from '../../src/once/mysql/statements.ts';
import { postgresOnceSql } from '../../src/once/postgres/table.ts';
import { sqliteOnceSql } from '../../src/once/sqlite/store.ts';
import { resetWarnings } from '../../src/runtime/warnings.ts';
import { PREVIOUS } from '../releases/release.ts';
import { readSaved, restore } from '../releases/saved.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMongodb, MongodbServer } from '../support/servers/mongodb-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { expectWarning, warningsOf } from '../support/warnings.ts';

const { mongodbOnceStore, mysqlOnceStore, postgresOnceStore, sqliteOnceStore } = present;
const previous = await PREVIOUS.load('pawl/fences/once');
const pay = (store, value, key = 'order 7', { once } = present) =>
  once(store, key, () => value, { onCrash: 'refuse' });
/** Restores a table of 811f433, in which the run `slow` has recorded the result 1 for `key`. */
const restoreOld = (store, key = 'order 7') =>
  restore('once', '811f433', store, (text) => text.replace('order 7', key));
const GONE = 'PAWL_ONCE_RECORDS_GONE';

const mariadb = new MariadbServer();
const mongodb = new MongodbServer();
beforeAll(() => Promise.all([haveMariadb() && mariadb.start(), haveMongodb() && mongodb.start()]), 90_000);
afterAll(() => Promise.all([mariadb.stop(), mongodb.stop()]));

function closing(client) {
  onTestFinished(() => (client.end ?? client.close).call(client));
  return client;
}

async function inPostgres() {
  const database = new PostgresDatabase();
  await database.create();
  const connect = (settings) => closing(new pg.Pool({ connectionString: database.url, ...settings }));
  const pool = connect();
  return {
    pool,
    connect,
    name: database.name,
    address: database.url,
    open: (release = present) => release.postgresOnceStore(pool),
    restoreOld: (key) => restoreOld({ kind: 'postgres', address: database.url }, key),
    empty: () => pool.query('TRUNCATE pawl_once.pawl_once'),
    drop: () => pool.query('DROP TABLE pawl_once.pawl_once CASCADE'),
    migrate: () => pool.query(postgresOnceSql()),
  };
}

async function inMariadb() {
  const pool = closing(createPool(mariadb.address));
  await pool.query('DROP TABLE IF EXISTS pawl_once');
  return {
    pool,
    open: (release = present) => release.mysqlOnceStore(pool),
    restoreOld: () => restoreOld({ kind: 'mariadb', address: mariadb.address }),
    empty: () => pool.query('TRUNCATE pawl_once'),
    drop: () => pool.query('DROP TABLE pawl_once'),
    migrate: () => pool.query(mysqlOnceSql()),
  };
}

function inSqlite() {
  const db = closing(new DatabaseSync(':memory:'));
  return {
    db,
    open: (release = present) => release.sqliteOnceStore(db),
    restoreOld: () => db.exec(readSaved('once', '811f433', 'sqlite').dump),
    empty: () => db.exec('DELETE FROM pawl_once'),
    drop: () => db.exec('DROP TABLE pawl_once'),
    migrate: () => db.exec(sqliteOnceSql()),
  };
}

async function inMongodb() {
  const client = closing(new MongoClient(mongodb.address));
  const records = client.db().collection('pawl_once');
  await records.deleteMany({});
  return {
    open: (release = present) => release.mongodbOnceStore(client),
    restoreOld: () => restoreOld({ kind: 'mongodb', address: mongodb.address }),
    empty: () => records.deleteMany({}),
    drop: () => records.drop(),
    migrate: () => mongodbOnceStore(client).unfinished(),
  };
}

describe.each([
  ['Postgres', havePostgres(), inPostgres],
  ['MariaDB', haveMariadb(), inMariadb],
  ['SQLite', true, inSqlite],
  ['MongoDB', haveMongodb(), inMongodb],
])('the records of once in %s', (name, available, make) => {
  beforeEach(({ skip }) => available || skip());

  it.each(['empty', 'drop'])('work again after "%s", and each running client warns', async (harm) => {
    const place = await make();
    const stores = [place.open(), place.open()];
    expect(await Promise.all(stores.map((store, i) => pay(store, 1, `${i}`)))).toEqual([1, 1]);
    await place[harm]();
    for (const store of stores) {
      const warnings = warningsOf(GONE);
      expect(await pay(store, 2, '0')).toBe(2);
      expect(warnings).toHaveLength(1);
      resetWarnings();
    }
  });

  it.skipIf(name === 'MongoDB')('make a new client warn if they were emptied', async () => {
    const { open, empty } = await make();
    await pay(open(), 1);
    await empty();
    expectWarning(GONE, 'are gone');
    expect(await pay(open(), 2)).toBe(2);
  });

  it.each(['the release', 'a migration'])(
    'U3: are shared with the previous release, if %s created the table',
    async (maker) => {
      const { open, migrate } = await make();
      if (maker === 'a migration') await migrate();
      const old = open(previous);
      await pay(old, 'old', 'a', previous);
      const store = open();
      expect([await pay(store, 'new', 'a'), await pay(store, 'new', 'b')]).toEqual(['old', 'new']);
      await migrate();
      for (const each of [old, open(previous)]) expect(await pay(each, 'old', 'b', previous)).toBe('new');
      await pay(store, 5n, 'no JSON').catch(() => {});
      await expect(pay(old, 'again', 'no JSON', previous)).rejects.toMatchObject({
        name: 'OnceUnrecordedError',
      });
      await old.deleteExpired();
      expect(await old.unfinished()).toEqual([]);
      expect(await store.deleteOlderThan(60_000)).toBe(0);
      expect(await store.deleteOlderThan(0)).toBe(3);
      await pay(store, 1);
    },
  );

  it('O3, U2: count as recent if 811f433 stored them without a finish time', async () => {
    const { open, restoreOld, migrate } = await make();
    await restoreOld();
    await migrate();
    const store = open();
    expect([await store.deleteOlderThan(60_000), await pay(store, 2)]).toEqual([0, 1]);
    await expect.poll(() => store.deleteOlderThan(0)).toBe(1);
  });

  it('O3, U2: keep a result that 811f433 has recorded, if its run then gives up or is forgotten', async () => {
    const { open, restoreOld } = await make();
    // In SQL, that release leaves the run's id in the finished record.
    await restoreOld();
    const store = open();
    await store.giveUp('order 7', 'slow');
    await store.forget('order 7', 'slow');
    expect(await pay(store, 2)).toBe(1);
  });
});

describe.skipIf(!havePostgres())('once in Postgres', () => {
  it('keeps its records if a schema tool drops everything in the public schema', async () => {
    const { pool, open, restoreOld } = await inPostgres();
    const running = open();
    await pay(running, 1);
    expect((await pool.query("SELECT FROM pg_tables WHERE schemaname = 'public'")).rowCount).toBe(0);
    for (const store of [running, open()]) {
      await pool.query('DROP VIEW pawl_once');
      expect(await pay(store, 2)).toBe(1);
    }
    await pool.query('DROP VIEW pawl_once');
    await restoreOld('order 8');
    expect([await pay(running, 4), await pay(running, 4, 'order 8')]).toEqual([1, 1]);
  });

  it('O3: keeps the first valid result of each key when it merges a table that 811f433 has made in place of the view', async () => {
    const { pool, open, restoreOld } = await inPostgres();
    const [store, keys] = [open(), ['finished', 'running', 'expired']];
    await pay(store, 'first', 'finished');
    await store.begin('running', 'one', { runMs: 7_200_000, takeOver: false });
    await store.finish('expired', '"first"', 1);
    await delay(5);
    await pool.query('DROP VIEW pawl_once');
    await restoreOld();
    await pool.query(
      'INSERT INTO pawl_once SELECT unnest($1::text[]), run, runs, done, value, $2 FROM pawl_once',
      [keys, Date.now() + 3_600_000],
    );
    const merging = open();
    const results = await Promise.all(keys.map((key) => pay(merging, 'third', key)));
    expect(results).toEqual(['first', 1, 1]);
  });

  it('keeps the records of two search paths apart', async () => {
    const { pool, connect, open } = await inPostgres();
    await pool.query('CREATE SCHEMA tenant');
    await pay(open(), 1);
    expect(await pay(postgresOnceStore(connect({ options: '-c search_path=tenant' })), 2)).toBe(2);
  });

  it("names the privileges that it lacks, and keeps those granted on an earlier release's table", async () => {
    const { pool, connect, restoreOld, migrate, name } = await inPostgres();
    await pool.query(`CREATE ROLE ${name}; REVOKE CREATE ON SCHEMA public FROM PUBLIC`);
    const store = postgresOnceStore(connect({ options: `-c role=${name}` }));
    await expect(pay(store, 1)).rejects.toThrow(/pawl migrate.*grant SELECT/);
    await restoreOld();
    await pool.query(`GRANT SELECT, INSERT, UPDATE, DELETE ON pawl_once TO ${name}`);
    expect(await pay(store, 2)).toBe(1);
    await migrate();
    expect([await pay(store, 2), await pay(store, 2, 'order 8')]).toEqual([1, 2]);
  });

  it.each([
    ['public comes second in the search path', { options: '-c search_path=app,public' }, {}],
    ['the option names the view', {}, { table: 'public.pawl_once' }],
  ])('finds its records after the view was dropped, if %s', async (_, settings, options) => {
    const { pool, connect, open } = await inPostgres();
    await pay(open(), 1);
    await pool.query('CREATE SCHEMA app; DROP VIEW pawl_once');
    expect(await pay(postgresOnceStore(connect(settings), options), 2)).toBe(1);
  });

  const kindOf = async (pool) =>
    (await pool.query("SELECT relkind FROM pg_class WHERE oid = 'public.pawl_once'::regclass")).rows[0]
      .relkind;

  it('U4: never replaces the table of 811f433 with a view, even if it is dropped while clients run', async () => {
    const { pool, open, restoreOld, migrate } = await inPostgres();
    await restoreOld();
    await migrate();
    const stores = [open(), open(), open()];
    expect(await Promise.all(stores.map((store) => pay(store, 2)))).toEqual([1, 1, 1]);
    expect(await kindOf(pool)).toBe('r');
    expectWarning(GONE, 'are gone');
    await pool.query('DROP TABLE pawl_once');
    expect(await Promise.all(stores.map((store, i) => pay(store, 3, `${i}`)))).toEqual([3, 3, 3]);
    expect(await kindOf(pool)).toBe('r');
  });

  it('U2: keeps working after 0.2.0 has moved the table, and if the user moves it back (docs/reference/once.md)', async () => {
    const { pool, open, address } = await inPostgres();
    await restore('moved-once', '0.2.0', { kind: 'postgres', address });
    const running = open();
    expect([await pay(running, 3), await kindOf(pool)]).toEqual([1, 'v']);
    const page = readFileSync(new URL('../../docs/internals/formats.md', import.meta.url), 'utf8');
    await pool.query(/`(BEGIN; DROP VIEW[^`]+)`/.exec(page)[1]);
    expect([await pay(running, 3), await pay(open(), 3), await kindOf(pool)]).toEqual([1, 1, 'r']);
  });

  it('applies the default privileges to a new table, and restores no revoked privilege when it recreates the view (docs/reference/once.md)', async () => {
    const { pool, connect, open, restoreOld, migrate, name } = await inPostgres();
    const [app, guest] = ['app', 'guest'].map((role) => `${name}_${role}`);
    await pool.query(`CREATE ROLE ${app}; CREATE ROLE ${guest};
      ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT ALL ON TABLES TO ${app}, ${guest}`);
    const [asApp, asGuest] = [app, guest].map((role) => connect({ options: `-c role=${role}` }));
    await pay(open(), 1);
    // pg_dump fails as a whole if it cannot read one table.
    expect((await asGuest.query("SELECT FROM pawl_once.pawl_once WHERE key <> ''")).rowCount).toBe(1);
    await pool.query(`REVOKE ALL ON pawl_once, pawl_once.pawl_once FROM ${guest}`);
    for (const meanwhile of [() => {}, () => restoreOld('order 8')]) {
      await pool.query('DROP VIEW pawl_once');
      await meanwhile();
      await migrate();
      await expect(asGuest.query('TABLE pawl_once')).rejects.toMatchObject({ code: '42501' });
      expect(await pay(postgresOnceStore(asApp), 2)).toBe(1);
    }
  });

  it("gives the view to the table's owner when an administrator recreates it", async () => {
    const { pool, connect, migrate, name } = await inPostgres();
    await pool.query(
      `CREATE ROLE ${name}; GRANT CREATE ON SCHEMA public TO ${name}; GRANT CREATE ON DATABASE ${name} TO ${name}`,
    );
    const app = connect({ options: `-c role=${name}` });
    await pay(postgresOnceStore(app), 1);
    await app.query('DROP VIEW pawl_once');
    await migrate();
    await app.query('DROP VIEW pawl_once');
    expect(await pay(postgresOnceStore(app), 2)).toBe(1);
  });

  it('commits durably with synchronous_commit = off, and leaves the setting alone', async () => {
    const { pool, connect, migrate } = await inPostgres();
    await migrate();
    await pool.query(`CREATE TABLE seen (setting text);
      CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO seen VALUES (current_setting(''synchronous_commit'')); RETURN NULL; END';
      CREATE CONSTRAINT TRIGGER note AFTER INSERT OR UPDATE ON pawl_once.pawl_once INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION note()`);
    const hasty = connect({ max: 1, options: '-c synchronous_commit=off' });
    await pay(postgresOnceStore(hasty), 1);
    expect((await pool.query('TABLE seen')).rows).toEqual([{ setting: 'on' }, { setting: 'on' }]);
    expect((await hasty.query('SHOW synchronous_commit')).rows).toEqual([{ synchronous_commit: 'off' }]);
  });

  it('lets exactly one of several concurrent runs begin under SERIALIZABLE', async () => {
    const { connect } = await inPostgres();
    const store = postgresOnceStore(connect({ options: '-c default_transaction_isolation=serializable' }));
    const runs = [1, 2, 3, 4, 5, 6].map((run) =>
      store.begin('k', `${run}`, { runMs: 60_000, takeOver: false }),
    );
    expect((await Promise.all(runs)).filter(({ state }) => state === 'begun')).toHaveLength(1);
  });

  it.each(['ROLLBACK', 'COMMIT'])(
    'O1: starts no operation inside a transaction, and leaves the key free after its %s',
    async (end) => {
      const { pool, open } = await inPostgres();
      const client = await pool.connect();
      onTestFinished(() => client.release());
      await pay(postgresOnceStore(client), 1, 'outside');
      await client.query('BEGIN');
      await expect(pay(postgresOnceStore(client), 1)).rejects.toThrow('onceStore(url)');
      await client.query(end);
      expect(await pay(open(), 2)).toBe(2);
    },
  );
});

describe.skipIf(!haveMariadb())('once in MariaDB', () => {
  it("O1: starts no operation inside a connection's transaction", async () => {
    await inMariadb();
    const connection = await createConnection(mariadb.address);
    onTestFinished(() => connection.end());
    const store = mysqlOnceStore(connection);
    await connection.query('BEGIN');
    await expect(pay(store, 1)).rejects.toThrow('onceStore(url)');
    await connection.query('COMMIT');
    expect(await pay(store, 2)).toBe(2);
  });

  it.each(['autocommit = 0', 'autocommit = 0, completion_type = 1', "sql_mode = 'EMPTY_STRING_IS_NULL'"])(
    'commits its records with %s',
    async (setting) => {
      const { open } = await inMariadb();
      const pool = createPool(mariadb.address).on('connection', (each) => each.query(`SET ${setting}`));
      const connection = await createConnection(mariadb.address);
      await connection.query(`SET ${setting}`);
      for (const [key, client] of Object.entries({ pool, connection })) {
        await pay(mysqlOnceStore(client), undefined, key).finally(() => client.end());
        expect(await pay(open(), 2, key)).toBeUndefined();
      }
    },
  );

  it('still blocks other calls if a reconnection silently loses the commit of its record', async () => {
    const { open, migrate } = await inMariadb();
    await migrate();
    const connection = closing(await createConnection(mariadb.address));
    let commits = 0;
    const query = connection.query.bind(connection);
    // As after a reconnection: the transaction is gone, and COMMIT succeeds.
    connection.query = (text, values) =>
      query(/^COMMIT/.test(text) && ++commits === 2 ? 'ROLLBACK' : text, values);
    const others = () => pay(open(), 2).catch(({ code }) => code);
    expect(await present.once(mysqlOnceStore(connection), 'order 7', others, { onCrash: 'refuse' })).toBe(
      'PAWL_ONCE_RUNNING',
    );
  });

  it('names the privileges that it lacks', async () => {
    const { pool } = await inMariadb();
    await pool.query('CREATE DATABASE shop');
    await pool.query("CREATE USER 'app'@'127.0.0.1'");
    const app = closing(createPool(mariadb.address.replace('root', 'app')));
    await expect(pay(mysqlOnceStore(app, { table: 'shop.pawl_once' }), 1)).rejects.toThrow(
      /pawl migrate.*grant SELECT/,
    );
  });
});

describe('once in SQLite', () => {
  it('commits durably with synchronous = OFF, and leaves the setting alone', async () => {
    const { db, open } = inSqlite();
    const store = open();
    db.exec(`PRAGMA synchronous = OFF; CREATE TABLE seen (level);
      CREATE TRIGGER note AFTER INSERT ON pawl_once BEGIN INSERT INTO seen SELECT * FROM pragma_synchronous; END`);
    await pay(store, 1);
    expect(db.prepare('SELECT level FROM seen').all()).toEqual([{ level: 3 }]);
    expect(db.prepare('PRAGMA synchronous').get()).toEqual({ synchronous: 0 });
  });

  it.each([{ tableName: 'mine' }, 'mine', null])(
    'O3: rejects the options %j, and says where its records are',
    (options) => {
      expect(() => sqliteOnceStore(inSqlite().db, options)).toThrow('its records are in pawl_once');
    },
  );

  it("O1: starts no operation inside a transaction, and doesn't repeat one whose result was rolled back", async () => {
    const { db, open } = inSqlite();
    const store = open();
    const begin = () => present.once(store, 'begins', () => db.exec('BEGIN'), { onCrash: 'refuse' });
    await begin();
    await expect(pay(store, 1)).rejects.toThrow('after it has ended');
    db.exec('ROLLBACK');
    await expect(begin()).rejects.toMatchObject({ code: 'PAWL_ONCE_RUNNING' });
    expect(await pay(store, 2)).toBe(2);
  });
});

it.each([[undefined], [null], [[]], [[{}]], [[{ state: null }]]])(
  "once doesn't start the operation if the database client returns %j as its rows",
  async (rows) => {
    const stores = [
      postgresOnceStore({ query: async () => ({ rows, rowCount: 1 }) }),
      mysqlOnceStore({ query: async () => [rows] }),
    ];
    for (const store of stores) {
      const done = present.once(store, 'k', () => expect.unreachable(), { onCrash: 'repeat' });
      await expect(done).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
      await expect(store.finish('k', '1', undefined)).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
    }
  },
);

it.skipIf(!havePostgres())(
  'once records its result even if an idle pg connection breaks during the operation',
  async () => {
    const { pool, connect, name, open } = await inPostgres();
    const effect = async () => {
      const removed = new Promise((resolve) => pool.once('remove', resolve));
      await connect().query(
        'SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = $1 AND pid <> pg_backend_pid()',
        [name],
      );
      await removed;
      return 'paid';
    };
    const store = open();
    expect(await present.once(store, 'order 7', effect, { onCrash: 'refuse' })).toBe('paid');
    expect(await pay(store, 'again')).toBe('paid');
  },
);

import { setImmediate } from 'node:timers/promises';
import { createConnection } from 'mysql2/promise';
import { mysqlOnceStore, once, onceStore, postgresOnceStore } from 'pawl/fences/once';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { CHECKOUT } from '../samples/assemble.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { mysql2, pgPool } from './clients/drivers.ts';
import { knex } from './clients/knex.ts';
import { prisma } from './clients/prisma.ts';
import { typeorm } from './clients/typeorm.ts';
import { HOST, newName } from './databases/database.ts';
import { LEAN } from './databases/mysql.ts';
import { forwardTo, relayTo } from './databases/relay.ts';
import { eventually } from './eventually.ts';
import { shortenMysqlTimeout } from './short-mysql-timeout.ts';

/* Runs `onceStore` next to an application's pool, and the step that moves an existing store to it. */

const REFUSE = { onCrash: 'refuse' } as const;
const POOL_SIZE = 10;
const UPGRADE_STEP = CHECKOUT.read('docs/reference/once.md').split('## Move `once` to a separate pool')[1];

function ownStore(url: string, options = {}) {
  const store = onceStore(url, options);
  onTestFinished(() => store.close());
  return store;
}

/** Fills the application's pool with transactions that each pay, roll back, and pay again. */
async function expectOneChargeEach(app, store): Promise<void> {
  onTestFinished(app.close);
  const keys = Array.from({ length: POOL_SIZE }, newName);
  const charged: string[] = [];
  function payTogether(lastStep: () => unknown) {
    let begun = 0;
    const pay = async (key: string) => {
      begun += 1;
      await vi.waitUntil(() => begun === POOL_SIZE, 300_000);
      await eventually(() => once(store, key, () => charged.push(key), REFUSE));
      await lastStep();
    };
    return Promise.allSettled(keys.map((key) => app.transaction(() => pay(key))));
  }
  const reason = new Error('A later step has failed.');
  expect(await payTogether(() => Promise.reject(reason))).toEqual(
    keys.map(() => ({ status: 'rejected', reason })),
  );
  expect(await payTogether(() => {})).toMatchObject(keys.map(() => ({ status: 'fulfilled' })));
  expect(charged.toSorted()).toEqual(keys.toSorted());
}

const payThrough = (store, receipt: string) => eventually(() => once(store, 'order', () => receipt, REFUSE));

describe.skipIf(!havePostgres())('onceStore on Postgres', () => {
  async function newDatabase(): Promise<string> {
    const database = new PostgresDatabase();
    await database.create();
    return database.url;
  }

  it("O1: charges once in each transaction of a full application's pool, despite a rollback (docs/tasks/once.md)", async () => {
    const url = await newDatabase();
    const app = await pgPool({ url, driver: { max: POOL_SIZE } });
    await expectOneChargeEach(app, ownStore(url));
  });

  const withOption = (url: string, option: string) => `${url}?options=${encodeURIComponent(`-c ${option}`)}`;
  const rowsOfPg = async (db, text) => (await db.query(text)).rows;
  /** `name` is both a role and its schema. `isHidden` says that a new pool doesn't find the old table by itself. */
  const OLD_CLIENTS = {
    'the default schema': { open: (url) => pgPool({ url }), rows: rowsOfPg },
    'a search_path': {
      open: (url, name) => pgPool({ url: withOption(url, `search_path=${name}`) }),
      rows: rowsOfPg,
      isHidden: true,
    },
    'a role with its own schema': {
      open: (url, name) => pgPool({ url: withOption(url, `role=${name}`) }),
      rows: rowsOfPg,
      isHidden: true,
    },
    "Knex's searchPath": {
      open: (url, name) => knex({ dialect: 'postgres', url, options: { searchPath: [name] } }),
      rows: async (db, text) => (await db.raw(text)).rows,
      isHidden: true,
    },
    // These two don't apply their schema to raw statements, so naming it in `table` would be wrong.
    "TypeORM's schema": {
      open: (url, schema) => typeorm({ dialect: 'postgres', url, options: { schema } }),
      rows: (db, text) => db.query(text),
    },
    "Prisma's schema": {
      async open(url, schema) {
        const adapter = new (await import('@prisma/adapter-pg')).PrismaPg(
          { connectionString: url },
          { schema },
        );
        return prisma({ dialect: 'postgres', url, options: { adapter } });
      },
      rows: (db, text) => db.$queryRawUnsafe(text),
    },
  };

  it.each(Object.entries(OLD_CLIENTS))(
    'O3: finds the records of a client with %s after the upgrade step (docs/reference/once.md)',
    async (_, { open, rows, isHidden = false }) => {
      const [url, name] = [await newDatabase(), newName()];
      const admin = await pgPool({ url });
      onTestFinished(admin.close);
      await eventually(() => admin.db.query(`CREATE ROLE ${name}; CREATE SCHEMA AUTHORIZATION ${name}`));
      const old = await open(url, name);
      onTestFinished(old.close);
      await payThrough(postgresOnceStore(old.db), 'first');

      const [row] = await rows(old.db, /```text\n(.*?)```/s.exec(UPGRADE_STEP)[1]);
      const moved = ownStore(url, { table: `${Object.values(row)[0]}.pawl_once` });
      expect(await payThrough(moved, 'second')).toBe('first');
      const withoutStep = once(ownStore(url), 'order', () => 'second', REFUSE).catch(({ code }) => code);
      expect(await withoutStep).toBe(isHidden ? 'PAWL_FENCE_USAGE' : 'first');
    },
  );

  it.each(['"Billing"', '"my-shop"'])(
    'O3: finds the records in the schema %s after the upgrade step (docs/reference/once.md)',
    async (schema) => {
      const url = await newDatabase();
      const old = await pgPool({ url: withOption(url, `search_path=${schema},public`) });
      onTestFinished(old.close);
      await old.db.query(`CREATE SCHEMA ${schema}`);
      await payThrough(postgresOnceStore(old.db), 'first');

      const parameter = /`(options=.*?)`/.exec(UPGRADE_STEP)[1].replace('Billing', JSON.parse(schema));
      const store = ownStore(`${url}?${parameter}`);
      expect(await payThrough(store, 'second')).toBe('first');
    },
  );

  it("O10: refuses a URL whose schema pg would ignore, unless the table's schema is named", async () => {
    const url = `${await newDatabase()}?schema=shop`;
    expect(() => onceStore(url)).toThrow('ignores schema=shop');
    expect(await payThrough(ownStore(url, { table: 'public.pawl_once' }), 'first')).toBe('first');
  });

  it("O10: ignores another service's table if its own has had records, even after a cleanup", async () => {
    const url = await newDatabase();
    const admin = await pgPool({ url });
    onTestFinished(admin.close);
    await payThrough(ownStore(url), 'first');
    await admin.db.query('CREATE SCHEMA other; CREATE TABLE other.pawl_once ()');
    expect([await ownStore(url).deleteOlderThan(0), await ownStore(url).deleteOlderThan(0)]).toEqual([1, 0]);
    expect(await once(ownStore(url), 'order', () => 'second', REFUSE)).toBe('second');
  });

  it('O10: names both tables if its own has never had a record', async () => {
    const url = await newDatabase();
    const admin = await pgPool({ url });
    onTestFinished(admin.close);
    await eventually(() => ownStore(url).deleteExpired());
    await admin.db.query('CREATE SCHEMA other; CREATE TABLE other.pawl_once ()');
    await expect(once(ownStore(url), 'order', expect.unreachable, REFUSE)).rejects.toThrow(
      /use public\.pawl_once.* also has other\.pawl_once/,
    );
  });
});

describe.skipIf(!haveMysql())('onceStore on MySQL', () => {
  const server = new MysqlServer(LEAN);
  beforeAll(() => server.start(), 600_000);
  afterAll(() => server.stop());

  it("O1: charges once in each transaction of a full application's pool, despite a rollback (docs/tasks/once.md)", async () => {
    const app = await mysql2({ url: server.address, driver: { connectionLimit: POOL_SIZE } });
    await expectOneChargeEach(app, ownStore(server.address));
  });

  it('O3: finds the records of a client that has switched its database after the upgrade step (docs/reference/once.md)', async () => {
    const [old, name] = [await createConnection(server.address), newName()];
    onTestFinished(() => old.end());
    await old.query(`CREATE DATABASE ${name}`);
    await old.query(`USE ${name}`);
    await payThrough(mysqlOnceStore(old), 'first');

    const [[row]] = await old.query(/On MySQL, use `(.*?)`/.exec(UPGRADE_STEP)[1]);
    const moved = ownStore(server.address, { table: `${Object.values(row)[0]}.pawl_once` });
    expect(await payThrough(moved, 'second')).toBe('first');
  });

  it('O3: finds the records in a database whose name needs quotes after the upgrade step (docs/reference/once.md)', async () => {
    const old = await createConnection(server.address);
    onTestFinished(() => old.end());
    await old.query('CREATE DATABASE `my-shop`');
    await old.query('USE `my-shop`');
    await payThrough(mysqlOnceStore(old), 'first');

    const store = ownStore(new URL('/my-shop', server.address).href);
    expect(await payThrough(store, 'second')).toBe('first');
  });

  it('O4: keeps a connection whose response arrived while the event loop was blocked', async () => {
    onTestFinished(shortenMysqlTimeout(2000));
    const store = ownStore(server.address);
    await eventually(() => store.list());
    const response = store.list({ key: 'none' });
    // From this phase of the event loop, the timers run before the socket is read.
    await setImmediate();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500);
    expect(await response).toEqual([]);
  });

  it('O7: closes its connections to a read-only server, so that it can reach the new primary', async () => {
    const [store, admin] = [ownStore(server.address), await createConnection(server.address)];
    onTestFinished(() => admin.query('SET GLOBAL read_only = OFF').then(() => admin.end()));
    await Promise.all([1, 2, 3].map(() => once(store, newName(), () => 1, REFUSE)));
    await admin.query('SET GLOBAL super_read_only = ON');
    await expect(once(store, newName(), expect.unreachable, { onCrash: 'repeat' })).rejects.toThrow(
      'read-only',
    );
    const others =
      "SELECT id FROM information_schema.processlist WHERE user = 'root' AND id <> CONNECTION_ID()";
    await expect.poll(async () => (await admin.query(others))[0]).toEqual([]);
  });

  it('O1: commits its records if the server has autocommit off', async () => {
    const [key, admin] = [newName(), await createConnection(server.address)];
    onTestFinished(() => admin.query('SET GLOBAL autocommit = 1').then(() => admin.end()));
    await admin.query('SET GLOBAL autocommit = 0');
    await once(ownStore(server.address), key, () => 'first', REFUSE);
    expect(await once(mysqlOnceStore(admin), key, () => 'second', REFUSE)).toBe('first');
  });

  it('O1: a store on a pool says that the operation has not run if the commit of its start gets no response (docs/reference/once.md)', async () => {
    const relay = await relayTo(server.port);
    const app = await mysql2({ url: `mysql://root@${HOST}:${relay.port}/test` });
    onTestFinished(app.close);
    const store = mysqlOnceStore(app.db);
    onTestFinished(() => void relay.close());
    await eventually(() => store.unfinished());
    relay.divert((client) => {
      forwardTo(server.port)(client);
      client.on('data', (data) => data.includes('COMMIT') && client.destroy());
    });
    const lostResponse = (call: () => Promise<unknown>) =>
      vi.waitFor(
        async () => {
          const error = await call().catch((thrown) => thrown);
          expect(error.code).toBe('PAWL_WRITE_UNKNOWN');
          return error.message;
        },
        { timeout: 60_000 },
      );

    const start = await lostResponse(() => once(store, 'lost', expect.unreachable, { onCrash: 'repeat' }));
    expect(start).toMatch(/this call has not run "lost" .* Try again\.$/);
    expect(await lostResponse(() => store.finish('lost', '1', undefined))).not.toContain('fence');
  });
});

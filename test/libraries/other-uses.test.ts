import { MikroORM } from '@mikro-orm/postgresql';
import { PrismaPg } from '@prisma/adapter-pg';
import { drizzle } from 'drizzle-orm/node-postgres';
import knex from 'knex';
import { Kysely, PostgresDialect } from 'kysely';
import pg from 'pg';
import oldestPg from 'pg-oldest';
import { Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { sqlRow, updateIfUnchanged } from '../../src/fences/conditional/index.ts';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { connect, createPawl } from '../../src/index.ts';
import { once, postgresOnceStore } from '../../src/once/index.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';

const closing = (client, close) => {
  onTestFinished(() => close(client));
  return client;
};
const poolOf = (connectionString, more = {}) =>
  closing(new pg.Pool({ connectionString, ...more }), (pool) => pool.end());

const OPEN = {
  async Prisma(connectionString) {
    const { PrismaClient } = await import('./generated/postgresql/client.ts');
    return closing(new PrismaClient({ adapter: new PrismaPg({ connectionString }) }), (db) =>
      db.$disconnect(),
    );
  },
  Drizzle: (url) => drizzle(poolOf(url)),
  Knex: (connection) => closing(knex({ client: 'pg', connection }), (db) => db.destroy()),
  TypeORM: async (url) =>
    closing(await new DataSource({ type: 'postgres', url }).initialize(), (db) => db.destroy()),
  Kysely: (url) => new Kysely({ dialect: new PostgresDialect({ pool: poolOf(url) }) }),
  Sequelize: (url) => closing(new Sequelize(url, { logging: false }), (db) => db.close()),
  MikroORM: async (clientUrl) =>
    closing(
      await MikroORM.init({ clientUrl, entities: [], discovery: { warnWhenNoEntities: false } }),
      (orm) => orm.close(),
    ),
};

describe.skipIf(!havePostgres())('connect, once and the standalone fence with Postgres libraries', () => {
  const server = new PostgresServer();
  let url: string;
  let admin: pg.Pool;
  beforeAll(async () => {
    await server.start();
    url = `postgres://postgres@127.0.0.1:${server.port}/postgres`;
    admin = new pg.Pool({ connectionString: url });
    await admin.query('CREATE TABLE note (id text PRIMARY KEY, body text, version int)');
  });
  afterAll(async () => {
    await admin.end();
    await server.stop();
  });

  const sharesLocks = async (client) => {
    await using pawl = await connect(client);
    await using other = await connect(url);
    await using _lease = await pawl.acquire('shared');
    expect(await other.tryAcquire('shared')).toBeNull();
  };

  it.each(['Prisma', 'Drizzle', 'Knex', 'TypeORM'])(
    'S2: connect keeps the locks in the database of %s',
    async (name) => {
      await sharesLocks(await OPEN[name](url));
    },
  );

  it.each(['Kysely', 'Sequelize', 'MikroORM'])(
    "connect explains that it can't read the connection settings of %s",
    async (name) => {
      await expect(connect(await OPEN[name](url))).rejects.toThrow(/cannot read the connection settings/);
    },
  );

  it("a call fails with advice before TypeORM's initialize(), and works after it", async () => {
    const db = new DataSource({ type: 'postgres', url });
    await using pawl = createPawl(db);
    await expect(pawl.withLock('early', () => 1)).rejects.toMatchObject({
      code: 'PAWL_INVALID_ARGUMENT',
      message: expect.stringContaining('Await its initialize() first'),
    });
    closing(await db.initialize(), () => db.destroy());
    expect(await pawl.withLock('early', () => 1)).toBe(1);
  });

  it('S2: connect works with the oldest pg, with other type parsers, and with a role that the pool sets', async () => {
    await sharesLocks(closing(new oldestPg.Pool({ connectionString: url }), (pool) => pool.end()));
    await sharesLocks(poolOf(url, { types: { getTypeParser: () => String } }));
    await admin.query('CREATE ROLE app LOGIN NOINHERIT; GRANT postgres TO app');
    await sharesLocks(
      poolOf(url.replace('postgres@', 'app@')).on('connect', (client) => client.query('SET ROLE postgres')),
    );
  });

  it('the oldest pg acquires free locks without causing a server error', async () => {
    const pool = closing(new oldestPg.Pool({ connectionString: url }), (pool) => pool.end());
    const refusals = [];
    pool.on('connect', (client) =>
      client.connection.on('errorMessage', ({ message }) => refusals.push(message)),
    );
    await using pawl = await connect(pool);
    refusals.length = 0;
    for (let i = 0; i < 5; i += 1) await pawl.withLock('free', () => {});
    expect(refusals).toEqual([]);
  });

  it('S2: the engine leaves no listener on a pool, and rejects an object that only looks like one', async () => {
    const { postgresEngine } = await import('../../src/engines/postgres/index.ts');
    const pool = poolOf(url);
    await sharesLocks(pool);
    expect(pool.listenerCount('error')).toBe(0);
    const wrapper = { connect: () => pool.connect(), query: (...args) => pool.query(...args) };
    await expect(postgresEngine({ pool: wrapper })).rejects.toThrow(/a Pool from pg/);
  });

  it.each(Object.keys(OPEN))('once, conditional writes and forget work through %s', async (name) => {
    const db = await OPEN[name](url);
    const text = `${name} ? $1 :id ' \\ % é`;
    const store = postgresOnceStore(db, { table: `once_${name}` });
    for (const result of [text, 'again'])
      expect(await once(store, text, () => result, { onCrash: 'refuse' })).toBe(text);
    await store.deleteExpired();
    expect(await store.deleteOlderThan(0)).toBe(1);

    await admin.query("INSERT INTO note VALUES ($1, '', 1)", [text]);
    const row = sqlRow(db, { table: 'note', key: { id: text } });
    await Promise.all([1, 2].map(() => updateIfUnchanged(row, ({ body }) => ({ body: `${body}?` }))));
    expect((await row.read()).value).toMatchObject({ body: '??', version: 3 });

    const fence = postgresFence({ schema: name.toLowerCase() });
    await fence.raise(db, text, 5n);
    expect(await fence.forget(db, 6n)).toBe(1);
    await expect(fence.raise(db, text, 5n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN', highest: 6n });
  });

  it.each(Object.keys(OPEN))('once works with LATIN1 and a statement_timeout through %s', async (name) => {
    await admin.query(`CREATE DATABASE "${name}" ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0`);
    await admin.query(`ALTER DATABASE "${name}" SET statement_timeout = '1h'`);
    const store = postgresOnceStore(await OPEN[name](url.replace(/postgres$/, name)));
    const run = (key, result) => once(store, key, () => result, { onCrash: 'refuse' });
    expect([await run('k', '🎁'), await run('k', 'again')]).toEqual(['🎁', '🎁']);
    await expect(run('🎁', 1)).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining('LATIN1'),
    });
    await store.deleteExpired();
    expect(await store.deleteOlderThan(0)).toBe(1);
  });

  it.each(['Drizzle', 'TypeORM', 'Prisma'])(
    "once doesn't start the operation through %s if the wait for a standby is canceled",
    async (name) => {
      const { PrismaClient } = await import('./generated/postgresql/client.ts');
      const db =
        name === 'Prisma' ? new PrismaClient({ adapter: new PrismaPg(poolOf(url)) }) : await OPEN[name](url);
      const store = postgresOnceStore(db, { table: `standby_${name}` });
      let key = 0;
      const attempt = () =>
        once(store, `${++key}`, () => 'ran', { onCrash: 'refuse' }).catch(({ code }) => code);
      expect(await attempt()).toBe('ran');
      const needs = async (standby) => {
        await admin.query(`ALTER SYSTEM SET synchronous_standby_names = '${standby}'`);
        await admin.query('SELECT pg_reload_conf()');
      };
      const cancel = "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
      let canceled = 0;
      const operator = setInterval(async () => {
        const { rowCount } = await admin.query(cancel);
        canceled += rowCount;
      }, 100);
      try {
        await needs('absent');
        // The reload takes a moment. A call that started before it would keep trying to record its result.
        while (canceled === 0) await admin.query("SELECT pg_logical_emit_message(true, 'probe', '')");
        expect(await attempt()).toBe('PAWL_ENGINE_UNAVAILABLE');
      } finally {
        await needs('');
        clearInterval(operator);
      }
    },
  );

  it('S7: rejects a Drizzle transaction inside a fenced pg transaction, and commits nothing', async () => {
    const work = postgresFence().transaction(admin, 'nested', 1n, async (tx) => {
      await tx.query("INSERT INTO note VALUES ('nested')");
      await drizzle(tx).transaction(async () => {});
    });
    await expect(work).rejects.toMatchObject({ cause: { code: 'PAWL_FENCE_USAGE' } });
    expect((await admin.query("SELECT FROM note WHERE id = 'nested'")).rowCount).toBe(0);
  });

  it('immediately rejects a nested transaction through another client of the same database', async () => {
    const [fence, db] = [postgresFence(), await OPEN.Knex(url)];
    const outer = fence.transaction(admin, 'twice', 1n, () => fence.transaction(db, 'twice', 1n, () => {}));
    await expect(outer).rejects.toThrow(/inside the callback of another fenced transaction/);
  });

  it("S7: Knex doesn't treat a ? in a resource name as a placeholder when wrapped in a plain query function", async () => {
    const [fence, db] = [postgresFence({ schema: 'plain' }), await OPEN.Knex(url)];
    const write = (token) =>
      db.transaction((tx) => fence.fenced({ query: (text) => tx.raw(text) }, 'a?b', token));
    await write(1n);
    await fence.raise(admin, 'a?b', 2n);
    await expect(write(1n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
  });
});

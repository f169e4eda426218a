import { setTimeout as delay } from 'node:timers/promises';
import { MikroORM } from '@mikro-orm/mysql';
import { PrismaMariaDb } from '@prisma/adapter-mariadb';
import { drizzle } from 'drizzle-orm/mysql2';
import knex from 'knex';
import { Kysely, MysqlDialect } from 'kysely';
import mysql from 'mysql2/promise';
import oldest from 'mysql2-oldest/promise';
import { Sequelize } from 'sequelize';
import { DataSource } from 'typeorm';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.ts';
import { mysqlOnceStore, once } from '../../src/once/index.ts';
import { ask } from '../engines/mysql/mysql-fixture.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';

const closing = (client, close) => {
  onTestFinished(() => close(client));
  return client;
};
const poolOf = (url, driver = mysql) => closing(driver.createPool(url), (pool) => pool.end());

const SHOW_THEIR_SETTINGS = {
  mysql2: poolOf,
  'the oldest mysql2': (url) => poolOf(url, oldest),
  Drizzle: (url) => drizzle(poolOf(url)),
  Knex: (connection) => closing(knex({ client: 'mysql2', connection }), (db) => db.destroy()),
  TypeORM: async (url) =>
    closing(await new DataSource({ type: 'mysql', url }).initialize(), (db) => db.destroy()),
};
const HIDE_THEIR_SETTINGS = {
  async Prisma(url) {
    const { PrismaClient } = await import('./generated/mysql/client.ts');
    const adapter = new PrismaMariaDb(`${url}?allowPublicKeyRetrieval=true`);
    return closing(new PrismaClient({ adapter }), (db) => db.$disconnect());
  },
  Kysely: (url) => new Kysely({ dialect: new MysqlDialect({ pool: poolOf(url).pool }) }),
  Sequelize: (url) => closing(new Sequelize(url, { logging: false }), (db) => db.close()),
  MikroORM: async (clientUrl) =>
    closing(
      await MikroORM.init({ clientUrl, entities: [], discovery: { warnWhenNoEntities: false } }),
      (orm) => orm.close(),
    ),
};

describe.skipIf(!haveMysql())('connect and once with MySQL libraries', () => {
  const server = new MysqlServer();
  let url: string;
  beforeAll(async () => {
    await server.start();
    await ask(server.address, `CREATE USER app IDENTIFIED BY 'secret'`, 'GRANT ALL ON test.* TO app');
    url = server.address.replace('root', 'app:secret');
    // Without TLS, recent versions of mysql2 can only log in once the server has cached the password.
    await (await oldest.createConnection(url)).end();
  }, 600_000);
  afterAll(() => server.stop());
  const refuse = { onCrash: 'refuse' };

  it.each(Object.entries(SHOW_THEIR_SETTINGS))(
    'S2: connect keeps the locks in the database of %s',
    async (_, open) => {
      await using pawl = await connect(await open(url));
      await using other = await connect(url);
      await using _lease = await pawl.acquire('shared');
      expect(await other.tryAcquire('shared')).toBeNull();
    },
  );

  it.each(Object.entries(HIDE_THEIR_SETTINGS))(
    'connect asks for a connection string when it gets a client of %s',
    async (_, open) => {
      await expect(connect(await open(url))).rejects.toThrow(
        /cannot read .*connection settings.* Pass a connection string/,
      );
    },
  );

  it.each(Object.entries({ ...SHOW_THEIR_SETTINGS, ...HIDE_THEIR_SETTINGS }))(
    'once works through %s',
    async (name, open) => {
      const store = mysqlOnceStore(await open(url), { table: `once_${name.replaceAll(' ', '_')}` });
      const text = `${name} ? $1 :id ' \\ % é 😀`;
      for (const result of [text, 'again']) expect(await once(store, text, () => result, refuse)).toBe(text);
      for (const key of [`${text} `, text.toUpperCase()])
        expect(await once(store, key, () => 1, refuse)).toBe(1);

      await store.begin('crashed', 'run', { runMs: 60_000, takeOver: false });
      await store.giveUp('crashed', 'run');
      await store.finish('expired', '1', 1);
      await delay(5);
      await store.deleteExpired();
      expect(await store.finish('expired', '2', undefined)).toBe('2');
      expect(await store.unfinished()).toEqual([{ key: 'crashed', run: 'run' }]);
      const takers = [1, 2, 3, 4].map((run) =>
        store.begin('crashed', `${run}`, { runMs: 60_000, takeOver: true }),
      );
      expect((await Promise.all(takers)).filter(({ state }) => state === 'begun')).toEqual([
        { state: 'begun', repeat: true },
      ]);
      expect(await store.deleteOlderThan(0)).toBe(4);
    },
  );

  it('once rejects a key that MySQL would truncate, and a table with a newer format', async () => {
    const run = (key) => once(mysqlOnceStore(poolOf(url)), key, () => 1, refuse);
    await run('a');
    await expect(run('k'.repeat(3073))).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
    await ask(url, `ALTER TABLE pawl_once COMMENT = 'pawl format 2 revision 0'`);
    await expect(run('a')).rejects.toMatchObject({ name: 'FenceVersionError' });
  });
});

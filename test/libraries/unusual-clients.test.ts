import { setTimeout as sleep } from 'node:timers/promises';
import { neon } from '@neondatabase/serverless';
import { Redis as Upstash } from '@upstash/redis';
import { drizzle as drizzleOnNeon } from 'drizzle-orm/neon-http';
import createKnex from 'knex';
import { Kysely, MssqlDialect, PostgresDialect } from 'kysely';
import { PostgresJSDialect } from 'kysely-postgres-js';
import mariadbDriver from 'mariadb';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { sqlRow, updateIfUnchanged } from '../../src/fences/conditional/index.ts';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { connect } from '../../src/index.ts';
import { mysqlOnceStore, once, postgresOnceStore } from '../../src/once/index.ts';
import { resetWarnings } from '../../src/runtime/warnings.ts';
import { warningsOf } from '../support/warnings.ts';
import { kysely } from './clients/kysely.ts';
import { mikroOrm, oldestMikroOrm } from './clients/mikro-orm.ts';
import { prisma } from './clients/prisma.ts';
import { invoiceContract, prisma8 } from './clients/prisma-8.ts';
import { typeorm } from './clients/typeorm.ts';
import { newMariadb } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const ended = { code: 'PAWL_TRANSACTION_ENDED' };
const closing = (db) => ({ db, close: () => db.destroy() });
const setTotal = (total) => (tx) => tx.updateTable('invoice').set({ total }).execute();

// None of these clients connects before its first statement, and Pawl sends none.
const LOOK_ALIKES = [
  ["Neon's HTTP client", () => neon('postgres://app:secret@127.0.0.1:1/shop'), /Neon.*Pass a Pool/],
  ['Drizzle on it', () => drizzleOnNeon(neon('postgres://app:secret@127.0.0.1:1/shop')), /Drizzle.*Neon/],
  [
    "Drizzle 1's own driver",
    async () => (await import('drizzle-orm-1/postgres')).drizzle('postgres://app@127.0.0.1:1/shop'),
    /does not support the driver.*node-postgres/,
  ],
  [
    'a serverless client of Prisma 8 that has not connected',
    async () =>
      (await import('@prisma/orm-postgres/serverless')).default({ contract: await invoiceContract() }),
    /Prisma 8.*a connection that/,
  ],
  [
    'the runtime of Prisma 8',
    async () => (await prisma8({ url: 'postgres://app@127.0.0.1:1/shop' })).db.runtime(),
    /Prisma 8.*Pass the client/,
  ],
  [
    'Upstash',
    () => new Upstash({ url: 'http://127.0.0.1:1', token: 'none', enableTelemetry: false }),
    /Upstash.*memoryEngine/,
  ],
  [
    'libSQL',
    async () => (await import('@libsql/client')).createClient({ url: ':memory:' }),
    /libSQL.*better-sqlite3/,
  ],
  [
    'Kysely on SQL Server',
    () =>
      new Kysely({
        dialect: new MssqlDialect({ tarn: { Pool: Object, options: {} }, tedious: { ISOLATION_LEVEL: {} } }),
      }),
    /Kysely works on/,
  ],
];

it.each(LOOK_ALIKES)(
  'rejects an unsupported client with an error that names it: %s',
  async (_, open, message) => {
    await using pawl = await connect(memoryEngine());
    const client = await open();
    await expect(pawl.transaction('a', client, () => expect.unreachable())).rejects.toThrow(message);
    await expect(postgresFence().raise(client, 'a', 1n)).rejects.toThrow(message);
    for (const store of [postgresOnceStore, mysqlOnceStore]) expect(() => store(client)).toThrow(message);
    await expect(connect(client)).rejects.toThrow(message);
  },
);

describe.skipIf(!postgres.have())('on Postgres', () => {
  it('an unknown major version works, and gets one warning', async () => {
    const { db, pawl } = await setUp(postgres, prisma);
    const warnings = warningsOf('PAWL_UNKNOWN_VERSION');
    db._clientVersion = '99.0.0';
    for (const _ of [1, 2]) expect(await pawl.transaction('a', db, () => 'done')).toBe('done');
    expect(warnings).toEqual([expect.stringMatching(/Prisma.*version 99/)]);
  });

  it('S7: a Prisma extension that moves queries out of the transaction fails pawl.transaction, and makes lease.fence warn', async () => {
    const { db: base, client, pawl, database } = await setUp(postgres, prisma);
    const warnings = warningsOf('PAWL_UNWATCHED_CLIENT');
    const extended = ($allOperations) => base.$extends({ query: { $allModels: { $allOperations } } });
    const logging = extended(({ args, query }) => query(args));
    await pawl.transaction('a', logging, (tx) => client.write(tx, 1));
    const moving = extended(({ args, query }) =>
      base.$transaction([base.$executeRaw`SELECT 1`, query(args)]),
    );
    await expect(pawl.transaction('a', moving, (tx) => client.write(tx, 666))).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining('extension'),
    });
    expect([await database.value(), warnings]).toEqual([1, []]);
    await pawl.withLock('a', (lease) => moving.$transaction((tx) => lease.fence(tx)));
    expect(warnings).toEqual([expect.stringMatching(/extension.*guard/)]);
  });

  it("C6: the idle timeout doesn't crash the process with Kysely on pg in pipeline mode", async () => {
    const pool = (connectionString) =>
      new pg.Pool({ connectionString, pipeline: true }).on('error', () => {});
    const { db, pawl } = await setUp(postgres, ({ url }) =>
      closing(new Kysely({ dialect: new PostgresDialect({ pool: pool(url) }) })),
    );
    await using lease = await pawl.acquire('a');
    const slowly = (tx) => sleep(3500).then(() => setTotal(1)(tx));
    await expect(lease.transaction(db, slowly, { maxIdleMs: 1000 })).rejects.toMatchObject(ended);
  });

  it('S7: lease.fence rejects a reserved connection of postgres.js 3, and accepts one of version 4', async () => {
    const fenceOn = async (from) => {
      const { default: postgresJs } = await import(from);
      const { db, pawl } = await setUp(postgres, ({ url }) => {
        const sql = postgresJs(url, { onnotice() {} });
        return { db: sql, close: () => sql.end({ timeout: 0 }) };
      });
      const reserved = await db.reserve();
      await reserved`BEGIN`;
      await pawl
        .withLock('a', (lease) => lease.fence(reserved))
        .finally(() => reserved`ROLLBACK`.finally(reserved.release));
    };
    await expect(fenceOn('postgres-oldest')).rejects.toThrow('postgres.js 3');
    await fenceOn('postgres');
  });

  describe.each(['postgres-oldest', 'postgres'])('Kysely on %s', (from) => {
    it.each(['transaction', 'fence'])(
      'lease.%s only warns about version 3 if that is in use',
      async (call) => {
        const { default: postgresJs } = await import(from);
        const { db, pawl } = await setUp(postgres, ({ url }) =>
          closing(
            new Kysely({ dialect: new PostgresJSDialect({ postgres: postgresJs(url, { onnotice() {} }) }) }),
          ),
        );
        resetWarnings();
        const warnings = warningsOf('PAWL_UNWATCHED_CLIENT');
        await using lease = await pawl.acquire('a');
        const own = () => db.transaction().execute((tx) => lease.fence(tx));
        const write = () => (call === 'fence' ? own() : lease.transaction(db, setTotal(1)));
        await Promise.all([write(), write(), write()]);
        expect(warnings).toEqual(from === 'postgres' ? [] : [expect.stringContaining('version 3')]);
      },
    );

    it.each(['transaction', 'fence'])(
      'S7: after the idle limit of lease.%s, nothing more is written',
      async (call) => {
        const { default: postgresJs } = await import(from);
        const closed = Promise.withResolvers();
        const settings = { max: 1, onnotice() {}, onclose: closed.resolve };
        const { db, pawl, database } = await setUp(postgres, ({ url }) =>
          closing(
            new Kysely({
              dialect: new PostgresJSDialect({ postgres: postgresJs(url, settings) }),
            }),
          ),
        );
        await using lease = await pawl.acquire('a');
        await lease.transaction(db, setTotal(1));
        const work = async (tx) => {
          await database.raise('a', lease.token + 1n);
          // Version 3 forgets a caller that waits for a connection while it closes.
          await closed.promise;
          // The pool reconnects for this statement.
          await db.selectFrom('invoice').selectAll().execute();
          await setTotal(666)(tx);
        };
        const limit = { maxIdleMs: 1000 };
        const own = () => db.transaction().execute((tx) => lease.fence(tx, limit).then(() => work(tx)));
        await expect(call === 'fence' ? own() : lease.transaction(db, work, limit)).rejects.toThrow(/idle/);
        expect(await database.value()).toBe(1);
      },
    );
  });

  it("S7: plugins that transform results don't affect the fence or a conditional write's row count", async () => {
    const { db: plain, address, pawl, database } = await setUp(postgres, kysely);
    await plain.schema
      .alterTable('invoice')
      .addColumn('version', 'integer', (each) => each.defaultTo(1))
      .execute();
    const wrap = (rows) => rows.map((row) => ({ ...row, seen: true }));
    const knex = createKnex({
      client: 'pg',
      connection: address.url,
      postProcessResponse: (answer) => ({ rows: wrap(answer.rows) }),
    });
    onTestFinished(() => knex.destroy());
    const plugin = {
      transformQuery: ({ node }) => node,
      transformResult: async ({ result }) => ({ rows: wrap(result.rows) }),
    };
    for (const db of [plain.withPlugin(plugin), knex]) {
      expect(await pawl.transaction('a', db, () => 'done')).toBe('done');
      const row = sqlRow(db, { table: 'invoice', key: { id: 1 } });
      expect(await updateIfUnchanged(row, ({ total }) => ({ total: total + 1 }))).toMatchObject({
        attempts: 1,
        value: { seen: true },
      });
    }
    expect(await database.value()).toBe(2);
  });
});

const mariadb = newMariadb();

describe.skipIf(!mariadb.have())('on MariaDB', () => {
  beforeAll(() => mariadb.start(), 600_000);
  afterAll(() => mariadb.stop());

  const pay = (db) => once(mysqlOnceStore(db), 'order 7', () => 'paid', { onCrash: 'refuse' });

  it("U1: Prisma's transaction timeouts don't apply to the writes of once", async () => {
    const { db } = await setUp(mariadb, prisma);
    Object.assign(db._engineConfig.transactionOptions, { timeout: 1, maxWait: 1 });
    expect(await pay(db)).toBe('paid');
  });

  it('U1: once calls no subscriber of TypeORM, which might call once', async () => {
    const { db } = await setUp(mariadb, typeorm);
    let commits = 0;
    db.subscribers.push({ afterTransactionCommit: () => (commits += 1) });
    expect([await pay(db), commits]).toEqual(['paid', 0]);
  });

  it.each([
    [7, mikroOrm],
    [6, oldestMikroOrm],
  ])('U1: once works with disableTransactions of MikroORM %i', async (_, client) => {
    const { db } = await setUp(mariadb, client);
    expect(await pay(db.fork({ disableTransactions: true }))).toBe('paid');
  });

  it('rejects the mariadb driver, and suggests mysql2', async () => {
    const { db, pawl } = await setUp(mariadb, ({ url }) => {
      const pool = mariadbDriver.createPool(url.replace('mysql:', 'mariadb:'));
      return { db: pool, close: () => pool.end() };
    });
    const connection = await db.getConnection();
    for (const client of [db, connection])
      await expect(pawl.transaction('a', client, () => {})).rejects.toThrow(/mariadb package.*mysql2/);
    await connection.release();
  });
});

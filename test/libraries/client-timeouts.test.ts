import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postgresFence } from '../../src/fences/postgres/index.ts';
import { behindProxy, eventually, inOptions, inUrl, limit, TIMEOUT_MS } from './behind-proxy.ts';
import { mysql2, pgClient, pgPool, postgresJs } from './clients/drivers.ts';
import { drizzle } from './clients/drizzle.ts';
import { knex, knexOnPool } from './clients/knex.ts';
import { kysely } from './clients/kysely.ts';
import { loadLeaking, mikroOrm, mikroOrmOnDialect, oldestMikroOrm } from './clients/mikro-orm.ts';
import { prisma, prismaOnPool } from './clients/prisma.ts';
import { prisma8 } from './clients/prisma-8.ts';
import { sequelize, sequelizeOnMariadb } from './clients/sequelize.ts';
import { writing } from './clients/sql.ts';
import { typeorm } from './clients/typeorm.ts';
import { newMariadb } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const perQuery = (open, run) => async (address) => ({ ...(await open(address)), run });
const kyselyWithSignal = perQuery(kysely, async (tx, text) =>
  (await import('kysely')).sql.raw(text).execute(tx, { signal: AbortSignal.timeout(TIMEOUT_MS) }),
);
/** Kysely only accepts a pool, so an application with one connection has to make it look like one. */
const oldestKyselyOnOneClient = async (address) => {
  const { db, close } = await pgClient(address);
  const pool = { connect: async () => Object.assign(db, { release() {} }), end: close };
  return kysely({ ...address, options: { pool } }, 'kysely-oldest');
};
const leakingMikroOrm = (address) => mikroOrm(address, loadLeaking);
const knexWithTimeout = perQuery(knex, (tx, text) => tx.raw(text).timeout(TIMEOUT_MS));
const transactionOptions = { timeout: TIMEOUT_MS, maxWait: TIMEOUT_MS };

const ON_POSTGRES = {
  pg: inUrl(pgPool),
  'the oldest pg': inUrl((address) => pgPool(address, 'pg-oldest')),
  'a single pg Client': inUrl(pgClient),
  'postgres.js': inUrl(postgresJs, `query_timeout=${TIMEOUT_MS / 1000}`),
  Drizzle: inUrl(drizzle),
  Knex: inUrl(knex),
  'Knex on a pg Pool': inUrl(knexOnPool),
  'Knex with timeout()': knexWithTimeout,
  Kysely: inUrl(kysely),
  'Kysely with a signal': kyselyWithSignal,
  'Kysely 0.28': inUrl((address) => kysely(address, 'kysely-0.28')),
  'the oldest Kysely': inUrl((address) => kysely(address, 'kysely-oldest')),
  // Later versions refuse to use a connection again after a failed ROLLBACK, with or without Pawl.
  'the oldest Kysely on a single pg Client': inUrl(oldestKyselyOnOneClient),
  TypeORM: inOptions(typeorm, { extra: limit }),
  Sequelize: inUrl(sequelize),
  MikroORM: inOptions(mikroOrm, { driverOptions: limit }),
  'MikroORM 7.2.5': inOptions(leakingMikroOrm, { driverOptions: limit }),
  'the oldest MikroORM': inOptions(oldestMikroOrm, { driverOptions: { connection: limit } }),
  'Prisma 7 on a pg Pool': inUrl(prismaOnPool),
  'Prisma 7 with a transaction timeout': inOptions(prisma, { transactionOptions }),
  'Prisma 8': inUrl(prisma8),
  'Prisma 8 with a transaction timeout': ({ url }) =>
    prisma8({ options: { url, transactionOptions: { timeout: TIMEOUT_MS } } }),
};

const ON_MARIADB = {
  'mysql2 with timeout': perQuery(mysql2, (tx, sql) => tx.query({ sql, timeout: TIMEOUT_MS })),
  'Knex with timeout()': knexWithTimeout,
  'Kysely with a signal': kyselyWithSignal,
  'TypeORM with enableQueryTimeout': inOptions(typeorm, {
    enableQueryTimeout: true,
    maxQueryExecutionTime: TIMEOUT_MS,
  }),
  'Sequelize with socketTimeout': inUrl(sequelizeOnMariadb, `socketTimeout=${TIMEOUT_MS}`),
  'Prisma 7 with socketTimeout': inUrl(prisma, `socketTimeout=${TIMEOUT_MS}`),
  'Prisma 7 with a transaction timeout': inOptions(prisma, { transactionOptions }),
};

const SLOW_STATEMENTS = {
  BEGIN: /begin\b|start transaction/i,
  "the fence's check": /pawl_fence/,
  "the callback's write": /total = 50/,
  COMMIT: /\bcommit\b/i,
};

describe.each([
  ['Postgres', postgres, ON_POSTGRES],
  ['MariaDB', newMariadb(), ON_MARIADB],
])('after a client-side timeout on %s', (_, deployment, libraries) => {
  if (!deployment.have()) return it.skip('needs the server');
  beforeAll(() => deployment.start(), 600_000);
  afterAll(() => deployment.stop());

  it.concurrent.for(
    Object.keys(libraries).flatMap((library) => Object.keys(SLOW_STATEMENTS).map((slow) => [library, slow])),
  )(
    'S11: %s reuses no open transaction if %s is slow (docs/reference/known-issues.md)',
    async ([library, slow], context) => {
      const { client, proxy, transaction, expectNothingOpen } = await behindProxy(
        context,
        deployment,
        libraries[library],
      );
      const held = proxy.holdFrom(SLOW_STATEMENTS[slow]);
      let totals: Promise<number[]>;
      let responses: unknown;
      // On a busy machine, the call can time out before it reaches the slow statement.
      while (responses?.resume === undefined) {
        totals = transaction((tx) => client.run(tx, writing(50))).then(
          () => [50],
          (error) => (error.code === 'PAWL_WRITE_UNKNOWN' ? [0, 50] : [0]),
        );
        responses = await Promise.race([held, totals]);
      }
      await Promise.race([totals, sleep(4 * TIMEOUT_MS)]);
      responses.resume();
      await expectNothingOpen(await totals);
    },
  );

  it('S11: TypeORM reuses no open transaction if a subscriber prevents the rollback', async (context) => {
    const { client, transaction, expectNothingOpen } = await behindProxy(context, deployment, typeorm);
    client.db.subscribers.push({ beforeTransactionRollback: () => Promise.reject(new Error('subscriber')) });
    const call = transaction((tx) => client.write(tx, 50).then(() => Promise.reject(new Error('callback'))));
    await expect(call).rejects.toThrow('callback');
    await expectNothingOpen([0]);
  });

  it('S11: TypeORM reports no success if it still has a nested transaction open', async (context) => {
    const { client, transaction, expectNothingOpen } = await behindProxy(context, deployment, typeorm);
    const call = transaction((tx) => client.write(tx, 50).then(() => tx.queryRunner.startTransaction()));
    await expect(call).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining('nested transaction'),
    });
    await expectNothingOpen([0]);
  });

  it("S11: Knex doesn't lend a connection whose ROLLBACK it has stopped waiting for", async (context) => {
    const { client, proxy, transaction, expectNothingOpen } = await behindProxy(context, deployment, knex);
    const held = proxy.holdFrom(/ROLLBACK/);
    await expect(transaction(() => Promise.reject(new Error('callback')))).rejects.toThrow('callback');
    const [lent, stuck] = [
      client.run(client.db, 'SELECT 1').then(() => 'responds'),
      sleep(30_000, 'stuck', { ref: false }),
    ];
    expect(await Promise.race([lent, stuck])).toBe('responds');
    (await held).resume();
    await expectNothingOpen([0]);
  });
});

describe.skipIf(!postgres.have())("with pg's query_timeout", () => {
  it.for([
    'pg',
    'a single pg Client',
    'Drizzle',
    'Knex',
    'Kysely',
    'the oldest Kysely',
    'Sequelize',
    'MikroORM 7.2.5',
    'the oldest MikroORM',
    'Prisma 7 on a pg Pool',
  ])(
    'S11: %s undoes only the writes after a savepoint if the rollback to it times out',
    async (library, context) => {
      const { client, proxy, transaction, expectNothingOpen } = await behindProxy(
        context,
        postgres,
        ON_POSTGRES[library],
      );
      const savepoint =
        client.savepoint ??
        (async (tx, callback) => {
          await client.run(tx, 'SAVEPOINT a');
          await callback(tx).catch(() => client.run(tx, 'ROLLBACK TO SAVEPOINT a'));
        });
      const held = proxy.holdFrom(/total = 50/);
      await transaction(async (tx) => {
        await client.run(tx, writing(20));
        await expect(savepoint(tx, (inner) => client.run(inner, writing(50)))).rejects.toThrow();
        (await held).resume();
        await savepoint(tx, (inner) => client.run(inner, 'UPDATE invoice SET total = total + 2'));
      });
      await expectNothingOpen([22]);
    },
  );

  it.for(['TypeORM', 'MikroORM', 'Prisma 8'])(
    'S11: %s commits nothing if it could not roll back to a savepoint',
    async (library, context) => {
      const { client, proxy, transaction, expectNothingOpen } = await behindProxy(
        context,
        postgres,
        ON_POSTGRES[library],
      );
      const held = proxy.holdFrom(/total = 50/);
      const call = transaction(async (tx) => {
        await client.savepoint(tx, (inner) => client.run(inner, writing(50))).catch(() => {});
        (await held).resume();
      });
      await expect(call).rejects.toThrow();
      await expectNothingOpen([0]);
    },
  );

  it.for([
    ['commits if the callback rolls back to it again', 'ROLLBACK TO SAVEPOINT b', 30],
    ['commits if the callback rolls back to an earlier one', 'ROLLBACK TO a', 20],
    ['commits nothing if the callback just continues', 'SELECT 1', 0],
  ])('S11: if pg drops a rollback to a savepoint, the transaction %s', async ([, next, total], context) => {
    const { proxy, transaction, expectNothingOpen } = await behindProxy(context, postgres, pgPool);
    const held = proxy.holdFrom(/total = 50/);
    const call = transaction(async (tx) => {
      for (const text of [writing(20), 'SAVEPOINT a', writing(30), 'SAVEPOINT b']) await tx.query(text);
      // Pawl can't keep a statement in the queue if it has a timeout of its own.
      for (const text of [writing(50), 'ROLLBACK TO b'])
        await expect(tx.query({ text, ...limit })).rejects.toThrow('timeout');
      (await held).resume();
      await tx.query(next);
    });
    expect(await call.catch((error) => error.code)).toBe(total === 0 ? 'PAWL_FENCE_USAGE' : undefined);
    await expectNothingOpen([total]);
  });

  it.concurrent.for([
    ['the latest pg-pool', 'pg-pool'],
    ['a pg-pool without the release event', 'pg-pool-oldest'],
  ])('S11: %s lends no open transaction after a COMMIT was never sent', async ([, from], context) => {
    const { default: Pool } = await import(from);
    const open = inOptions(typeorm, { driver: { ...pg, Pool }, extra: { ...limit, Client: pg.Client } });
    const { client, proxy, expectNothingOpen } = await behindProxy(context, postgres, open);
    const held = proxy.holdFrom(/total = 50/);
    const runner = client.db.createQueryRunner();
    await eventually(context.expect, () => runner.query('BEGIN'));
    for (const text of [writing(50), 'COMMIT'])
      await context.expect(runner.query(text)).rejects.toThrow('timeout');
    await runner.release();
    (await held).resume();
    await expectNothingOpen([0]);
  });

  it('S11: a ROLLBACK that timed out frees its rows even if the connection never returns to the pool', async (context) => {
    const { client, proxy, expectNothingOpen } = await behindProxy(context, postgres, inUrl(prismaOnPool));
    const connection = await client.pool.connect();
    await eventually(context.expect, () => connection.query('BEGIN'));
    const held = proxy.holdFrom(/total = 50/);
    for (const text of [writing(50), 'ROLLBACK'])
      await expect(connection.query(text)).rejects.toThrow('timeout');
    (await held).resume();
    await expectNothingOpen([0]).finally(() => connection.release());
  });

  it.for([
    ['MikroORM', mikroOrm],
    ['MikroORM 7.2.5', leakingMikroOrm],
  ])(
    "S11: %s gets its own pool's only connection back while a statement is still running",
    async ([, library], context) => {
      const open = inOptions(library, { driverOptions: { ...limit, max: 1 } });
      const { client, proxy, transaction, expectNothingOpen } = await behindProxy(context, postgres, open);
      proxy.holdFrom(/total = 50/);
      await expect(transaction((tx) => client.run(tx, writing(50)))).rejects.toThrow('timeout');
      await expectNothingOpen([0]);
    },
  );

  it.for(['pg', 'Knex', 'Kysely', 'TypeORM'])(
    'U1: %s commits if the callback repeats a rollback to a savepoint that timed out',
    async (library, context) => {
      const { client, proxy, transaction, expectNothingOpen } = await behindProxy(
        context,
        postgres,
        ON_POSTGRES[library],
      );
      const held = proxy.holdFrom(/total = 50/);
      await transaction(async (tx) => {
        for (const text of [writing(20), 'SAVEPOINT a']) await client.run(tx, text);
        for (const text of [writing(50), 'ROLLBACK TO SAVEPOINT a'])
          await expect(client.run(tx, text)).rejects.toThrow('timeout');
        (await held).resume();
        await client.run(tx, 'ROLLBACK TO SAVEPOINT a');
      });
      await expectNothingOpen([20]);
    },
  );

  it.concurrent.for([
    ['MikroORM', 'the latest Kysely', undefined, undefined],
    ['MikroORM 7.2.5', 'its own Kysely', loadLeaking, loadLeaking],
    ['MikroORM 7.2.5', 'the latest Kysely', undefined, loadLeaking],
  ])('S11: %s gets its only connection back with a dialect from %s', async ([, , ...loaders], context) => {
    const open = (address) => mikroOrmOnDialect({ ...address, options: { ...limit, max: 1 } }, ...loaders);
    const { client, proxy, transaction, expectNothingOpen } = await behindProxy(context, postgres, open);
    const held = proxy.holdFrom(/total = 50/);
    await context.expect(transaction((tx) => client.run(tx, writing(50)))).rejects.toThrow('timeout');
    (await held).resume();
    await expectNothingOpen([0]);
  });

  it("C6: a late response doesn't crash the process while Kysely still has the connection", async (context) => {
    const { client, proxy, expectNothingOpen } = await behindProxy(context, postgres, ON_POSTGRES.Kysely);
    const held = proxy.holdFrom(/SELECT 50/);
    await client.db.connection().execute(async (connection) => {
      await expect(connection.transaction().execute((tx) => client.run(tx, 'SELECT 50'))).rejects.toThrow();
      (await held).resume();
      await sleep(500);
    });
    await expectNothingOpen([0]);
  });

  // Sequelize closes the connection after any failed commit, with or without Pawl.
  it.each(Object.entries({ pgPool, drizzle, knex, kysely, typeorm, prisma8 }))(
    'S11: %s keeps its connection after Postgres has rejected the commit',
    async (_, open) => {
      const { client, db, pawl } = await setUp(postgres, inUrl(open, 'query_timeout=60000'));
      await client.run(db, 'CREATE TEMP TABLE of_connection (id int UNIQUE DEFERRABLE INITIALLY DEFERRED)');
      const insert = (rows) =>
        pawl.transaction('invoice', db, (tx) => client.run(tx, `INSERT INTO of_connection VALUES ${rows}`));
      await expect(insert('(1), (1)')).rejects.toThrow(/duplicate key|commit failed/);
      await insert('(1)');
    },
  );

  it("S11: the fence's begin rolls back on a single client", async (context) => {
    const { client, proxy, expectNothingOpen } = await behindProxy(context, postgres, inUrl(pgClient));
    const held = proxy.holdFrom(/BEGIN ISOLATION/);
    await expect(postgresFence().begin(client.db, 'other', 1n)).rejects.toThrow('timeout');
    (await held).resume();
    await expectNothingOpen([0]);
  });

  it('S11: Prisma 7 is rejected if its pool is out of reach', async () => {
    const { db, pawl } = await setUp(postgres, inUrl(prisma, 'query_timeout=60000'));
    await expect(pawl.transaction('invoice', db, expect.unreachable)).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      outcome: 'definite',
      message: expect.stringMatching(/query_timeout.*statement_timeout/),
    });
  });
});

import { describe, it } from 'vitest';
import { behindProxy, eventually, inOptions, inUrl, limit } from './behind-proxy.ts';
import { knex } from './clients/knex.ts';
import { kysely } from './clients/kysely.ts';
import { mikroOrm, oldestMikroOrm } from './clients/mikro-orm.ts';
import { prismaOnPool } from './clients/prisma.ts';
import { writing } from './clients/sql.ts';
import { typeorm } from './clients/typeorm.ts';
import { postgres } from './databases/postgres.ts';

async function fromKnex(db, use) {
  const connection = await db.client.acquireConnection();
  await use((text) => db.raw(text).connection(connection)).finally(() =>
    db.client.releaseConnection(connection),
  );
}

async function fromPool(pool, use) {
  const connection = await pool.connect();
  await use((text) => connection.query(text)).finally(() => connection.release());
}

/** For each library whose connections Pawl watches: how to open it, and how an application borrows a connection. */
const LIBRARIES = {
  Knex: [inUrl(knex), ({ db }, use) => fromKnex(db, use)],
  Kysely: [
    inUrl(kysely),
    ({ db, run }, use) => db.connection().execute((connection) => use((text) => run(connection, text))),
  ],
  TypeORM: [
    inOptions(typeorm, { extra: limit }),
    ({ db }, use) => {
      const runner = db.createQueryRunner();
      return use((text) => runner.query(text)).finally(() => runner.release());
    },
  ],
  MikroORM: [
    inOptions(mikroOrm, { driverOptions: limit }),
    async ({ db }, use) => fromPool(await db.getConnection().getNativeClient(), use),
  ],
  'the oldest MikroORM': [
    inOptions(oldestMikroOrm, { driverOptions: { connection: limit } }),
    ({ db }, use) => fromKnex(db.getKnex(), use),
  ],
  'Prisma 7': [inUrl(prismaOnPool), ({ pool }, use) => fromPool(pool, use)],
};

/** The first statement of `timeOut` gets no response until the last one has timed out too. */
const RECOVERIES = {
  'repeat a BEGIN': { before: [], timeOut: ['BEGIN'], after: ['BEGIN', writing(50), 'COMMIT'], total: 50 },
  'repeat a COMMIT': { before: ['BEGIN'], timeOut: [writing(50), 'COMMIT'], after: ['COMMIT'], total: 50 },
  'repeat a ROLLBACK': {
    before: ['BEGIN'],
    timeOut: [writing(50), 'ROLLBACK'],
    after: ['ROLLBACK'],
    total: 0,
  },
  'commit a script': { before: [], timeOut: [`BEGIN; ${writing(50)}`], after: ['COMMIT'], total: 50 },
};

describe.skipIf(!postgres.have())("the application's own transactions, on a pool that Pawl has used", () => {
  async function recover({ expect }, proxy, run, { before, timeOut, after }) {
    for (const text of before) await eventually(expect, async () => run(text));
    const held = proxy.holdFrom(new RegExp(timeOut[0]));
    for (const text of timeOut) await expect(run(text)).rejects.toThrow('timeout');
    (await held).resume();
    for (const text of after) await eventually(expect, async () => run(text));
  }

  it.concurrent.for(
    Object.keys(LIBRARIES).flatMap((library) => Object.keys(RECOVERIES).map((name) => [library, name])),
  )('U1: %s can %s that timed out, and keeps the connection', async ([library, name], context) => {
    const [open, borrow] = LIBRARIES[library];
    const { client, proxy, expectNothingOpen } = await behindProxy(context, postgres, open);
    await borrow(client, async (run) => {
      await eventually(context.expect, async () => run('CREATE TEMP TABLE IF NOT EXISTS of_connection ()'));
      await recover(context, proxy, run, RECOVERIES[name]);
    });
    await borrow(client, (run) => eventually(context.expect, async () => run('SELECT FROM of_connection')));
    await expectNothingOpen([RECOVERIES[name].total]);
  });

  it.concurrent.for(['Knex', 'TypeORM'])(
    'U1: %s can repeat a COMMIT if each statement borrows the only connection',
    async (library, context) => {
      const { client, proxy, expectNothingOpen } = await behindProxy(
        context,
        postgres,
        LIBRARIES[library][0],
      );
      await recover(
        context,
        proxy,
        async (text) => client.run(client.db, text),
        RECOVERIES['repeat a COMMIT'],
      );
      await expectNothingOpen([50]);
    },
  );

  it('U1: Prisma 7 commits after a nested transaction has timed out on a read', async (context) => {
    const { client, proxy, expectNothingOpen } = await behindProxy(context, postgres, inUrl(prismaOnPool));
    const held = proxy.holdFrom(/SELECT 50/);
    await client.transaction(async (tx) => {
      await client.run(tx, writing(20));
      await context
        .expect(client.savepoint(tx, (inner) => client.run(inner, 'SELECT 50')))
        .rejects.toThrow('timeout');
      (await held).resume();
    });
    await expectNothingOpen([20]);
  });

  it.for([
    ['ROLLBACK', `BEGIN; ${writing(20)}`],
    ['ROLLBACK TO SAVEPOINT prisma_sp_0', writing(20)],
  ])(
    'U1: a timed-out %s does not undo the statement that was queued behind it',
    async ([first, text], context) => {
      const { client, proxy, expectNothingOpen } = await behindProxy(context, postgres, inUrl(prismaOnPool));
      const connection = await client.pool.connect();
      for (const text of ['BEGIN', 'SAVEPOINT prisma_sp_0'])
        await eventually(context.expect, () => connection.query(text));
      const held = proxy.holdFrom(/ROLLBACK/);
      const rollback = connection.query(first);
      const next = connection.query({ text, query_timeout: 60_000 });
      await context.expect(rollback).rejects.toThrow('timeout');
      (await held).resume();
      await next;
      await eventually(context.expect, () => connection.query('COMMIT'));
      connection.release();
      await expectNothingOpen([20]);
    },
  );
});

/** On Postgres, `COMMIT` is silent about a failed transaction, so the fence must know of every failure before it reports success. */

import { setTimeout as sleep } from 'node:timers/promises';
import { PrismaPg } from '@prisma/adapter-pg';
import { Kysely, PostgresDialect, sql } from 'kysely-oldest';
import pg from 'pg';
import { describe, expect, it } from 'vitest';
import { prisma, prismaOnPool } from './clients/prisma.ts';
import { writing } from './clients/sql.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const ignore = () => {};
const ROLLED_BACK = { code: 'PAWL_FENCE_USAGE', message: expect.stringContaining('rolled back') };

/** A pool that reveals the connection that it has lent last. */
function poolOf(url: string, options = {}) {
  const pool = new pg.Pool({ connectionString: url, ...options }).on('error', ignore);
  return Object.assign(
    pool.on('acquire', (client) => Object.assign(pool, { lent: client })),
    { lent: undefined },
  );
}

/** The first transaction of a client takes another path. */
async function warmedUp(open) {
  const scene = await setUp(postgres, open);
  await scene.pawl.transaction('a', scene.db, ignore);
  return scene;
}

const prismaOn = (poolOptions?, options?) => async (address) => {
  const pool = poolOf(address.url, poolOptions);
  const adapter = new PrismaPg(pool, { disposeExternalPool: true });
  return { ...(await prisma({ ...address, options: { adapter, ...options } })), pool };
};

describe.skipIf(!postgres.have())('a fenced transaction', () => {
  it.each(Object.entries({ prisma, prismaOnPool }))(
    "C5: only succeeds if it has committed, when the last call of %s fails and isn't awaited",
    async (_, open) => {
      const { db, client, pawl, database } = await warmedUp(open);
      const call = pawl.transaction('a', db, async (tx) => {
        await client.write(tx, 1);
        tx.invoice.create({ data: { id: 1, total: 0 } }).catch(ignore);
      });
      const [{ status }] = await Promise.allSettled([call]);
      expect(await database.value()).toBe(status === 'fulfilled' ? 1 : 0);
    },
  );

  it('C5: fails for a statement that pg has queued behind one that it refuses', async () => {
    const { db, client, pawl } = await warmedUp(prismaOn());
    const call = pawl.transaction('a', db, async (tx) => {
      await client.write(tx, 1);
      client.pool.lent.query('SELECT $1', 1).catch(ignore);
      client.pool.lent.query('SELECT 1 / 0').catch(ignore);
    });
    await expect(call).rejects.toMatchObject(ROLLED_BACK);
  });

  it("C5: fails for a statement that is still running in pg's pipeline under Kysely", async () => {
    const { db, client, pawl } = await warmedUp(({ url }) => {
      const pool = poolOf(url, { pipeline: true });
      const db = new Kysely({ dialect: new PostgresDialect({ pool }) });
      return { db, pool, close: () => db.destroy() };
    });
    const call = pawl.transaction('a', db, async (tx) => {
      await sql.raw(writing(1)).execute(tx);
      const first = client.pool.lent.query('SELECT 1');
      client.pool.lent.query('SELECT 1 / length(pg_sleep(0.3)::text)').catch(ignore);
      await first;
    });
    await expect(call).rejects.toMatchObject(ROLLED_BACK);
  });

  it("C5: has definitely ended after Prisma's timeout, even if its connection is in another transaction", async () => {
    const transactionOptions = { timeout: 2000, maxWait: 120_000 };
    const { db, client, pawl } = await warmedUp(prismaOn({ max: 1 }, { transactionOptions }));
    let other: Promise<unknown>;
    const call = pawl.transaction('a', db, async (tx) => {
      await client.write(tx, 1);
      const hasRead = Promise.withResolvers();
      const read = (next) => client.read(next).then(hasRead.resolve);
      other = db.$transaction((next) => read(next).then(() => sleep(300)), { timeout: 120_000 });
      await hasRead.promise;
    });
    await expect(call).rejects.toMatchObject({ code: 'PAWL_TRANSACTION_ENDED' });
    await other;
  });
});

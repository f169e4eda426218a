import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createPostgresControlClient } from '@prisma/orm-postgres/control';
import { describe, expect, it, onTestFinished } from 'vitest';
import { sqlRow } from '../../src/fences/conditional/index.ts';
import { guardReport, installGuard, postgresFence } from '../../src/fences/postgres/index.ts';
import { connect } from '../../src/index.ts';
import { once, postgresOnceStore } from '../../src/once/index.ts';
import { warningsOf } from '../support/warnings.ts';
import { pgPool } from './clients/drivers.ts';
import { prisma8 } from './clients/prisma-8.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

const usage = { code: 'PAWL_FENCE_USAGE' };
const withOptions = (options) => setUp(postgres, ({ url }) => prisma8({ options: { url, ...options } }));
const planOf = (db, text) => db.raw.sql([text]).affectedCount().build();

describe.skipIf(!postgres.have())('Prisma 8', () => {
  it('still has the undocumented behavior that the adapter relies on', async () => {
    const { db, pawl } = await setUp(postgres, prisma8);
    const warnings = warningsOf('PAWL_UNWATCHED_CLIENT');
    expect(await db.query(planOf(db, "SELECT 'a' AS state"))).toEqual([{ state: 'a' }]);
    await pawl.transaction('invoice', db, () => {});
    expect(warnings).toEqual([]);
  });

  it('S7: warns, and still checks the token, if the client hides its runtime', async () => {
    const { db } = await setUp(postgres, prisma8);
    const [warnings, wrapped] = [warningsOf('PAWL_UNWATCHED_CLIENT'), { ...db, runtime: undefined }];
    await postgresFence().transaction(wrapped, 'a', 2n, () => {});
    await expect(postgresFence().transaction(wrapped, 'a', 1n, () => {})).rejects.toMatchObject({
      code: 'PAWL_STALE_TOKEN',
    });
    expect(warnings).toEqual([expect.stringContaining('cannot see')]);
  });

  it('connect and sqlRow name Prisma 8, and say what to pass instead', async () => {
    const { db } = await setUp(postgres, prisma8);
    await expect(connect(db)).rejects.toThrow(/Prisma 8.*connection string/);
    expect(() => sqlRow(db, { table: 'invoice', key: { id: 1 } })).toThrow(/Prisma 8.*pg Pool/);
  });

  it("once doesn't advise a retry if an unknown client can't run its SQL", async () => {
    const { db } = await setUp(postgres, prisma8);
    const call = once(postgresOnceStore({ query: db.query }), 'a', () => {}, {
      onCrash: 'repeat',
      runMs: 60_000,
    });
    await expect(call).rejects.toThrow(/has not run "a".*doesn't support/s);
  });

  it("S10: reads at READ COMMITTED, whatever the client's default is", async () => {
    const { db, pawl } = await withOptions({ transactionOptions: { isolationLevel: 'Serializable' } });
    const rows = await pawl.transaction('invoice', db, (tx) =>
      tx.query(planOf(tx, 'SHOW transaction_isolation')),
    );
    expect(rows).toEqual([{ transaction_isolation: 'read committed' }]);
  });

  it.each([
    ['query', (tx) => tx.query(planOf(tx, 'COMMIT'))],
    ['a nested transaction', (tx) => tx.transaction((inner) => inner.execute(planOf(tx, 'COMMIT')))],
    [
      'a prepared statement',
      async (tx) => (await tx.prepare({}, () => planOf(tx, 'COMMIT'))).execute(tx, {}),
    ],
  ])('S7: rejects a COMMIT through %s', async (_, commit) => {
    const { db, pawl, client, database } = await setUp(postgres, prisma8);
    const call = pawl.transaction('invoice', db, (tx) => client.write(tx, 1).then(() => commit(tx)));
    await expect(call).rejects.toMatchObject(usage);
    expect(await database.value()).toBe(0);
  });

  it('C5: a failing statement that the callback did not await cannot silently undo the commit', async () => {
    const { db, pawl, client, database } = await setUp(postgres, prisma8);
    let late: Promise<unknown>;
    await pawl.transaction('invoice', db, async (tx) => {
      await client.write(tx, 1);
      late = tx.orm.public.invoice.create({ id: 1, total: 0 }).catch((error) => error);
    });
    expect(await late).toMatchObject(usage);
    expect(await database.value()).toBe(1);
  });

  it("leaves the application's concurrent transactions alone", async () => {
    const { db, pawl, client, database } = await setUp(postgres, prisma8);
    const fenced = Promise.all(['a', 'b', 'c'].map((name) => pawl.transaction(name, db, client.read)));
    await db.transaction((tx) => fenced.then(() => client.write(tx, 1)));
    expect(await database.value()).toBe(1);
  });

  it('H3: maxHoldMs cancels a statement that hangs in a nested transaction', async () => {
    const { db, pawl, client } = await setUp(postgres, prisma8);
    await pawl.transaction('invoice', db, () => {});
    const lease = await pawl.acquire('invoice', { maxHoldMs: 3000 });
    const hang = (tx) => tx.transaction((inner) => client.run(inner, 'SELECT pg_sleep(600)'));
    await expect(lease.transaction(db, hang, { maxIdleMs: 600_000 })).rejects.toThrow('maxHoldMs');
    expect(await pawl.transaction('invoice', db, () => 'written')).toBe('written');
  }, 60_000);

  const SLOW_ROWS = 'SELECT pg_sleep(600 * n) FROM generate_series(0, 1) n';
  it.each([
    ['hangs in a nested transaction', (tx) => tx.transaction((inner) => inner.query(planOf(tx, SLOW_ROWS)))],
    ['the callback has abandoned', (tx) => tx.query(planOf(tx, SLOW_ROWS))[Symbol.asyncIterator]().next()],
  ])('H3: maxHoldMs ends a cursor that %s', { timeout: 60_000 }, async (_, callback) => {
    // After an abandoned cursor, Prisma's `close` never returns, with or without Pawl.
    const open = async ({ url }) => ({
      ...(await prisma8({ options: { url, cursor: { batchSize: 1 } } })),
      close() {},
    });
    const { db, pawl } = await setUp(postgres, open);
    await pawl.transaction('invoice', db, () => {});
    const lease = await pawl.acquire('invoice', { maxHoldMs: 3000 });
    lease.transaction(db, callback, { maxIdleMs: 600_000 }).catch(() => {});
    expect(await pawl.transaction('invoice', db, () => 'written')).toBe('written');
  });

  it("C5: Prisma's transaction timeout rolls back, and is reported as an ended transaction", async () => {
    const { db, pawl, client, database } = await withOptions({ transactionOptions: { timeout: 1000 } });
    const call = pawl.transaction('invoice', db, async (tx) => {
      await client.write(tx, 1);
      await expect.poll(() => tx.invalidated).toBe(true);
    });
    await expect(call).rejects.toMatchObject({ code: 'PAWL_TRANSACTION_ENDED' });
    expect(await database.value()).toBe(0);
  });

  it.each([
    ['buffered rows', {}],
    ['cursors', { cursor: { batchSize: 1 } }],
  ])('once and the fence keep text as text, with %s', async (_, options) => {
    const { db, pawl, client } = await withOptions(options);
    const [text, store, fence] = ["? $1 :id ' \\ % é", postgresOnceStore(db), postgresFence()];
    for (const keepMs of [undefined, 60_000, 2 ** 40])
      for (const result of [text, 'again'])
        expect(await once(store, text + keepMs, () => result, { onCrash: 'refuse', keepMs })).toBe(text);
    expect([await store.unfinished(), await store.deleteOlderThan(2 ** 40)]).toEqual([[], 0]);
    expect(await pawl.transaction(text, db, client.read)).toBe(0);
    await fence.raise(db, text, 5n);
    expect(await fence.forget(db, 6n)).toBe(1);
  });

  it("db update leaves Pawl's locks, guards and records of once alone", async () => {
    const { db, address, client } = await setUp(postgres, prisma8);
    await using pawl = await connect(address.url);
    const pay = (receipt) => once(postgresOnceStore(db), 'order', () => receipt, { onCrash: 'refuse' });
    await pay('first');
    const { db: pool } = await pgPool(address);
    await installGuard(pool, { table: 'invoice', mode: 'enforce', resource: 'invoice:{id}' });
    await client.run(db, 'ALTER TABLE invoice ADD obsolete int');
    await using lease = await pawl.acquire('invoice:1', { ttlMs: 120_000 });

    const cwd = await mkdtemp(join(tmpdir(), 'pawl-prisma-'));
    const control = createPostgresControlClient({ connection: address.url });
    onTestFinished(() => Promise.all([control.close(), pool.end(), rm(cwd, { recursive: true })]));
    const result = await control.dbUpdate({
      contract: db.contract,
      mode: 'apply',
      acceptDataLoss: true,
      migrationsDir: cwd,
      invocation: { cwd, dbGiven: true },
      answerQuestions: async () => [],
    });
    const verified = await control.dbVerify({ contract: db.contract, migrationsDir: cwd, strict: true });
    expect(verified.value.unclaimed).toEqual([]);
    expect(result.value.plan.operations.map(({ label }) => label)).toEqual([
      expect.stringContaining('obsolete'),
    ]);
    expect((await guardReport(pool)).guards).toMatchObject([{ mode: 'enforce' }]);
    await expect(client.writeUnfenced(1)).rejects.toThrow('no token');
    await lease.transaction(db, (tx) => client.write(tx, 1));
    expect(await pay('second')).toBe('first');
  });
});

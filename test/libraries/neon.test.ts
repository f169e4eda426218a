import * as driver from '@neondatabase/serverless';
import { drizzle } from 'drizzle-orm/neon-serverless';
import { sqlRow, updateIfUnchanged } from 'pawl/fences/conditional';
import { once, postgresOnceStore } from 'pawl/fences/once';
import { postgresFence } from 'pawl/fences/postgres';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { knexOnPool } from './clients/knex.ts';
import { typeorm } from './clients/typeorm.ts';
import { neonInFrontOf } from './databases/neon.ts';

async function start() {
  const database = new PostgresDatabase();
  await database.create();
  const neon = await neonInFrontOf(database.url);
  const fence = postgresFence();
  return { neon, fence, database, transact: (db) => fence.transaction(db, 'invoice', 1n, () => {}) };
}

async function onKnex(pool) {
  const open = async () => ({ db: pool });
  return (await knexOnPool({ dialect: 'postgres' }, open)).db;
}

/** Wraps the pool's `query`, as a logger might, so that it awaits something first and passes its errors to `onError`. */
function delayQueries(pool, onError) {
  const query = pool.query.bind(pool);
  pool.query = (...args) => Promise.resolve().then(() => query(...args).catch(onError));
}

describe.skipIf(!havePostgres())("Neon's pool with poolQueryViaFetch", () => {
  it.each([
    ['the pool itself', (pool) => pool],
    ['a proxy of the pool', (pool) => new Proxy(pool, {})],
    ['Drizzle', (pool) => drizzle(pool)],
    ["Knex's connectionPool", onKnex],
  ])("U1: keeps the application's queries on HTTP after a fenced transaction on %s", async (_, wrap) => {
    const { neon, transact } = await start();
    const pool = neon.pool();
    await transact(await wrap(pool));
    expect(await neon.usesHttp(pool)).toBe(true);
    expect(pool.listenerCount('acquire')).toBe(1);
  });

  it('U1: keeps using HTTP after sqlRow on TypeORM', async () => {
    const { neon } = await start();
    const { db, close } = await typeorm({ dialect: 'postgres', url: neon.url, options: { driver } });
    onTestFinished(close);
    await db.query('CREATE TABLE seat AS SELECT 1 AS id, 0 AS version, 0 AS taken');
    await updateIfUnchanged(sqlRow(db, { table: 'seat', key: { id: 1 } }), () => ({ taken: 1 }));
    expect(await neon.usesHttp(db.driver.master)).toBe(true);
  });

  it.each(['as the first call', 'after a transaction'])(
    'raises a token %s, and then keeps using HTTP',
    async (when) => {
      const { neon, fence, transact } = await start();
      const pool = neon.pool();
      if (when === 'after a transaction') await transact(pool);
      await fence.raise(pool, 'invoice', 5n);
      await expect(fence.raise(pool, 'invoice', 4n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
      expect(await neon.usesHttp(pool)).toBe(true);
    },
  );

  it.each([
    ['passes its errors on', (error) => error],
    ['wraps its errors', (cause) => new Error('The query failed.', { cause })],
    ['only keeps the message of its errors', (error) => new Error(`The query failed: ${error.message}`)],
  ])('U1: raises a token if a wrapper around query awaits something first, and %s', async (_, wrap) => {
    const { neon, fence, transact } = await start();
    const pool = neon.pool();
    delayQueries(pool, (error) => Promise.reject(wrap(error)));
    await transact(pool);
    await fence.raise(pool, 'invoice', 5n);
    await expect(fence.raise(pool, 'invoice', 4n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
    expect(await neon.usesHttp(pool)).toBe(true);
  });

  it('U1: raises a token through such a wrapper while the first call of once turns HTTP off', async () => {
    const { neon, fence, transact } = await start();
    const pool = neon.pool();
    await transact(pool);
    let paid: Promise<unknown>;
    delayQueries(pool, async (error) => {
      if (error.code === '42601') {
        paid ??= once(postgresOnceStore(pool), 'order', () => 'paid', { onCrash: 'refuse' });
        await paid;
      }
      throw error;
    });
    await fence.raise(pool, 'invoice', 5n);
    expect(await paid).toBe('paid');
    await expect(fence.raise(pool, 'invoice', 4n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
  });

  it.each([
    ['is its own cause', (error) => error],
    [
      'has an unrelated syntax error as its cause',
      () => Object.assign(new Error('SELEC'), { code: '42601' }),
    ],
  ])("U1: doesn't send a script past a wrapper whose error %s", async (_, causeOf) => {
    const { neon, fence, transact } = await start();
    const pool = neon.pool();
    await transact(pool);
    const rejection = new Error('The transaction has failed.');
    rejection.cause = causeOf(rejection);
    pool.query = () => Promise.reject(rejection);
    await expect(fence.raise(pool, 'invoice', 5n)).rejects.toThrow('The transaction has failed.');
    await fence.raise(neon.pool(), 'invoice', 4n);
  });

  it('migrates the fence and forgets its tokens after a transaction', async () => {
    const { neon, fence, transact } = await start();
    const pool = neon.pool();
    await transact(pool);
    await fence.migrate(pool);
    expect(await fence.forget(pool, 2n)).toBe(1);
  });

  it("stays on WebSocket if the application's own listener needs that", async () => {
    const { neon, fence, transact } = await start();
    const pool = neon.pool().on('connect', () => {});
    await transact(pool);
    await fence.raise(pool, 'invoice', 2n);
    expect(await neon.usesHttp(pool)).toBe(false);
  });

  // Over HTTP, `once` would miss the warning that no standby has its record.
  it.each(['before', 'after'])(
    'sends the records of once over WebSocket, if the first fenced call comes %s it',
    async (when) => {
      const { neon, fence, transact } = await start();
      const pool = neon.pool();
      const store = postgresOnceStore(pool);
      const pay = (key) => once(store, key, () => 'paid', { onCrash: 'refuse' });
      if (when === 'after') await pay('first');
      await transact(pool);
      await fence.raise(pool, 'invoice', 2n);
      expect(await pay('second')).toBe('paid');
      expect(neon.overHttp.filter((text) => text.startsWith('WITH found'))).toEqual([]);
      expect(await neon.usesHttp(pool)).toBe(false);
    },
  );

  it('stops using HTTP after a fenced transaction on TypeORM (docs/reference/known-issues.md)', async () => {
    const { neon, transact } = await start();
    const { db, close } = await typeorm({ dialect: 'postgres', url: neon.url, options: { driver } });
    onTestFinished(close);
    expect(await neon.usesHttp(db.driver.master)).toBe(true);
    await transact(db);
    expect(await neon.usesHttp(db.driver.master)).toBe(false);
  });

  it("U1: doesn't put Neon's flag on a pool from pg", async () => {
    const { fence, database, transact } = await start();
    const pool = new pg.Pool({ connectionString: database.url });
    onTestFinished(() => pool.end());
    await transact(pool);
    await fence.raise(pool, 'invoice', 2n);
    expect(pool).not.toHaveProperty('hasFetchUnsupportedListeners');
  });
});

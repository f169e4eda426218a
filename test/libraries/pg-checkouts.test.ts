import { sqlRow } from 'pawl/fences/conditional';
import { once, postgresOnceStore } from 'pawl/fences/once';
import { postgresFence } from 'pawl/fences/postgres';
import pg from 'pg';
import { beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { OpeningRelay } from '../support/opening-relay.ts';
import { pgPool, WITH_ERROR_LISTENER } from './clients/drivers.ts';
import { drizzle } from './clients/drizzle.ts';
import { knexOnPool } from './clients/knex.ts';
import { prismaOnPool } from './clients/prisma.ts';
import { typeorm } from './clients/typeorm.ts';
import { postgres } from './databases/postgres.ts';
import { setUp } from './set-up.ts';

/* `openings/openings.long.test.ts` tries every library at every step. */

const ENDS_WHEN_READY = { step: 'login', fault: 'ended' } as const;

async function start(open) {
  const relay = new OpeningRelay('postgres');
  onTestFinished(() => relay[Symbol.dispose]());
  /** The errors that would have ended the process. */
  const crashes = [];
  const { emit } = pg.Client.prototype;
  const spy = vi.spyOn(pg.Client.prototype, 'emit').mockImplementation(function (event, ...args) {
    try {
      return emit.call(this, event, ...args);
    } catch (error) {
      return crashes.push(error.message) > 0;
    }
  });
  onTestFinished(() => spy.mockRestore());
  const { db } = await setUp(postgres, async (address) =>
    open({ ...address, url: await relay.urlTo(address.url) }),
  );
  return { db, relay, crashes };
}

// A test's calls share their fence, because a new one looks for its tables before it borrows a connection.
let fence: ReturnType<typeof postgresFence>;
beforeEach(() => {
  fence = postgresFence();
});

const transaction = (db) => fence.transaction(db, 'invoice', 1n, () => {});
const pay = (db) => once(postgresOnceStore(db), 'charge', () => 'paid', { onCrash: 'refuse' });
const read = (db) => sqlRow(db, { table: 'invoice', key: { id: 1 }, version: 'total' }).read();
const listeningKnex = (address) => knexOnPool({ ...address, driver: WITH_ERROR_LISTENER });

describe.skipIf(!postgres.have())('if Postgres ends a connection just as the pool lends it', () => {
  it.each([
    ['a transaction of pg', pgPool, transaction],
    ['a transaction of Drizzle', drizzle, transaction],
    ['a transaction of TypeORM', typeorm, transaction],
    ['once on TypeORM', typeorm, pay],
    ['sqlRow on TypeORM', typeorm, read],
    ["a transaction of Prisma on the application's pool", prismaOnPool, transaction],
    ["a transaction on Knex's connectionPool", knexOnPool, transaction],
    ['sqlRow on that pool with a listener (docs/internals/promises.md)', listeningKnex, read],
  ])('%s fails without crashing the process, and the next call works', async (_, open, call) => {
    const { db, relay, crashes } = await start(open);
    await call(db);
    relay.failure = ENDS_WHEN_READY;
    await relay.cut();
    while (relay.hits === 0) await expect(call(db)).rejects.toThrow();
    relay.failure = undefined;
    await vi.waitFor(() => call(db), 30_000);
    expect(crashes).toEqual([]);
  });

  it('a statement on a wrapper that only has connect() survives the loss of its connection', async () => {
    const { db, relay, crashes } = await start(pgPool);
    await transaction(db);
    const client = await db.connect();
    relay.silence();
    client.release();
    const raised = fence.raise({ connect: () => db.connect() }, 'invoice', 2n);
    await expect.poll(() => db.idleCount).toBe(0);
    client.connection.stream.destroy();
    await expect(raised).rejects.toThrow();
    expect(crashes).toEqual([]);
  });

  it.each(['at the checkout', 'later'])(
    "U1: the application's own connection still reports its loss %s",
    async (when) => {
      const { db, relay, crashes } = await start(pgPool);
      await transaction(db);
      if (when !== 'later') {
        while (db.totalCount > 0) (await db.connect()).release(true);
        relay.failure = ENDS_WHEN_READY;
      }
      const client = await db.connect();
      onTestFinished(() => client.release());
      await relay.cut();
      await expect.poll(() => crashes).toContain('Connection terminated unexpectedly');
    },
  );

  it('U1: a callback of pool.connect() finds no error listener that Pawl is about to remove', async () => {
    const { db } = await start(pgPool);
    await transaction(db);
    const listeners = await new Promise((resolve) =>
      db.connect((_error, client, release) => {
        resolve(client.listenerCount('error'));
        release();
      }),
    );
    expect(listeners).toBe(0);
  });

  it('U1: a statement adds no listener that a wrapper has no way to remove', async () => {
    const { db } = await start(pgPool);
    await transaction(db);
    const on = vi.fn();
    const wrap = (client) => ({ query: client.query.bind(client), release: client.release, on });
    await fence.raise({ connect: () => db.connect().then(wrap) }, 'invoice', 2n);
    expect(on).not.toHaveBeenCalled();
  });

  it('adds one listener to a pool, even if each call gets a new proxy of it', async () => {
    const { db } = await start(pgPool);
    for (let calls = 0; calls < 5; calls += 1) await transaction(new Proxy(db, {}));
    expect(db.listenerCount('acquire')).toBe(1);
  });
});

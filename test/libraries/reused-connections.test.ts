import { EventEmitter } from 'node:events';
import { Socket } from 'node:net';
import { PostgresDialect } from 'kysely';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { postgresOnceStore } from '../../src/once/index.ts';
import { CELLS } from './cells.ts';
import { pgPool } from './clients/drivers.ts';
import { knexOnPool } from './clients/knex.ts';
import { kysely } from './clients/kysely.ts';
import { mikroOrm } from './clients/mikro-orm.ts';
import { lendingViews, newPool, wrapped } from './clients/pool-wrappers.ts';
import { mongodbDeployment } from './databases/mongodb.ts';
import { newMariadb } from './databases/mysql.ts';
import { postgres } from './databases/postgres.ts';
import { redisDeployment } from './databases/redis.ts';
import { setUp } from './set-up.ts';

/*
 * The calls of each test run one after the other, so a pool keeps lending the same connection. The tests can't run concurrently,
 * because they watch all emitters and sockets of the process.
 */

const TRANSACTIONS = 1000;
const LONG = { ttlMs: 3_600_000 };

/**
 * Runs `call`, and samples the stack at each event and each write to a socket. A wrapper can hide in a private field, but it shows
 * up there as a frame of an adapter.
 *
 * @returns the most such frames in one sample, and the emitters involved, which include the pool, its connection and the socket
 */
async function observe(call: () => Promise<unknown>) {
  const emitters = new Set<EventEmitter>();
  let wrappers = 0;
  const restores = [
    [EventEmitter.prototype, 'emit'],
    [Socket.prototype, '_write'],
    [Socket.prototype, '_writev'],
  ].map(([prototype, name]) => {
    const method = prototype[name];
    prototype[name] = function (...args) {
      emitters.add(this);
      wrappers = Math.max(wrappers, adapterFrames());
      return method.apply(this, args);
    };
    return () => Reflect.set(prototype, name, method);
  });
  try {
    await call();
  } finally {
    for (const restore of restores) restore();
  }
  return { wrappers, emitters: [...emitters] };
}

function adapterFrames(): number {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = Number.POSITIVE_INFINITY;
  const { stack } = new Error();
  Error.stackTraceLimit = stackTraceLimit;
  return stack.split('src/adapters/').length - 1;
}

function listenersOf(emitters: EventEmitter[]): number {
  return emitters.flatMap((each) => each.eventNames().flatMap((name) => each.listeners(name))).length;
}

/** Checks that the last round has no more wrappers and listeners than the first. It may have fewer, because it sets nothing up. */
async function expectNoGrowth(round: () => Promise<unknown>, rounds: number): Promise<void> {
  const first = await observe(round);
  const listeners = listenersOf(first.emitters);
  for (let i = 2; i < rounds; i += 1) await round();
  const last = await observe(round);
  expect.soft(last.wrappers, 'wrappers').toBeLessThanOrEqual(first.wrappers);
  expect.soft(listenersOf(first.emitters), 'listeners').toBeLessThanOrEqual(listeners);
}

async function expectTransactionsToLeaveNothing(deployment, open, canFence = true): Promise<void> {
  const { pawl, db, client } = await setUp(deployment, open);
  const lease = await pawl.acquire('invoice', LONG);
  await expectNoGrowth(async () => {
    await lease.transaction(db, (tx) => client.write(tx, 1));
    if (canFence) await client.transaction((tx) => lease.fence(tx));
    else await lease.transaction(db, (tx) => client.write(tx, 2));
  }, TRANSACTIONS / 2);
}

const DEPLOYMENTS = {
  Postgres: postgres,
  MariaDB: newMariadb(),
  MongoDB: mongodbDeployment(),
  Redis: redisDeployment('single'),
};

/** To save time, each library runs in one version and on one server. `finished-calls.test.ts` covers more, including SQLite. */
const ONE_CELL_EACH = Object.keys(DEPLOYMENTS)
  .flatMap((name) => CELLS.filter(({ database }) => database === name))
  .filter(({ library, isInBun, lacks }) => !isInBun && !lacks.support && !library.endsWith('oldest'))
  .filter(({ library }, index, cells) => cells.findIndex((each) => each.library === library) === index);

for (const [name, deployment] of Object.entries(DEPLOYMENTS)) {
  describe.skipIf(!deployment.have())(`1,000 fenced transactions on one connection to ${name}`, () => {
    beforeAll(() => deployment.start(), 600_000);
    afterAll(() => deployment.stop());

    it.each(ONE_CELL_EACH.filter(({ database }) => database === name))(
      'U1: add no wrapper and no listener after the first: $library',
      ({ connect, lacks }) => expectTransactionsToLeaveNothing(deployment, connect, !lacks.fenceCall),
    );
  });
}

/** Pawl only wraps the `query` of connections that have this option. */
const WITH_TIMEOUT = { query_timeout: 600_000 };

const knexOn = (wrap) => (address) =>
  knexOnPool(address, () => {
    const pool = newPool(address, WITH_TIMEOUT);
    return { db: wrap(pool), close: () => pool.end() };
  });

const BEHIND_WRAPPERS = {
  Kysely: (address) => kysely({ ...address, options: { pool: wrapped(newPool(address)) } }),
  MikroORM: (address) =>
    mikroOrm({
      ...address,
      options: { driverOptions: new PostgresDialect({ pool: wrapped(newPool(address)) }) },
    }),
  'Knex, with a proxy of each connection': knexOn(lendingViews),
  'Knex, with a proxy that puts the keys into strings': knexOn((pool) =>
    lendingViews(pool, (client) => new Proxy(client, { get: (_, key) => client[`${key}`] })),
  ),
  'Knex, with a few methods of each connection': knexOn((pool) =>
    lendingViews(pool, (client) =>
      Object.fromEntries(['query', 'release', 'on', 'off'].map((name) => [name, client[name].bind(client)])),
    ),
  ),
};

describe.skipIf(!postgres.have())('1,000 fenced transactions behind a wrapper around the pool', () => {
  it.each(Object.entries(BEHIND_WRAPPERS))(
    'U1: add no wrapper and no listener after the first: %s',
    (_, open) => expectTransactionsToLeaveNothing(postgres, open),
  );
});

const ON_PG = [
  'pg',
  'pg, one Client',
  'Drizzle',
  'Kysely',
  'Knex',
  'TypeORM',
  'Sequelize',
  'MikroORM',
  'Prisma',
];

async function pgBehindWrapper(address) {
  const client = await pgPool(address);
  return { ...client, db: lendingViews(client.db) };
}

describe.skipIf(!postgres.have())('a connection that many transactions reuse', () => {
  const ROUNDS = 30;
  const BEHIND_WRAPPER = { library: 'pg behind a wrapper', connect: pgBehindWrapper };

  it.each([
    ...CELLS.filter(({ library, database }) => database === 'Postgres' && ON_PG.includes(library)),
    BEHIND_WRAPPER,
  ])("accumulates nothing when a second lease fences the first one's tx: $library", async ({ connect }) => {
    const { pawl, db } = await setUp(postgres, connect);
    const [outer, inner] = [await pawl.acquire('order', LONG), await pawl.acquire('stock', LONG)];
    await expectNoGrowth(() => outer.transaction(db, (tx) => inner.fence(tx)), ROUNDS);
  });

  it.each([{ library: 'pg', connect: pgPool }, BEHIND_WRAPPER])(
    'accumulates nothing when a store for once is created on each tx: $library',
    async ({ connect }) => {
      const { pawl, db } = await setUp(postgres, connect);
      await expectNoGrowth(
        () => pawl.transaction('order', db, (tx) => postgresOnceStore(tx).unfinished()),
        ROUNDS,
      );
    },
  );
});

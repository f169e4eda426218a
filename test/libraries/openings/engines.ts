import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { createPawl } from 'pawl';
import { redlock } from 'pawl/engines/redlock';
import { OpeningRelay } from '../../support/opening-relay.ts';
import { mysql2, pgPool } from '../clients/drivers.ts';
import { ioredis, nodeRedis } from '../clients/redis.ts';
import { heldByRival, useLocks } from './locks.ts';
import { closeLater, repeat, sweep } from './sweep.ts';

/* The connections that each engine opens for itself. `redis.ts` has those that Pawl copies from a Redis client. */

async function chooseRole(client) {
  await client.query('SET ROLE postgres');
  await client.query('SET search_path = public');
}

const asString = ({ url }) => ({ db: url });
const withParameter =
  (parameter) =>
  ({ url }) => ({ db: `${url}?${parameter}` });

const ENGINES = [
  ...['postgres', 'mysql', 'mariadb', 'mongodb', 'etcd', 'zookeeper', 'redis'].map((kind) => [
    kind,
    'a connection string',
    asString,
  ]),
  ['redis', 'a connection string without a ready check', withParameter('enableReadyCheck=false')],
  [
    'postgres',
    'a pool that sets a role and schema',
    ({ url }) => pgPool({ url, driver: { onConnect: chooseRole } }),
  ],
  ['postgres', 'a pool of the oldest pg', (address) => pgPool(address, 'pg-oldest')],
  ['mysql', 'a pool', mysql2],
];

function engineSubject(kind, title, open, isFirst) {
  return {
    title: `locks through ${title}, ${isFirst ? 'when they first connect' : 'when they reconnect'}`,
    server: kind,
    concurrency: 6,
    rows: (server) =>
      sweep(async (cleanup) => {
        const held = await heldByRival(server.url);
        const relay = cleanup.use(new OpeningRelay(kind));
        const { db, close } = await open({ url: await relay.urlTo(server.url) });
        if (close) closeLater(cleanup, close);
        const pawl = createPawl(db, { log() {} });
        closeLater(cleanup, () => pawl.close());
        if (!isFirst) await repeat(() => pawl.inspect(held));
        return { relay, provoke: () => relay.cut(), call: () => useLocks(pawl, held), faultMs: 1000 };
      }),
  };
}

/** Redlock opens no connection of its own, so here it is the application's client that reconnects. */
function redlockSubject([library, open]) {
  return {
    title: `Redlock on ${library}, when it reconnects`,
    server: 'redis',
    concurrency: 6,
    rows: (server) =>
      sweep(async (cleanup) => {
        async function locksAt(port) {
          const { db, close } = await open({ topology: 'single', port });
          closeLater(cleanup, close);
          return redlock({ clients: [db], instanceTimeoutMs: 5000 });
        }
        const relay = cleanup.use(new OpeningRelay('redis'));
        const [rival, locks, held] = [
          await locksAt(server.port),
          await locksAt(await relay.portTo(server)),
          randomUUID(),
        ];
        await rival.acquire(held, { ttlMs: 600_000 });
        async function call() {
          assert.ok(!(await locks.tryAcquire(held, { ttlMs: 60_000 })), "the rival's lock was granted");
          await (await locks.acquire(randomUUID(), { ttlMs: 60_000, waitMs: 5000 })).release();
        }
        await repeat(call);
        return { relay, provoke: () => relay.cut(), call, faultMs: 500 };
      }),
  };
}

export const SUBJECTS = [
  ...ENGINES.flatMap((engine) => [true, false].map((isFirst) => engineSubject(...engine, isFirst))),
  ...Object.entries({ ioredis, 'node-redis': nodeRedis }).map(redlockSubject),
];

/** Two instances that share the records of `once` are upgraded one after the other, and then rolled back. This runs in real time. */

import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it } from 'vitest';
import { PREVIOUS } from '../releases/release.ts';
import { TODAY } from '../releases/stores.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';

/** Longer than either release lets a run be silent, so only renewals keep it from being repeated. */
const EXPORT_MS = 120_000;
/** When an instance starts, and when it stops accepting work, in seconds. Each export is retried by both releases until it ends. */
const INSTANCES = [
  { code: PREVIOUS, from: 0, until: 5, exports: true },
  { code: PREVIOUS, from: 0, until: 70 },
  { code: TODAY, from: 5, until: 85, exports: true },
  { code: TODAY, from: 70, until: 130 },
  { code: PREVIOUS, from: 85, until: 135 },
  { code: PREVIOUS, from: 130, until: 135 },
];

async function started(cleanup: AsyncDisposableStack, server) {
  cleanup.defer(() => server.stop());
  await server.start();
  return server;
}

const DATABASES = [
  {
    kind: 'Postgres',
    have: havePostgres,
    start: async (cleanup) =>
      `postgres://postgres@127.0.0.1:${(await started(cleanup, new PostgresServer())).port}/postgres`,
  },
  {
    kind: 'MariaDB',
    have: haveMariadb,
    start: async (cleanup) => (await started(cleanup, new MariadbServer())).address,
  },
  {
    kind: 'MongoDB',
    have: haveMongodb,
    start: async (cleanup) =>
      `mongodb://127.0.0.1:${new URL((await started(cleanup, new MongodbReplicaSet(1))).members[0].address).port}/shop?directConnection=true`,
  },
  {
    kind: 'SQLite',
    have: () => true,
    start: (cleanup) => join(cleanup.use(mkdtempDisposableSync(join(tmpdir(), 'pawl-once-'))).path, 'app.db'),
  },
].filter(({ have }) => have());

it.concurrent.for(DATABASES)(
  'O2, U3: a rolling upgrade and its rollback repeat no operation on $kind, not even one of two minutes',
  { timeout: 600_000 },
  async ({ kind, start }) => {
    await using cleanup = new AsyncDisposableStack();
    const address = await start(cleanup);
    const startMs = performance.now();
    const seconds = () => (performance.now() - startMs) / 1000;
    /** For each key, the instances that have run its operation, and the results that calls have got. */
    const runs = new Map<string, number[]>();
    const results = new Map<string, Set<unknown>>();
    const exportKeys: string[] = [];

    async function runInstance({ code, from, until, exports = false }, instance: number) {
      await sleep(from * 1000);
      const { once, onceStore, sqliteOnceStore } = await code.load('pawl/fences/once');
      const store =
        kind === 'SQLite' ? sqliteOnceStore(cleanup.use(new DatabaseSync(address))) : onceStore(address);
      async function call(key: string, ms: number) {
        const operation = () => {
          runs.getOrInsert(key, []).push(instance);
          return sleep(ms, instance);
        };
        const options = key.endsWith('refuse') ? { onCrash: 'refuse', input: key } : { onCrash: 'repeat' };
        try {
          results.getOrInsert(key, new Set()).add(await once(store, key, operation, options));
        } catch (error) {
          if (error.code !== 'PAWL_ONCE_RUNNING') results.getOrInsert(key, new Set()).add(error);
        }
      }
      const keysOf = (prefix: string) => [`${prefix} repeat`, `${prefix} refuse`];
      const own = exports ? keysOf(`export ${instance}`) : [];
      const exporting = own.map((key) => call(key, EXPORT_MS));
      await expect.poll(() => own.every((key) => runs.has(key))).toBe(true);
      exportKeys.push(...own);
      while (seconds() < until) {
        // A queue delivers each second's charge to all instances, and again 10 seconds later.
        const charges = [0, 10].flatMap((ago) => keysOf(`charge ${Math.floor(seconds()) - ago}`));
        await Promise.all([...exportKeys, ...charges].map((key) => call(key, 100)));
        await sleep(400);
      }
      await Promise.all(exporting);
      await store.close?.();
    }

    await Promise.all(INSTANCES.map(runInstance));
    expect(runs.size).toBeGreaterThan(100);
    expect([...runs].filter(([, instances]) => instances.length > 1)).toEqual([]);
    expect(new Map([...results].map(([key, values]) => [key, [...values]]))).toEqual(runs);
  },
);

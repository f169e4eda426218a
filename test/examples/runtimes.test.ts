import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { serve } from '../../src/server/index.ts';
import { ClosingRelay } from '../support/closing-relay.ts';
import { EtcdServer, haveEtcd } from '../support/servers/etcd-server.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { haveZooKeeper, ZooKeeperStores } from '../support/servers/zookeeper-server.ts';
import { Application, type Replica } from './application.ts';

const app = new Application('test/examples/runtimes');

const BUN = 'node_modules/.bin/bun --no-install';
const DENO = 'DENO_NO_UPDATE_CHECK=1 node_modules/.bin/deno run --no-prompt --cached-only';
const NODE = 'node --permission --allow-fs-read=.';
const NETWORK = '--allow-net=127.0.0.1 --allow-env';
const FILES = '--allow-read=. --allow-write=.';
const ALL_WELL = {
  reentered: true,
  renewed: true,
  handedOver: true,
  scheduled: true,
  lateWrite: 'StaleTokenError',
};

async function use(runtime: string, args: string): Promise<unknown> {
  return JSON.parse((await app.run(`${runtime} main.js ${args}`)).stdout);
}

const WORKERS = ['latest', 'older'];
const workers: Record<string, Replica> = {};
beforeAll(async () => {
  for (const name of WORKERS) workers[name] = await app.serve({ CONFIG: name });
});
afterAll(() => Promise.all(Object.values(workers).map((worker) => worker.kill())));

async function useInWorker(address: string, date = 'latest', keepsStore = false): Promise<unknown> {
  return (await workers[date].post('/', { address, keepsStore })).body;
}

/** Starts a server for the tests of a suite. @returns a function that gives its address */
function started(server, address: (server) => string): () => string {
  beforeAll(() => server.start(), 600_000);
  afterAll(() => server.stop(), 60_000);
  return () => address(server);
}

const STORES = [
  {
    store: 'Postgres',
    have: havePostgres,
    hasOnce: true,
    start: () => {
      const database = new PostgresDatabase();
      beforeAll(() => database.create());
      return () => database.url;
    },
  },
  // These two offer TLS with a certificate that nobody trusts, which a Worker can't accept.
  {
    store: 'Postgres with TLS',
    have: havePostgres,
    hasOnce: true,
    start: () => {
      const server = new PostgresServer();
      const address = started(server, ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`);
      beforeAll(() => server.useTls(), 600_000);
      return address;
    },
  },
  {
    store: 'MySQL with TLS',
    have: haveMysql,
    hasOnce: true,
    start: () => started(new MysqlServer(), ({ address }) => address),
  },
  {
    store: 'Redis',
    have: haveRedis,
    start: () => started(new RedisServer(), ({ port }) => `redis://127.0.0.1:${port}`),
  },
  {
    store: 'MariaDB',
    have: haveMariadb,
    hasOnce: true,
    start: () => started(new MariadbServer(), ({ address }) => address),
  },
  {
    store: 'MongoDB',
    have: haveMongodb,
    hasOnce: true,
    start: () => started(new MongodbReplicaSet(1), ({ address }) => address),
    // The driver tells the server about the operating system.
    rights: '--allow-sys=osRelease',
  },
  {
    store: 'etcd',
    have: haveEtcd,
    start: () => started(new EtcdServer(), ({ endpoints }) => endpoints[0].replace('http', 'etcd')),
    inWorker: expect.stringMatching(/^PAWL_STORE_UNUSABLE .*which a Worker lacks/),
  },
  {
    store: 'ZooKeeper',
    have: haveZooKeeper,
    start: () => started(new ZooKeeperStores().server, ({ port }) => `zookeeper://127.0.0.1:${port}`),
  },
  {
    store: 'a Pawl server',
    have: () => true,
    start: () => {
      let server;
      beforeAll(async () => {
        server = await serve({ engine: memoryEngine(), port: 0 });
      });
      afterAll(() => server.close());
      return () => server.url;
    },
  },
].filter(({ have }) => have());

describe.each(STORES)(
  'S2, S7, O1: locks in $store, a fence and once',
  ({ start, rights = '', hasOnce, inWorker }) => {
    const allWell = { ...ALL_WELL, ...(hasOnce && { paidOnce: true }) };
    const address = start();
    it.concurrent.each([
      ['on Bun', BUN],
      ['on Deno, with only the rights of the driver', `${DENO} ${NETWORK} ${rights}`],
      ['under node --permission', `${NODE} --allow-net`],
    ])('work %s', async (_, runtime) => {
      expect(await use(runtime, `'${address()}'`)).toEqual(allWell);
    });

    it.concurrent.each(WORKERS)(
      'work in workerd with the %s compatibility date, unless the driver cannot run there',
      async (date) => {
        expect(await useInWorker(address(), date)).toEqual(inWorker ?? allWell);
      },
    );

    if (hasOnce)
      it.each(WORKERS)(
        'O10: a store that a Worker with the %s date keeps rejects the next request, instead of hanging',
        async (date) => {
          expect(await useInWorker(address(), date, true)).toBe('paid');
          expect(await useInWorker(address(), date, true)).toMatch(/^PAWL_FENCE_USAGE .*inside your handler/);
        },
      );
  },
);

describe.skipIf(!havePostgres())('a connection to Postgres with TLS', () => {
  const server = new PostgresServer();
  beforeAll(() => server.start().then(() => server.useTls()), 600_000);
  afterAll(() => server.stop(), 60_000);

  it.each([
    ['on Bun', BUN],
    ['on Deno', `${DENO} ${NETWORK}`],
  ])('ends without a reset %s', async (_, runtime) => {
    using relay = await ClosingRelay.start(server.port);
    const address = `postgres://postgres@127.0.0.1:${relay.port}/postgres`;
    expect(await use(runtime, `'${address}'`)).toMatchObject(ALL_WELL);
    expect(await relay.resets()).toBe(0);
  });
});

describe('the SQLite store', () => {
  it.concurrent.each([
    ['on Bun', BUN, 'bun'],
    ['on Deno, with rights to its folder and the uptime', `${DENO} ${FILES} --allow-sys=osUptime`, 'deno'],
    ['under node --permission', `${NODE} --allow-fs-write=.`, 'node'],
  ])('S2, S7: works with the fence of a file %s', async (_, runtime, name) => {
    expect(await use(runtime, `./${name}.db ./${name}.txt`)).toEqual(ALL_WELL);
  });

  it('S2: computes the same boot time in Node and in Deno, which rounds its uptime to seconds', async () => {
    const bootMs = async (runtime: string) => Number((await app.run(`${runtime} boot-time.js`)).stdout);
    const [inDeno, inNode] = await Promise.all([`${DENO} --allow-sys=osUptime`, 'node'].map(bootMs));
    expect(Math.abs(inDeno - inNode)).toBeLessThan(250);
  });

  it('refuses to open without a clock that processes share', async () => {
    await expect(use(`${DENO} ${FILES}`, './no-clock.db')).rejects.toThrow(
      /needs? a clock that all processes share.*--allow-sys=osUptime/,
    );
    expect(await useInWorker('./no-clock.db')).toMatch(
      /^PAWL_STORE_UNUSABLE .*a clock that all processes share/,
    );
  });
});

it('S2: on macOS, a process of Bun or Deno that is older than a TTL does not get a held lock of SQLite', async () => {
  const runtimes = [BUN, `${DENO} --allow-all`];
  const open = (age: string) =>
    runtimes.map((runtime, index) => app.spawn({}, `${runtime} clock.js ./mac-${index}.db darwin ${age}`));
  const old = open('old');
  await Promise.all(old.map((each) => each.says('connected')));
  await sleep(5000);
  for (const [age, processes, result] of [
    ['young', open('young'), 'granted'],
    ['old', old, 'refused'],
  ]) {
    writeFileSync(join(app.folder, age), '');
    await Promise.all(processes.map((each) => each.says('tried')));
    for (const { output } of processes) expect(output).toContain(`tried: ${result}`);
  }
});

it('importing Pawl reads no clock, file or host name, draws no random number, and sets no timer', async () => {
  const { stdout } = await app.run('node import.js');
  expect(JSON.parse(stdout)).toEqual({ atImport: [], seesCalls: true });
});

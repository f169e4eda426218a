import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import { mongodbOnceStore, mysqlOnceStore, once, onceStore, postgresOnceStore } from 'pawl/fences/once';
import { Pool } from 'pg';
import { beforeAll, describe, expect, it, vi } from 'vitest';
import { haveMongodb, MongodbServer } from '../support/servers/mongodb-server.ts';
import { MongodbTrio } from '../support/servers/mongodb-trio.ts';
import { MysqlPair } from '../support/servers/mysql-pair.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { warningsOf } from '../support/warnings.ts';
import { HOST, newName } from './databases/database.ts';
import { LEAN } from './databases/mysql.ts';
import { forwardTo, relayTo } from './databases/relay.ts';
import { eventually } from './eventually.ts';
import { inBun } from './run-in-bun.ts';
import { shortenMysqlTimeout } from './short-mysql-timeout.ts';

/* Runs `once` through outages of real servers. Each outage only ends after the call has reported its result. */

const REFUSE = { onCrash: 'refuse' } as const;
const CHARGE = { id: 'ch_1' };
const UNRECORDED = { code: 'PAWL_ONCE_UNRECORDED', value: CHARGE };

/** Starts a payment during which an outage begins, and returns when the call has reported its result. */
async function payUntilWaiting(store, beginOutage: () => unknown, options = {}) {
  const key = newName();
  await eventually(() => store.unfinished());
  async function pay() {
    await beginOutage();
    return CHARGE;
  }
  const onUnrecorded = vi.fn();
  const payment = once(store, key, pay, { ...REFUSE, onUnrecorded, ...options });
  await Promise.race([payment, vi.waitUntil(() => onUnrecorded.mock.lastCall, 300_000)]);
  expect(onUnrecorded.mock.calls).toEqual([[key, '{"id":"ch_1"}']]);
  return { key, payment, onUnrecorded };
}

async function expectRecordedAfter(
  store,
  beginOutage: () => unknown,
  endOutage: () => unknown,
): Promise<void> {
  const { key, payment } = await payUntilWaiting(store, beginOutage);
  // Let one of the further attempts fail too.
  await Promise.all([payment, sleep(1500).then(endOutage)]);
  expect(await payment).toEqual(CHARGE);
  expect(await eventually(() => once(store, key, () => 'paid again', REFUSE))).toEqual(CHARGE);
}

async function started(server, cleanup: AsyncDisposableStack, start = () => server.start()) {
  cleanup.defer(() => server.stop());
  await start();
  return server;
}

async function relayedTo(port: number, cleanup: AsyncDisposableStack) {
  return cleanup.adopt(await relayTo(port), (relay) => void relay.close());
}

function ownStore(url: string, cleanup: AsyncDisposableStack) {
  return cleanup.adopt(onceStore(url), (store) => store.close());
}

function postgresPool(port: number, database: string, cleanup: AsyncDisposableStack): Pool {
  const timeouts = { connectionTimeoutMillis: 10_000, query_timeout: 10_000 };
  const pool = new Pool({ host: HOST, port, database, user: 'postgres', ...timeouts }).on('error', () => {});
  return cleanup.adopt(pool, () => pool.end());
}

describe.concurrent('once (docs/tasks/once.md, docs/reference/once.md)', () => {
  it.skipIf(!havePostgres())(
    'O7: records a result on a standby that is promoted after the quick retries',
    async () => {
      await using cleanup = new AsyncDisposableStack();
      const primary = await started(new PostgresServer(), cleanup);
      const standby = new PostgresServer();
      await started(standby, cleanup, () => standby.startAsStandby(primary.port));
      const relay = await relayedTo(primary.port, cleanup);
      // The first retries meet the stopped primary. The later ones find a read-only standby before that is promoted.
      async function promote() {
        relay.divert(forwardTo(standby.port));
        await sleep(1500);
        await standby.promote();
      }
      await expectRecordedAfter(
        ownStore(`postgres://postgres@${HOST}:${relay.port}/postgres`, cleanup),
        () => primary.shutDown(),
        promote,
      );
    },
  );

  it.skipIf(!haveMysql())('O7: records a result after MySQL has been read-only', async () => {
    await using cleanup = new AsyncDisposableStack();
    const pool = createPool((await started(new MysqlServer(LEAN), cleanup)).address);
    cleanup.defer(() => pool.end());
    await expectRecordedAfter(
      mysqlOnceStore(pool),
      () => pool.query('SET GLOBAL super_read_only = ON'),
      () => pool.query('SET GLOBAL read_only = OFF'),
    );
  });

  it.skipIf(!haveMongodb())('O7: records a result after MongoDB has been unreachable', async () => {
    await using cleanup = new AsyncDisposableStack();
    const relay = await relayedTo((await started(new MongodbServer(), cleanup)).port, cleanup);
    const url = `mongodb://${HOST}:${relay.port}/test?directConnection=true&serverSelectionTimeoutMS=2000`;
    let reopen: () => unknown;
    await expectRecordedAfter(
      mongodbOnceStore(cleanup.use(new MongoClient(url))),
      () => (reopen = relay.close()),
      () => reopen(),
    );
  });

  it.skipIf(!haveMysql())(
    'O7: records a result on a MySQL replica after the primary has stopped',
    async () => {
      await using cleanup = new AsyncDisposableStack();
      const pair = await started(new MysqlPair(), cleanup);
      const relay = await relayedTo(pair.port, cleanup);
      const store = ownStore(pair.address(relay.port), cleanup);
      await expectRecordedAfter(
        store,
        () => pair.replicate().then(() => pair.failOver(async () => {})),
        () => relay.divert(forwardTo(pair.port)),
      );
    },
  );

  it.skipIf(!haveMongodb())(
    'O7: records a result after three MongoDB members have elected another primary',
    async () => {
      await using cleanup = new AsyncDisposableStack();
      const trio = await started(new MongodbTrio(), cleanup);
      await expectRecordedAfter(
        ownStore(trio.address(), cleanup),
        () => trio.set.members[0].kill(),
        () => trio.elect(),
      );
    },
  );

  it.skipIf(!havePostgres())('O7: records a result in Bun after Postgres has been unreachable', async () => {
    await using cleanup = new AsyncDisposableStack();
    const database = new PostgresDatabase();
    await database.create();
    const relay = await relayedTo(database.port, cleanup);
    let reopen: () => unknown;
    const control = cleanup.use(
      createServer((request, response) => {
        if (request.url === '/begin') reopen = relay.close();
        else void sleep(1500).then(reopen);
        response.end();
      }),
    );
    await new Promise((resolve) => control.listen(0, HOST, resolve));
    const urls = {
      url: `postgres://postgres@${HOST}:${relay.port}/${database.name}`,
      control: `http://${HOST}:${control.address().port}`,
    };
    expect((await inBun('once-failover-in-bun.ts', JSON.stringify(urls))).stdout).toBe('paid\n');
  });

  describe('when the server goes silent', () => {
    // The silence has ended by then, so the next connection opens.
    const TIMEOUT_MS = 9000;
    beforeAll(() => shortenMysqlTimeout(TIMEOUT_MS));

    async function silentPostgres(cleanup: AsyncDisposableStack) {
      const database = new PostgresDatabase();
      await database.create();
      const relay = await relayedTo(database.port, cleanup);
      return {
        relay,
        url: `postgres://postgres@${HOST}:${relay.port}/${database.name}?query_timeout=${TIMEOUT_MS}`,
      };
    }

    async function silentMysql(cleanup: AsyncDisposableStack) {
      const relay = await relayedTo((await started(new MysqlServer(LEAN), cleanup)).port, cleanup);
      return { relay, url: `mysql://root@${HOST}:${relay.port}/test` };
    }

    for (const [name, have, open] of [
      ['Postgres', havePostgres, silentPostgres],
      ['MySQL', haveMysql, silentMysql],
    ]) {
      it.skipIf(!have())(`O7: records a result with onceStore on ${name}`, async () => {
        await using cleanup = new AsyncDisposableStack();
        const { relay, url } = await open(cleanup);
        const store = ownStore(url, cleanup);
        let endSilence: () => unknown;
        await expectRecordedAfter(
          store,
          () => (endSilence = relay.silence()),
          () => endSilence(),
        );
      });
    }

    it.skipIf(!haveMysql())(
      'O7: logs the result once, even if once hangs on a pool without timeouts',
      async () => {
        await using cleanup = new AsyncDisposableStack();
        const { relay, url } = await silentMysql(cleanup);
        const pool = createPool(url);
        cleanup.defer(() => pool.end());
        const { payment, onUnrecorded } = await payUntilWaiting(mysqlOnceStore(pool), relay.silence, {
          keepMs: 5000,
        });
        relay.close();
        await expect(payment).rejects.toMatchObject(UNRECORDED);
        expect(onUnrecorded).toHaveBeenCalledOnce();
      },
    );
  });

  describe.skipIf(!havePostgres())('while it waits for Postgres', () => {
    /** Only `store` loses its connections. `other` is the store of another process. */
    async function setUp(cleanup: AsyncDisposableStack) {
      const database = new PostgresDatabase();
      await database.create();
      const relay = await relayedTo(database.port, cleanup);
      const storeAt = (port) => postgresOnceStore(postgresPool(port, database.name, cleanup));
      let undo: () => unknown;
      const cutOff = () => (undo = relay.close());
      return { store: storeAt(relay.port), other: storeAt(database.port), cutOff, reconnect: () => undo() };
    }

    it('O7: stops after keepMs', async () => {
      await using cleanup = new AsyncDisposableStack();
      const { store, cutOff } = await setUp(cleanup);
      const { payment } = await payUntilWaiting(store, cutOff, { keepMs: 7000 });
      await expect(payment).rejects.toMatchObject(UNRECORDED);
    });

    it('O7: returns the result of a call that has taken over meanwhile, and warns', {
      concurrent: false,
    }, async () => {
      await using cleanup = new AsyncDisposableStack();
      const warnings = warningsOf('PAWL_ONCE_UNRECORDED');
      const { store, other, cutOff, reconnect } = await setUp(cleanup);
      const { key, payment } = await payUntilWaiting(store, cutOff, { runMs: 1 });
      await once(other, key, () => ({ id: 'ch_2' }), { onCrash: 'repeat' });
      await reconnect();
      expect(await payment).toEqual({ id: 'ch_2' });
      expect(warnings).toEqual([expect.stringContaining('may have happened twice')]);
    });
  });
});

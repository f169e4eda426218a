import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import { systemClock } from 'pawl';
import { memoryOnceStore, mongodbOnceStore, mysqlOnceStore, once, postgresOnceStore } from 'pawl/fences/once';
import { Pool } from 'pg';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { haveMongodb, MongodbServer } from '../support/servers/mongodb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { HOST, newName } from './databases/database.ts';
import { LEAN } from './databases/mysql.ts';
import { forwardTo, relayTo } from './databases/relay.ts';
import { eventually } from './eventually.ts';
import { importSample, separatePool, shortenTimeouts } from './samples.ts';

/* Runs the manual's `patientOnce` as it is printed. An outage only ends after the sample has logged the result. */

const REFUSE = { onCrash: 'refuse', runMs: 600_000 } as const;
const PATIENT = { ...REFUSE, waitMs: 300_000, signal: new AbortController().signal };
const CHARGE = { id: 'ch_1' };
const UNRECORDED = { code: 'PAWL_ONCE_UNRECORDED', value: CHARGE };

let patientOnce: (...args: unknown[]) => Promise<unknown>;
let logged: unknown[][];

beforeAll(async () => {
  ({ patientOnce } = await importSample('// sample: function patientOnce\n', 'docs/reference/once.md'));
  logged = vi.spyOn(console, 'error').mockImplementation(() => {}).mock.calls;
});
afterAll(() => vi.restoreAllMocks());

const logOf = (key: string) => logged.flat().filter((line) => String(line).includes(key));

/** Starts a payment during which an outage begins, and returns when the sample has logged the result and begun to wait. */
async function payUntilWaiting(store, beginOutage: () => unknown, options = {}) {
  const key = newName();
  await eventually(() => store.unfinished());
  async function pay() {
    await beginOutage();
    return CHARGE;
  }
  const payment = patientOnce(store, key, pay, { ...PATIENT, ...options });
  await Promise.race([payment, vi.waitUntil(() => logOf(key).length > 0, 300_000)]);
  expect(logOf(key)).toEqual([expect.stringContaining('{"id":"ch_1"}')]);
  return { key, payment };
}

async function expectRecordedAfter(
  store,
  beginOutage: () => unknown,
  endOutage: () => unknown,
): Promise<void> {
  const { key, payment } = await payUntilWaiting(store, beginOutage);
  // Let an attempt of the sample fail too.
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

function postgresPool(port: number, database: string, cleanup: AsyncDisposableStack): Pool {
  const timeouts = { connectionTimeoutMillis: 10_000, query_timeout: 10_000 };
  const pool = new Pool({ host: HOST, port, database, user: 'postgres', ...timeouts }).on('error', () => {});
  return cleanup.adopt(pool, () => pool.end());
}

describe.concurrent("the manual's patientOnce", () => {
  it.skipIf(!havePostgres())(
    'O5: records a result on a standby that is promoted after once has given up',
    async () => {
      await using cleanup = new AsyncDisposableStack();
      const primary = await started(new PostgresServer(), cleanup);
      const standby = new PostgresServer();
      await started(standby, cleanup, () => standby.startAsStandby(primary.port));
      const relay = await relayedTo(primary.port, cleanup);
      // `once` uses up its retries on the stopped primary. The sample then finds a read-only standby before that is promoted.
      async function promote() {
        relay.divert(forwardTo(standby.port));
        await sleep(1500);
        await standby.promote();
      }
      await expectRecordedAfter(
        postgresOnceStore(postgresPool(relay.port, 'postgres', cleanup)),
        () => primary.shutDown(),
        promote,
      );
    },
  );

  it.skipIf(!haveMysql())('O5: records a result after MySQL has been read-only', async () => {
    await using cleanup = new AsyncDisposableStack();
    const pool = createPool((await started(new MysqlServer(LEAN), cleanup)).address);
    cleanup.defer(() => pool.end());
    await expectRecordedAfter(
      mysqlOnceStore(pool),
      () => pool.query('SET GLOBAL super_read_only = ON'),
      () => pool.query('SET GLOBAL read_only = OFF'),
    );
  });

  it.skipIf(!haveMongodb())('O5: records a result after MongoDB has been unreachable', async () => {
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

  describe('when the server goes silent', () => {
    async function silentPostgres(cleanup: AsyncDisposableStack) {
      const database = new PostgresDatabase();
      await database.create();
      const relay = await relayedTo(database.port, cleanup);
      return { relay, url: `postgres://postgres@${HOST}:${relay.port}/${database.name}` };
    }

    async function silentMysql(cleanup: AsyncDisposableStack) {
      const relay = await relayedTo((await started(new MysqlServer(LEAN), cleanup)).port, cleanup);
      return { relay, url: `mysql://root@${HOST}:${relay.port}/test` };
    }

    for (const [name, have, open] of [
      ['Postgres', havePostgres, silentPostgres],
      ['MySQL', haveMysql, silentMysql],
    ]) {
      it.skipIf(!have())(`O5: records a result with the manual's pool for ${name}`, async () => {
        await using cleanup = new AsyncDisposableStack();
        const { relay, url } = await open(cleanup);
        const { store, oncePool } = await separatePool(url, shortenTimeouts);
        cleanup.defer(() => oncePool.end());
        let endSilence: () => unknown;
        await expectRecordedAfter(
          store,
          () => (endSilence = relay.silence()),
          () => endSilence(),
        );
      });
    }

    it.skipIf(!haveMysql())(
      'O5: logs the result once, even if once hangs on a pool without timeouts',
      async () => {
        await using cleanup = new AsyncDisposableStack();
        const { relay, url } = await silentMysql(cleanup);
        const pool = createPool(url);
        cleanup.defer(() => pool.end());
        const { key, payment } = await payUntilWaiting(mysqlOnceStore(pool), relay.silence, { waitMs: 0 });
        relay.close();
        await expect(payment).rejects.toMatchObject(UNRECORDED);
        expect(logOf(key)).toHaveLength(1);
      },
    );
  });

  it('O5: logs nothing, even later, if once records the result', async () => {
    const key = newName();
    await patientOnce(memoryOnceStore(systemClock), key, () => CHARGE, PATIENT);
    await sleep(6000);
    expect(logOf(key)).toEqual([]);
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

    it('O5: stops at a shutdown, and leaves the run to be settled', async () => {
      await using cleanup = new AsyncDisposableStack();
      const { store, other, cutOff } = await setUp(cleanup);
      const shutdown = new AbortController();
      const { key, payment } = await payUntilWaiting(store, cutOff, {
        signal: shutdown.signal,
        waitMs: 3_600_000,
      });
      shutdown.abort();
      await expect(payment).rejects.toMatchObject(UNRECORDED);
      await expect(once(other, key, expect.unreachable, REFUSE)).rejects.toMatchObject({
        code: 'PAWL_ONCE_RUNNING',
      });
    });

    it('O5: stops at its deadline', async () => {
      await using cleanup = new AsyncDisposableStack();
      const { store, cutOff } = await setUp(cleanup);
      const { payment } = await payUntilWaiting(store, cutOff, { waitMs: 2500 });
      await expect(payment).rejects.toMatchObject(UNRECORDED);
    });

    it('O3: throws if a second caller has taken over and recorded another result', async () => {
      await using cleanup = new AsyncDisposableStack();
      const { store, other, cutOff, reconnect } = await setUp(cleanup);
      const { key, payment } = await payUntilWaiting(store, cutOff, { runMs: 1 });
      await once(other, key, () => ({ id: 'ch_2' }), { onCrash: 'repeat' });
      await reconnect();
      await expect(payment).rejects.toMatchObject({
        message: expect.stringContaining('ch_2'),
        cause: UNRECORDED,
      });
      expect(await once(other, key, expect.unreachable, REFUSE)).toEqual({ id: 'ch_2' });
    });
  });

  const failing = () => ({
    ...memoryOnceStore(systemClock),
    finish: () => Promise.reject(new Error('The disk is full.')),
  });

  it("O5: passes on a nested once's error, and doesn't record its result, even under the same key", async () => {
    const [store, key] = [memoryOnceStore(systemClock), newName()];
    const nested = () => once(failing(), key, () => CHARGE, REFUSE);
    await expect(patientOnce(store, key, nested, PATIENT)).rejects.toMatchObject(UNRECORDED);
    expect(store.unfinished()).toMatchObject([{ key }]);
  });

  it.each([
    ['works', () => memoryOnceStore(systemClock)],
    ['fails', failing],
  ])('O5: passes on the error of a result without a JSON form if the store %s', async (_, open) => {
    const key = newName();
    await expect(patientOnce(open(), key, () => 1n, PATIENT)).rejects.toMatchObject({
      ...UNRECORDED,
      value: 1n,
    });
    expect(logOf(key)).toEqual([]);
  });

  it.each([[undefined], [new Map([[1, 2]])]])(
    'O5: recognizes the result %o if only the response was lost',
    async (result) => {
      const store = memoryOnceStore(systemClock);
      const finish = vi.fn(store.finish).mockImplementationOnce((...args) => {
        store.finish(...args);
        throw new Error('The response was lost.');
      });
      expect(await patientOnce({ ...store, finish }, newName(), () => result, PATIENT)).toBe(result);
    },
  );
});

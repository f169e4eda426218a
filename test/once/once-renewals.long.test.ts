/** Renews runs on real servers, while somebody else has locked one of their rows. A statement that waits for it times the test out. */

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { createConnection, createPool } from 'mysql2/promise';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { mysqlOnceStore, once, onceStore, postgresOnceStore } from '../../src/once/index.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';

const MINUTE = { runMs: 60_000, takeOver: false };

const MYSQL = {
  urlAt: (port) => `mysql://root@127.0.0.1:${port}/test`,
  connect: createConnection,
  newPool: createPool,
  storeOn: mysqlOnceStore,
  keyColumn: 'id',
};
const SERVERS = [
  {
    kind: 'Postgres',
    have: havePostgres,
    newServer: () => new PostgresServer(),
    urlAt: (port) => `postgres://postgres@127.0.0.1:${port}/postgres`,
    async connect(url) {
      const client = new pg.Client(url);
      await client.connect();
      return client;
    },
    newPool: (connectionString) => new pg.Pool({ connectionString }),
    storeOn: postgresOnceStore,
    keyColumn: 'key',
  },
  {
    kind: 'MariaDB',
    have: haveMariadb,
    newServer: () => new MariadbServer(['--innodb-lock-wait-timeout=600']),
    ...MYSQL,
  },
  {
    kind: 'MySQL',
    have: haveMysql,
    newServer: () => new MysqlServer(['--innodb-lock-wait-timeout=600']),
    ...MYSQL,
  },
].filter(({ have }) => have());

function closing(client) {
  onTestFinished(() => (client.end ?? client.close).call(client));
  return client;
}

describe.each(SERVERS)(
  'once on $kind',
  ({ kind, newServer, urlAt, connect, newPool, storeOn, keyColumn }) => {
    const server = newServer();
    beforeAll(() => server.start(), 120_000);
    afterAll(() => server.stop());
    const ownStore = (url, options) => closing(onceStore(url, options));

    /** Begins the runs `a`, `locked` and `z`, and locks the row in the middle. */
    async function withLockedRow(open, runMs: number) {
      const [url, table] = [urlAt(server.port), `once_${randomBytes(6).toString('hex')}`];
      const store = open(url, { table });
      const runs = ['a', 'locked', 'z'].map((key) => ({ key, run: key }));
      for (const { key, run } of runs) await store.begin(key, run, { ...MINUTE, runMs });
      const operator = closing(await connect(url));
      await operator.query('BEGIN');
      await operator.query(`SELECT 1 FROM ${table} WHERE ${keyColumn} = 'locked' FOR UPDATE`);
      const overdue = async () => (await store.unfinished()).map(({ key }) => key);
      return { store, runs, overdue, unlock: () => operator.query('COMMIT') };
    }

    describe.each([
      ['onceStore', ownStore],
      ["the application's pool", (url, options) => storeOn(closing(newPool(url)), options)],
    ])('with %s', (_, open) => {
      it('O1: renews and finishes the other runs, while a run that is behind waits for its locked row', async () => {
        const { store, runs, overdue, unlock } = await withLockedRow(open, -1);
        const waiting = store.renew(runs, 60_000);
        await expect.poll(overdue).toEqual(['locked']);
        expect(await store.finish('a', '1', undefined)).toBe('1');
        await store.renew(runs, 60_000);
        await unlock();
        await waiting;
        expect(await overdue()).toEqual([]);
      });

      it("O1: doesn't wait for the row of a run that has enough time left", async () => {
        const { store, runs } = await withLockedRow(open, 600_000);
        await store.renew(runs, 60_000);
        expect(await store.finish('z', '1', undefined)).toBe('1');
      });
    });

    it('O11: records a result while the retries of another key wait for its locked row', async () => {
      const { store, runs, overdue, unlock } = await withLockedRow(ownStore, -1);
      const retries = Array.from({ length: 20 }, (_, id) => store.begin('locked', `retry ${id}`, MINUTE));
      const waiting = store.renew(runs, 60_000);
      expect(await store.finish('a', '1', undefined)).toBe('1');
      await unlock();
      await Promise.all([waiting, ...retries]);
      expect(await overdue()).toEqual([]);
    });

    it('O13: starts other keys while the retries of one key wait for its locked row', async () => {
      const { store, unlock } = await withLockedRow(ownStore, -1);
      const retries = [];
      for (let id = 0; id < 5; id += 1) {
        retries.push(store.begin('locked', `retry ${id}`, MINUTE));
        await sleep(100);
      }
      expect(await store.begin('other', 'one', MINUTE)).toEqual({ state: 'begun', repeat: false });
      await unlock();
      expect(await Promise.all(retries)).toEqual(Array(5).fill({ state: 'unfinished', run: 'locked' }));
    });

    it('O6: sends no renewal on a single connection', async () => {
      const connection = closing(await connect(urlAt(server.port)));
      const store = storeOn(connection, { table: 'single' });
      await store.begin('k', 'one', MINUTE);
      const query = vi.spyOn(connection, 'query');
      await store.renew([{ key: 'k', run: 'one' }], 60_000);
      expect(query).not.toHaveBeenCalled();
    });

    it("O2: needs a runMs for 'repeat' on a single connection and a pool of one, and only there", async () => {
      const url = urlAt(server.port);
      const [pool, poolOfOne] = [
        newPool(url),
        kind === 'Postgres'
          ? new pg.Pool({ connectionString: url, max: 1 })
          : newPool(`${url}?connectionLimit=1`),
      ];
      const results = [];
      for (const client of [await connect(url), poolOfOne, pool].map(closing))
        for (const options of [
          { onCrash: 'repeat' },
          { onCrash: 'repeat', runMs: 60_000 },
          { onCrash: 'refuse' },
        ])
          results.push(
            await once(storeOn(client), `export ${results.length}`, () => 'ran', options).catch(
              ({ code }) => code,
            ),
          );
      const rejecting = ['PAWL_FENCE_USAGE', 'ran', 'ran'];
      expect(results).toEqual([...rejecting, ...rejecting, 'ran', 'ran', 'ran']);
    });

    if (kind === 'Postgres') {
      it('O1: tells a retry that a run is going without locking its row, which would keep renewals out', async () => {
        const { store } = await withLockedRow(ownStore, 600_000);
        expect(await store.begin('locked', 'retry', { ...MINUTE, takeOver: true })).toEqual({
          state: 'running',
        });
      });
      return;
    }

    it.each([
      ['through a view', 'CREATE VIEW in_front AS SELECT * FROM behind', 'in_front'],
      ['with sql_safe_updates', 'SET sql_safe_updates = 1', 'behind'],
    ])('U1: renews %s', async (key, statement, table) => {
      // The pool reuses its idle connection, which keeps the setting.
      const pool = closing(createPool(urlAt(server.port)));
      const runs = [1, 2].map((n) => ({ key: `${key} ${n}`, run: 'one' }));
      const direct = mysqlOnceStore(pool, { table: 'behind' });
      for (const { key, run } of runs) await direct.begin(key, run, { ...MINUTE, runMs: -1 });
      await pool.query(statement);
      const store = mysqlOnceStore(pool, { table });
      await store.renew(runs, 60_000);
      for (const { key } of runs) expect(await store.list({ key })).toMatchObject([{ state: 'running' }]);
    });
  },
);

/** What a lock server does to the database with the records of `once`, and what it says if its user may not do that. */

import { writeFileSync } from 'node:fs';
import { MongoClient } from 'mongodb';
import type { Pool } from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { once, onceStore } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';
import { type Place, STORES } from '../cli/operated-stores.ts';
import { ask as askMysql } from '../engines/mysql/mysql-fixture.ts';
import { haveMongodb, MongodbReplicaSet } from '../support/servers/mongodb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { ask } from './setup.ts';

const bench = new Bench();
const SLOWLY = { timeout: 30_000 };
const metrics = async (url: string) => (await fetch(`${url}/metrics`)).text();
const stateAt = (url: string) =>
  expect.poll(async () => (await ask(url, 'GET', '/v1/once')).body.state, SLOWLY);
const placeOn = (kind: string, server?: MysqlServer): Promise<Place> =>
  STORES.find((store) => store.kind === kind).place(server, bench.folder);

async function started<Server extends MysqlServer | MongodbReplicaSet>(server: Server): Promise<Server> {
  onTestFinished(() => server.stop());
  await server.start();
  return server;
}

/** Leaves an unfinished run for each key, and returns them. */
async function fail(address: string, ...keys: string[]) {
  await using store = onceStore(address);
  const timeout = () => Promise.reject(new Error('timeout'));
  for (const key of keys) await once(store, key, timeout, { onCrash: 'refuse' }).catch(() => {});
  return await store.list();
}

/** Checks that the user of `address` can't settle the run, and that the server says so. */
async function expectRefusal(address: string, { key, run }: { key: string; run: string }): Promise<void> {
  const { url, server } = await bench.serve('--once', address);
  for (const outcome of [{ happened: false }, { happened: true, valueJson: '1' }])
    expect(await ask(url, 'POST', '/v1/once/settle', { key, run, ...outcome })).toMatchObject({
      status: 409,
      body: { outcome: 'definite', retryable: false, detail: expect.stringContaining('UPDATE and DELETE') },
    });
  expect(server.stderr).not.toContain('onceMaybeSettled');
}

/** Checks a user who may use the locks, but can't tell whether there are records of `once`. */
async function expectAlertOnlyIfNamed(address: string): Promise<void> {
  const unnamed = await bench.serve('--db', address);
  await stateAt(unnamed.url).toBe('absent');
  expect(await metrics(unnamed.url)).not.toMatch(/^pawl_once/m);
  const named = await bench.serve('--db', address, '--once-table', 'pawl_once');
  await expect.poll(() => metrics(named.url), SLOWLY).toContain('\npawl_once_up 0');
}

describe('a database user with few privileges (docs/monitoring.md)', () => {
  it.skipIf(!havePostgres())('on Postgres, gets a definite refusal when it settles a run', async () => {
    const place = await placeOn('Postgres');
    const [run] = await fail(place.address, 'charge');
    await expectRefusal(await place.reader(), run);
  });

  it.skipIf(!haveMysql())('on MySQL, gets that refusal too, and no alert without once', async () => {
    const place = await placeOn('MySQL', await started(new MysqlServer()));
    await bench.run('migrate', '--db', place.address);
    const [user, { address }] = await place.withoutRights();
    for (const table of ['entry', 'session', 'message', 'meta'])
      await askMysql(place.address, `GRANT SELECT, INSERT, UPDATE, DELETE ON pawl_${table} TO ${user}`);
    await expectAlertOnlyIfNamed(address);
    const [run] = await fail(place.address, 'charge');
    for (const each of [address, await place.reader()]) await expectRefusal(each, run);
    const { url } = await bench.serve('--once', place.address);
    await expect.poll(() => metrics(url), SLOWLY).toMatch(/^pawl_once_unknown_seconds \d{1,3}\.\d+$/m);
  });

  it.skipIf(!haveMongodb())('on MongoDB, gets that refusal too, and no alert without once', async () => {
    writeFileSync(bench.path('key'), 'abcdefgh', { mode: 0o600 });
    const { address } = await started(new MongodbReplicaSet(1, [`--keyFile=${bench.path('key')}`]));
    const as = (user: string) =>
      `${address.replace('//', `//${user}:secret@`)}${address.includes('?') ? '&' : '?'}authSource=admin`;
    await using first = new MongoClient(address);
    await first.db('admin').command({ createUser: 'root', pwd: 'secret', roles: ['root'] });
    await using root = new MongoClient(as('root'));
    const grants = {
      pawl_locks: ['find', 'insert', 'update', 'remove', 'changeStream'],
      pawl_once: ['find'],
    };
    for (const [collection, actions] of Object.entries(grants)) {
      const privileges = [{ resource: { db: 'test', collection }, actions }];
      await root.db('admin').command({ createRole: collection, privileges, roles: [] });
      await root.db('admin').command({ createUser: collection, pwd: 'secret', roles: [collection] });
    }
    await bench.run('migrate', '--db', as('root'));
    await expectAlertOnlyIfNamed(as('pawl_locks'));
    const [run] = await fail(as('root'), 'charge');
    for (const user of Object.keys(grants)) await expectRefusal(as(user), run);
  });
});

describe('settling runs', () => {
  it.skipIf(!havePostgres())(
    'uses two connections, however many requests wait for a locked table',
    async () => {
      const place = await placeOn('Postgres');
      const runs = await fail(place.address, ...Array.from({ length: 12 }, (_, i) => `charge-${i}`));
      const { url } = await bench.serve('--once', place.address);
      const db = place.db as Pool;
      const migration = await db.connect();
      await migration.query('BEGIN; LOCK TABLE pawl_once.pawl_once IN SHARE MODE');
      const settling = runs.map(({ key, run }) =>
        ask(url, 'POST', '/v1/once/settle', { key, run, happened: false }),
      );
      const blocked =
        "SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'";
      await expect.poll(async () => (await db.query(blocked)).rowCount, SLOWLY).toBeGreaterThanOrEqual(2);
      // This read goes through the same thread, so any settlements that had been let through are ahead of it.
      await stateAt(url).toBe('complete');
      const { rowCount } = await db.query(blocked);
      await migration.query('COMMIT');
      migration.release();
      expect(rowCount).toBe(2);
      expect(new Set((await Promise.all(settling)).map(({ status }) => status))).toEqual(new Set([200]));
    },
  );

  it("says that nothing was changed if it can't open the database", async () => {
    const { url, server } = await bench.serve('--once', bench.path('missing.db'));
    expect(await ask(url, 'POST', '/v1/once/settle', { key: 'k', run: 'r', happened: false })).toMatchObject({
      status: 503,
      body: { outcome: 'definite' },
    });
    expect(server.stderr).not.toContain('onceMaybeSettled');
  });
});

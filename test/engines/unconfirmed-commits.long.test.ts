import { setTimeout as sleep } from 'node:timers/promises';
import { MongoClient } from 'mongodb';
import { createPool } from 'mysql2/promise';
import pg from 'pg';
import { describe, expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { once, postgresOnceStore } from '../../src/once/index.ts';
import { requireAbsentStandby } from '../support/servers/absent-standby.ts';
import { haveMongodb } from '../support/servers/mongodb-server.ts';
import { MongodbTrio } from '../support/servers/mongodb-trio.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { PATIENT } from './expired-session-checks.ts';
import { ask, MYSQL_SERVERS } from './mysql/mysql-fixture.ts';

/*
 * Each store is configured to wait for a replica that never confirms. No call may report success until that setting is turned
 * off.
 */

const LONG = { ttlMs: 600_000 };

async function postgres() {
  const server = new PostgresServer();
  onTestFinished(() => server.stop());
  await server.start();
  const address = `postgres://postgres@127.0.0.1:${server.port}/postgres`;
  const admin = new pg.Pool({ connectionString: address }).on('error', () => {});
  const db = new pg.Pool({ connectionString: address, statement_timeout: 3000 }).on('error', () => {});
  onTestFinished(() => void Promise.all([admin.end(), db.end()]));
  await admin.query('CREATE TABLE payment (id int)');
  const WAITING = `FROM pg_stat_activity WHERE wait_event = 'SyncRep'`;
  return {
    address,
    db,
    pay: (tx) => tx.query('INSERT INTO payment VALUES (1)'),
    needReplica: (isNeeded) => requireAbsentStandby(admin, isNeeded),
    cancelWaits: () => admin.query(`SELECT pg_cancel_backend(pid) ${WAITING}`),
  };
}

const mysql =
  ({ kind, Server }) =>
  async () => {
    const side = kind === 'MySQL' ? 'source' : 'master';
    const server = new Server([kind === 'MySQL' ? '--plugin-load-add=semisync_source.so' : '--log-bin=log']);
    onTestFinished(() => server.stop());
    await server.start();
    const { address } = server;
    const db = createPool(address);
    onTestFinished(() => void db.end().catch(() => {}));
    await ask(address, 'CREATE TABLE payment (id int)', `SET GLOBAL rpl_semi_sync_${side}_timeout = 3600000`);
    return {
      address,
      db,
      pay: (tx) => tx.query('INSERT INTO payment VALUES (1)'),
      needReplica: (isNeeded) =>
        ask(address, `SET GLOBAL rpl_semi_sync_${side}_enabled = ${Number(isNeeded)}`),
    };
  };

async function mongodb() {
  const trio = new MongodbTrio();
  onTestFinished(() => trio.stop());
  await trio.start();
  const db = new MongoClient(trio.address(), { w: 1 });
  onTestFinished(() => db.close());
  const payments = await db.db().createCollection('payment');
  return {
    address: trio.address(),
    db,
    pay: (session) => payments.insertOne({}, { session }),
    async needReplica(isNeeded) {
      await trio.cutOff(isNeeded);
      // A request of a secondary that is under way still fetches writes.
      const write = () => payments.insertOne({}, { writeConcern: { w: 'majority', wtimeoutMS: 2000 } });
      if (isNeeded) await expect.poll(() => write().catch(({ code }) => code), PATIENT).toBe(64);
    },
  };
}

const STORES = [
  ...(havePostgres() ? [['Postgres', postgres]] : []),
  ...MYSQL_SERVERS.map((each) => [each.kind, mysql(each)]),
  ...(haveMongodb() ? [['MongoDB', mongodb]] : []),
];

async function client(where) {
  const pawl = await connect(where);
  onTestFinished(() => pawl.close());
  return pawl;
}

/** Notes the names of the calls that succeed. */
function successes(calls: Record<string, Promise<unknown>>): string[] {
  const names: string[] = [];
  for (const [name, call] of Object.entries(calls))
    call.then(
      () => names.push(name),
      () => {},
    );
  return names;
}

describe('a commit that no replica has confirmed', { timeout: 300_000 }, () => {
  it.each(STORES)('S9: is not reported as a grant or as a committed transaction: %s', async (_, start) => {
    const { address, db, pay, needReplica } = await start();
    const [single, holder, waiter, exporter, resumer] = await Promise.all(
      [1, 2, 3, 4, 5].map(() => client(address)),
    );
    const held = await holder.acquire('passed on', LONG);
    const waiting = waiter.acquire('passed on', LONG);
    await expect.poll(async () => (await holder.inspect('passed on')).waiting, PATIENT).toBe(1);
    const exported = await (await exporter.acquire('exported', LONG)).export();
    for (const [i, each] of [single, resumer].entries()) await each.acquire(`keeps the session ${i}`, LONG);
    const inMemory = await client(memoryEngine());
    await inMemory.transaction('payment', db, pay);
    await needReplica(true);

    const limited = await inMemory.acquire('payment', { maxHoldMs: 2000 });
    const paying = limited.transaction(db, pay);
    held.release().catch(() => {});
    const confirmed = successes({
      acquire: single.acquire('free', { ...LONG, waitMs: 60_000 }),
      waiting,
      resume: resumer.resume(exported),
      paying,
    });
    // The engine gives up a statement after 5 s, and the client then asks again.
    await sleep(9000);
    expect(confirmed).toEqual([]);

    await needReplica(false);
    await paying.catch((error) => expect(error.message).toMatch(/maxHoldMs|may or may not have been saved/));
    await single.acquire('later', LONG);
  });

  it.runIf(havePostgres())(
    'S9: is not reported as a grant if an operator cancels its wait, even with warnings off',
    async () => {
      const { address, db, needReplica, cancelWaits } = await postgres();
      await db.query('ALTER ROLE postgres SET client_min_messages = error');
      const pawl = await client(address);
      await pawl.acquire('keeps the session', LONG);
      await needReplica(true);
      const confirmed = successes({ acquire: pawl.acquire('free', LONG) });
      let cancels = 0;
      await expect.poll(async () => (cancels += (await cancelWaits()).rowCount), PATIENT).toBeGreaterThan(1);
      expect(confirmed).toEqual([]);
      await needReplica(false);
    },
  );

  it.runIf(havePostgres()).each(['Pool', 'Client'])(
    'makes once fail rather than start an operation or confirm a result, if an operator cancels its wait: %s',
    async (kind) => {
      const { address, db, needReplica, cancelWaits } = await postgres();
      await db.query('ALTER ROLE postgres SET client_min_messages = error');
      const own = new pg[kind]({ connectionString: address }).on('error', () => {});
      onTestFinished(() => own.end());
      if (kind === 'Client') await own.connect();
      const store = postgresOnceStore(own);
      const effects = [];
      // A short keepMs ends the wait for the standby, after several attempts.
      const options = { onCrash: 'refuse', keepMs: 3000, onUnrecorded() {} };
      const pay = (key, effect = () => effects.push(key)) => once(store, key, effect, options);
      await pay('first');
      const operator = setInterval(() => cancelWaits().catch(() => {}), 500);
      onTestFinished(() => clearInterval(operator));

      await expect(pay('under way', () => needReplica(true))).rejects.toMatchObject({
        code: 'PAWL_ONCE_UNRECORDED',
      });
      await expect(pay('second')).rejects.toMatchObject({
        code: 'PAWL_ENGINE_UNAVAILABLE',
        message: expect.stringContaining('standby'),
      });
      expect(effects).toEqual(['first']);
      await needReplica(false);
      await expect.poll(() => pay('second').catch(() => {}), PATIENT).toBe(2);
    },
  );
});

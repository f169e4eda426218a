/** The statements and commits that concurrent calls of `onceStore` share on Postgres. */

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { once } from '../../src/once/index.ts';
import { ownSender } from '../../src/once/postgres/sender.ts';
import { StatementQueue } from '../../src/once/statement-queue.ts';
import { systemClock } from '../../src/runtime/clock.ts';
import { Gateway } from '../engines/gateway.ts';
import { requireAbsentStandby } from '../support/servers/absent-standby.ts';
import { havePgBouncer, havePgpool, PgBouncer, Pgpool } from '../support/servers/postgres-poolers.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { burstContract, keysOf, payments, REFUSE } from './bursts.ts';

const urlAt = ({ port }) => `postgres://postgres@127.0.0.1:${port}/postgres`;
const PATIENT = { timeout: 30_000 };

describe.skipIf(!havePostgres())('once on Postgres, in a burst', { timeout: 120_000 }, () => {
  const server = new PostgresServer(['fsync = off', 'autovacuum = off', 'synchronous_commit = off']);
  let admin: pg.Pool;
  const url = () => urlAt(server);
  const ask = async (text: string) => Object.values((await admin.query(text)).rows[0])[0];
  beforeAll(async () => {
    await server.start();
    admin = new pg.Pool({ connectionString: url(), options: '-c synchronous_commit=on' });
  }, 120_000);
  afterAll(() => admin.end().finally(() => server.stop()));

  async function gateway() {
    const started = await new Gateway(server.port).start();
    onTestFinished(() => started.stop());
    return started;
  }

  burstContract(url);

  it('O13: commits 16 results at a time', async () => {
    const { table, payAll } = await payments(url());
    await payAll(keysOf('order', 16));
    expect(await ask(`SELECT count(DISTINCT xmin::text) FROM ${table} WHERE key LIKE 'order%'`)).toBe('1');
  });

  it('sends the text of a start or result only once on each direct connection', async () => {
    const counting = await gateway();
    const { pay } = await payments(urlAt(counting));
    await pay('second');
    let sent = '';
    counting.onMessage = (data) => (sent += data);
    expect(await counting.roundTripsOf(() => pay('third'))).toBe(2);
    expect(sent).toContain('third');
    expect(sent).not.toContain('INSERT');
  });

  it("O3: doesn't send a result back to the call that has recorded it, but to one that comes too late", async () => {
    const counting = await gateway();
    const { store } = await payments(urlAt(counting));
    const [receipt, before] = [randomBytes(50_000).toString('hex'), counting.responseBytes];
    expect(await once(store, 'large', () => receipt, REFUSE)).toBe(receipt);
    expect(counting.responseBytes - before).toBeLessThan(1000);
    expect(await store.finish('large', 'true', undefined)).toBe(`"${receipt}"`);
  });

  it('O13: only fails the call whose key is too long', async () => {
    const { payAll } = await payments(url());
    const keys = ['a', randomBytes(3000).toString('hex'), 'z'];
    expect(await payAll(keys)).toEqual(['a', 'PAWL_FENCE_USAGE', 'z']);
  });

  it('O11, O13: only holds up the result whose row is locked', async () => {
    const { table, charged, pay, payAll } = await payments(url());
    const provider = Promise.withResolvers();
    const [locked, others] = [pay('locked', {}, provider.promise), payAll(['a', 'z'], {}, provider.promise)];
    await expect.poll(() => charged.length, PATIENT).toBe(3);
    const holder = await admin.connect();
    onTestFinished(() => holder.release(true));
    await holder.query(`BEGIN; SELECT FROM ${table} WHERE key = 'locked' FOR UPDATE`);
    provider.resolve();
    expect(await others).toEqual(['a', 'z']);
    await holder.query('ROLLBACK');
    expect(await locked).toBe('locked');
  });

  it("O13: doesn't repeat the starts of a batch whose connection has broken", async () => {
    const { table, charged, payAll } = await payments(url());
    await admin.query(`CREATE FUNCTION hang_up() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN PERFORM pg_terminate_backend(pg_backend_pid()), pg_sleep(10); RETURN NEW; END';
      CREATE TRIGGER hang_up BEFORE INSERT ON ${table} FOR EACH ROW WHEN (NEW.key = 'z') EXECUTE FUNCTION hang_up()`);
    expect(await payAll(['a', 'z'])).toEqual(Array(2).fill('PAWL_ENGINE_UNAVAILABLE'));
    expect(charged).toEqual([]);
  });

  it('O7: leaves the connections on which it has found a read-only server', async () => {
    await admin.query('CREATE ROLE switched SUPERUSER LOGIN');
    const { store, payAll } = await payments(url().replace('postgres@', 'switched@'));
    await admin.query('ALTER ROLE switched SET default_transaction_read_only = on');
    await admin.query(
      "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE usename = 'switched'",
    );
    await expect.poll(() => store.list(), PATIENT).toEqual([]);
    await admin.query('ALTER ROLE switched RESET ALL');
    const options = { onCrash: 'repeat' };
    expect(await payAll(['a', 'b'], options)).toEqual(Array(2).fill('PAWL_ENGINE_UNAVAILABLE'));
    expect(await payAll(['a', 'b'], options)).toEqual(['a', 'b']);
  });

  it("doesn't let Postgres compile a trigger's query just because scans are discouraged", async () => {
    const { table, pay } = await payments(url());
    await admin.query(`CREATE TABLE seen_jit (setting text);
      CREATE FUNCTION note_jit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen_jit VALUES (current_setting('jit')); RETURN NEW; END $$;
      CREATE TRIGGER audit AFTER INSERT ON ${table} FOR EACH ROW EXECUTE FUNCTION note_jit()`);
    await pay('audited');
    expect(await ask('SELECT setting FROM seen_jit')).toBe('off');
  });

  it("doesn't scan a large table with a plan that it made for a tiny one", async () => {
    const { store, table, pay } = await payments(url());
    await admin.query(`VACUUM ANALYZE ${table}`);
    for (const key of keysOf('tiny', 10)) await pay(key);
    await admin.query(
      `INSERT INTO ${table} SELECT 'old-' || n, '@1', 1, 1, '1' FROM generate_series(1, 10000) n`,
    );
    for (const key of keysOf('large', 10)) await pay(key);
    // A backend reports its statistics when it exits.
    await store.close();
    const statistic = (name) =>
      ask(`SELECT ${name}::int FROM pg_stat_user_tables WHERE relname = '${table}'`);
    await expect.poll(() => statistic('n_tup_upd'), PATIENT).toBe(21);
    expect(await statistic('seq_tup_read')).toBeLessThan(10_000);
  });

  it('O1: only reads the marker under SERIALIZABLE, so that the starts of neighbouring keys do not conflict', async () => {
    const { table, payAll } = await payments(
      `${url()}?options=-c%20default_transaction_isolation%3Dserializable`,
    );
    await admin.query(
      `INSERT INTO ${table} SELECT 'old-' || n, '@1', 1, 1, '1' FROM generate_series(1, 10000) n`,
    );
    // Postgres remembers what a transaction has read for as long as an older one is open.
    const older = await admin.connect();
    onTestFinished(() => older.release(true));
    await older.query('BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT 1');
    expect(await payAll(['order-1', 'order-2'])).toEqual(['order-1', 'order-2']);
    const readPages = `SELECT count(DISTINCT page) FROM pg_locks WHERE mode = 'SIReadLock' AND relation = '${table}_pkey'::regclass`;
    expect(await ask(readPages)).toBe('1');
  });

  it('O1, O3: starts and replays nothing that the standby may lack, even if that wait is cancelled', async () => {
    const { charged, pay, payAll } = await payments(url());
    await pay('paid');
    await requireAbsentStandby(admin, true);
    onTestFinished(() => requireAbsentStandby(admin, false));
    const cancel =
      "SELECT count(pg_cancel_backend(pid))::int FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    for (const keys of [['paid'], keysOf('order', 10)]) {
      const results = payAll(keys, { onCrash: 'repeat' });
      expect(await Promise.race([results, sleep(300, 'waiting')])).toBe('waiting');
      await expect.poll(() => ask(cancel), PATIENT).toBe(1);
      expect(await results).toEqual(keys.map(() => 'PAWL_ENGINE_UNAVAILABLE'));
    }
    expect(charged).toEqual(['paid']);
  });

  it("O13: gives no call another's row if one is missing", async () => {
    const queue = new StatementQueue(systemClock, { connections: 1, starts: 1, abandons: true });
    const { write } = ownSender(() => admin.connect(), queue, true);
    const echo = (key) => write('starts', "SELECT key FROM concat(?::text) AS key WHERE key <> 'a'", [key]);
    expect(await Promise.all(['b', 'c'].map(echo))).toEqual([[{ answer: 'b' }], [{ answer: 'c' }]]);
    expect(await Promise.all(['a', 'b'].map(echo))).toEqual([[], []]);
  });

  describe.skipIf(!havePgBouncer())('behind PgBouncer', () => {
    const bouncer = new PgBouncer(server, ['default_pool_size = 2', 'server_round_robin = 1']);
    beforeAll(() => bouncer.start(), 120_000);
    afterAll(() => bouncer.stop());
    burstContract(() => urlAt(bouncer));

    it('leaves no prepared statement on a backend that it shares', async () => {
      await (await payments(urlAt(bouncer))).payAll(keysOf('order', 100));
      const client = new pg.Client(urlAt(bouncer));
      await client.connect();
      onTestFinished(() => client.end());
      for (const _ of [1, 2]) expect((await client.query('TABLE pg_prepared_statements')).rows).toEqual([]);
    });
  });
});

describe.skipIf(!havePgpool())('once on Postgres behind Pgpool, in a burst', { timeout: 120_000 }, () => {
  const pgpool = new Pgpool();
  beforeAll(() => pgpool.start(), 120_000);
  afterAll(() => pgpool.stop());
  burstContract(() => urlAt(pgpool));
});

import { Socket } from 'node:net';
import { Client } from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { TcpProxy } from '../../../packages/lab/src/torture/tcp-proxy.ts';
import { cancelStatement } from '../../../src/adapters/pg-cancel.ts';
import { open } from '../../../src/client/open.ts';
import { Pawl } from '../../../src/client/pawl.ts';
import { missesMessages } from '../../../src/engines/inboxes.ts';
import { memoryEngine } from '../../../src/engines/memory/index.ts';
import { LockNode } from '../../../src/node/lock-node.ts';
import { sleep, systemClock } from '../../../src/runtime/clock.ts';
import { havePgBouncer, PgBouncer } from '../../support/servers/postgres-poolers.ts';
import { PostgresServer } from '../../support/servers/postgres-server.ts';
import { PATIENT } from '../expired-session-checks.ts';
import { Gateway } from '../gateway.ts';
import { seeEachOther } from '../two-clients.ts';
import { PostgresFixture, put } from './postgres-fixture.ts';

describe.skipIf(!havePgBouncer())('Postgres behind PgBouncer', () => {
  const server = new PostgresServer();
  const pooler = new PgBouncer(server);
  const [direct, pooled] = [new PostgresFixture(server), new PostgresFixture(pooler)];
  beforeAll(() => server.start().then(() => pooler.start()), 60_000);
  afterAll(async () => {
    for (const each of [pooled, direct, pooler, server]) await each.stop();
  });

  it('S2, L2: locking and waiting work, and closing a client does not make PgBouncer close a server connection', async () => {
    const store = pooled.newStore();
    await seeEachOther(await store.open(), await store.open());
    for (let i = 0; i < 15; i += 1) {
      const engine = await store.open();
      const pawl = open(engine);
      await pawl.withLock('x', () => {});
      await pawl.close();
      await engine.close();
    }
    expect(pooler.log).not.toMatch(/S-0x.*closing/);
  }, 60_000);

  it.each([
    ['directly', undefined, false],
    ['in session mode', ['pool_mode = session'], false],
    ['in transaction mode', ['default_pool_size = 4'], true],
  ])(
    'S2, L3: a busy lock changes hands %s, and waiters only poll quickly if they must',
    async (how, settings, polls) => {
      const own = settings && new PgBouncer(server, settings);
      const fixture = new PostgresFixture(own ?? server);
      onTestFinished(() => fixture.stop().then(() => own?.stop()));
      await own?.start();
      const store = fixture.newStore(how.replaceAll(' ', '_'));
      const engines = [await store.open(), await store.open(), await store.open()];
      // Neither the regular poll nor a renewal would find a grant before the test times out.
      const [pollMs, ttlMs] = [600_000, 3_600_000];
      let [running, overlaps] = [0, 0];
      const work = async () => {
        overlaps += running++;
        await sleep(systemClock, 30);
        running -= 1;
      };
      const loop = async (engine) => {
        await using pawl = new Pawl(new LockNode(engine, { pollMs, isPrivate: true }));
        for (let round = 0; round < 10; round += 1)
          await pawl.withLock(round < 5 ? 'x' : ['x', 'y'], { ttlMs }, work);
      };
      await Promise.all(engines.map(loop));
      expect(overlaps).toBe(0);
      expect(engines.map(missesMessages)).toEqual([polls, polls, polls]);
    },
  );

  it('S2: free locks leave no prepared statement on the connection that all clients share', async () => {
    const store = pooled.newStore();
    for (const pawl of [open(await store.open()), open(await store.open())]) {
      for (let i = 0; i < 5; i += 1) await pawl.withLock('x', () => {});
      await pawl.close();
    }
    expect((await store.admin.query('SELECT name FROM pg_prepared_statements')).rows).toEqual([]);
  }, 60_000);

  it('leaves a slow cancel request open, because hanging up makes PgBouncer 1.18 exit', async () => {
    const network = new TcpProxy(server.port);
    const distant = new PgBouncer({ port: await network.listen() });
    onTestFinished(() => distant.stop().then(() => network.close()));
    await distant.start();
    const client = new Client({ host: '127.0.0.1', port: distant.port, user: 'postgres' }).on(
      'error',
      () => {},
    );
    await client.connect();
    onTestFinished(() => client.end());
    await client.query('BEGIN');

    network.set('stall');
    const socket = new Socket();
    await cancelStatement(client, () => socket, systemClock);
    // If this process stalls, the time can run out before the request is sent.
    expect(socket.destroyed).toBe(socket.bytesWritten === 0);
    network.set('pass');
    await expect.poll(() => socket.destroyed).toBe(true);
    expect((await client.query('ROLLBACK')).command).toBe('ROLLBACK');
  });

  it('L5: a statement that waits too long for a row lock is cancelled on the server', async () => {
    const store = pooled.newStore();
    const engine = await store.open();
    await engine.commit([put('x')]);
    const admin = direct.connect();
    const blocker = await admin.connect();
    await blocker.query(`BEGIN; SELECT FROM ${store.schema}.entry FOR UPDATE`);
    await expect(engine.commit([put('x')])).rejects.toMatchObject({ outcome: 'indefinite' });
    await expect
      .poll(async () => (await admin.query('SELECT FROM pg_locks WHERE NOT granted')).rowCount, PATIENT)
      .toBe(0);
    blocker.release(true);
  }, 60_000);

  it('L1: a client releases its lock although PgBouncer accepts no more clients', async () => {
    const small = new PgBouncer(server, ['max_client_conn = 3']);
    const behind = new PostgresFixture(small);
    onTestFinished(() => behind.stop().then(() => small.stop()));
    await small.start();
    const store = direct.newStore('few_clients');
    const engine = await store.open(undefined, behind.connect({ idleTimeoutMillis: 50 }));
    const pawl = open(engine);
    const lease = await pawl.acquire('x', { ttlMs: 600_000 });
    await engine.keepAlive(['opens the connection for renewals']);
    const [others, taken] = [behind.connect(), []];
    await expect.poll(async () => taken.push(await others.connect()), PATIENT).toBe(2);
    await lease.release().finally(() => taken.map((client) => client.release()));
    expect((await pawl.inspect('x')).holders).toEqual([]);
    await pawl.close();
  }, 60_000);

  describe('when a transaction has the only connection to the server', () => {
    const HANG = 'SELECT pg_sleep(600)';
    const LIMITS = { maxIdleMs: 600_000 };

    /** A pool behind PgBouncer, and the messages that its connections send. */
    async function watched() {
      const gateway = await new Gateway(pooler.port).start();
      const sent: Buffer[] = [];
      gateway.onMessage = (data) => sent.push(data);
      const [pool, pawl] = [pooled.connect({ port: gateway.port }), open(memoryEngine())];
      onTestFinished(() => pawl.close().then(() => gateway.stop()));
      await pool.query('DROP SCHEMA IF EXISTS pawl_fence CASCADE');
      await pawl.transaction('invoice', pool, (tx) =>
        tx.query('CREATE TABLE IF NOT EXISTS invoice (total int); TRUNCATE invoice'),
      );
      const totals = async () =>
        (await pawl.transaction('invoice', pool, (tx) => tx.query('TABLE invoice'))).rows;
      return { pool, pawl, sent, totals };
    }
    const isCancelRequest = (data: Buffer) => data.length === 16 && data.readInt32BE(4) === 80877102;

    it.each([
      ['awaits a statement that hangs', (tx) => tx.query(HANG)],
      ['returns while a statement hangs', (tx) => void tx.query(HANG).catch(() => {})],
      [
        'throws while a statement hangs',
        (tx) => {
          tx.query(HANG).catch(() => {});
          throw new Error('The callback has failed.');
        },
      ],
    ])('H3: maxHoldMs rolls back a callback that %s, and closes the connection', async (_, hang) => {
      const { pool, pawl, sent, totals } = await watched();
      const lease = await pawl.acquire('invoice', { maxHoldMs: 2500 });
      const work = (tx) => tx.query('INSERT INTO invoice VALUES (1)').then(() => hang(tx));
      const failure = lease.transaction(pool, work, LIMITS).catch((error) => error);
      expect(await totals()).toEqual([]);
      expect(await failure).toMatchObject({ message: expect.stringMatching(/maxHoldMs|has failed/) });
      expect(sent.some(isCancelRequest)).toBe(true);
      // After a ROLLBACK, a late cancel request could hit the next user of the server's connection.
      expect(sent.filter((data) => data.includes('ROLLBACK'))).toEqual([]);
    });

    it('H3: maxHoldMs sends no cancel request once the COMMIT is on its way', async () => {
      const { pool, pawl, sent, totals } = await watched();
      await pool.query(`CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(4); RETURN NULL; END';
        CREATE CONSTRAINT TRIGGER slow AFTER INSERT ON invoice INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.total = 2) EXECUTE FUNCTION slow()`);
      const lease = await pawl.acquire('invoice', { maxHoldMs: 2500 });
      await lease.transaction(pool, (tx) => tx.query('INSERT INTO invoice VALUES (2)'), LIMITS);
      expect(await totals()).toEqual([{ total: 2 }]);
      expect(sent.some(isCancelRequest)).toBe(false);
    });
  });
});

import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, it } from 'vitest';
import { HUNG_AFTER_MS } from '../../../src/engines/hung-renewal.ts';
import { SimulatedClock } from '../../../src/testing/index.ts';
import { Gateway } from '../gateway.ts';
import { MYSQL_SERVERS, MysqlFixture } from './mysql-fixture.ts';

const RENEWAL = /SET due_ms = GREATEST/;
const ALIVE = new Set(['a']);

describe.concurrent.each(MYSQL_SERVERS)('a renewal on $kind that has no connection yet', ({ Server }) => {
  const server = new Server();
  const mysql = new MysqlFixture(server);
  beforeAll(() => server.start(), 600_000);
  afterAll(() => mysql.close().then(() => server.stop()));

  /** An engine behind a gateway, with the session `a`. Like a holder's engine, it polls for messages at each renewal. */
  async function start(onTestFinished, { delayMs = 0, clock = undefined } = {}) {
    const gateway = await new Gateway(server.port, delayMs).start();
    const { open, prefix } = mysql.newStore();
    await (await open()).close();
    const engine = await open({
      // The tests read what passes the gateway.
      client: `${server.address.replace(`:${server.port}`, `:${gateway.port}`)}?ssl=false`,
      clock,
    });
    onTestFinished(() => gateway.stop().then(() => engine.close()));
    await engine.openSession('a', 600_000);
    engine.subscribe('inbox', () => {});
    const sent = [];
    gateway.onMessage = (data) => sent.push(String(data));
    const renewals = () => sent.filter((text) => RENEWAL.test(text)).length;
    return { engine, gateway, prefix, sent, renewals };
  }

  it('C10: succeeds if the database user may open no more connections', async ({ expect }) => {
    await mysql.ask("CREATE USER app@'127.0.0.1'", "GRANT ALL ON test.* TO app@'127.0.0.1'");
    const { open } = mysql.newStore();
    await open();
    await mysql.ask("ALTER USER app@'127.0.0.1' WITH MAX_USER_CONNECTIONS 1");
    const engine = await open({ client: server.address.replace('root', 'app') });
    await engine.openSession('a', 600_000);
    await expect.poll(() => engine.keepAlive(['a'])).toEqual(ALIVE);
  });

  it('C10: succeeds on a slow link, where the open connection is busy for long', async ({
    expect,
    onTestFinished,
  }) => {
    const { engine, gateway } = await start(onTestFinished, { delayMs: 200 });
    gateway.resetsNewConnections = true;
    await expect.poll(() => engine.keepAlive(['a']), { interval: 500 }).toEqual(ALIVE);
  });

  it.for([
    { login: 'quick', isSlow: false },
    { login: 'slow', isSlow: true },
  ])(
    'U1: opens one connection and sends no extra statement if its login is $login',
    async ({ isSlow }, context) => {
      const { expect, onTestFinished } = context;
      // This clock only moves when the test says so, so a stall can't look like a slow login.
      const clock = new SimulatedClock();
      const { engine, gateway, sent, renewals } = await start(onTestFinished, { clock });
      const login = Promise.withResolvers();
      if (isSlow) gateway.newConnectionsWaitFor = login.promise;
      const first = engine.keepAlive(['a']);
      await expect.poll(() => gateway.connections).toBe(2);
      if (isSlow) await clock.advance(250);
      expect(await first).toEqual(ALIVE);
      login.resolve();
      await expect.poll(() => sent.some((text) => text.includes('GET_LOCK'))).toBe(true);
      for (let i = 0; i < 3; i += 1) expect(await engine.keepAlive(['a'])).toEqual(ALIVE);
      expect({ connections: gateway.connections, renewals: renewals() }).toEqual({
        connections: 2,
        renewals: 4,
      });
      expect(sent.filter((text) => text.includes('DO 0'))).toEqual([]);
    },
  );

  it("U1: doesn't make the other calls open a connection in place of the borrowed one", async (context) => {
    const { expect, onTestFinished } = context;
    const clock = new SimulatedClock();
    const { engine, gateway, prefix, renewals } = await start(onTestFinished, { clock });
    const listFour = () => Promise.all([1, 2, 3, 4].map((i) => engine.list(`${i}`, 1)));
    await listFour();
    // The renewal's login hangs, and then a locked row keeps it on the borrowed connection.
    const blocker = await mysql.connect();
    await blocker.query('START TRANSACTION');
    await blocker.query(`SELECT id FROM ${prefix}session FOR UPDATE`);
    gateway.newConnectionsWaitFor = new Promise(() => {});
    engine.keepAlive(['a']).catch(() => {});
    await expect.poll(() => gateway.connections).toBe(5);
    gateway.newConnectionsWaitFor = undefined;
    await clock.advance(250);
    await expect.poll(renewals).toBe(1);
    await listFour();
    await blocker.query('COMMIT');
    expect(gateway.connections).toBe(5);
  });

  it("C2: doesn't let calls pile up behind a connection that a failover has silenced", async (context) => {
    const { expect, onTestFinished } = context;
    const clock = new SimulatedClock();
    const { engine, gateway } = await start(onTestFinished, { clock });
    gateway.dropInSilence();
    gateway.resetsNewConnections = true;
    engine.list('takes the silent connection', 1).catch(() => {});
    let hasFailed = false;
    engine.list('waits for it', 1).catch(() => (hasFailed = true));
    await expect.poll(() => clock.advance(50).then(() => hasFailed)).toBe(true);
    // The clock now stands still, so a call that waited would never end.
    await expect(engine.keepAlive(['a'])).rejects.toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
    await expect(engine.list('x', 1)).rejects.toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
  });

  it('C2: leaves the connection of its repeat to the read that follows', async ({
    expect,
    onTestFinished,
  }) => {
    const clock = new SimulatedClock();
    const { engine, gateway } = await start(onTestFinished, { clock });
    gateway.dropInSilence();
    gateway.newConnectionsWaitFor = new Promise(() => {});
    const renewed = engine.keepAlive(['a']);
    await expect.poll(() => gateway.connections).toBe(2);
    gateway.newConnectionsWaitFor = undefined;
    await clock.advance(HUNG_AFTER_MS);
    expect(await renewed).toEqual(ALIVE);
    await engine.list('x', 1);
    expect(gateway.connections).toBe(3);
  });

  it.for([
    { fault: 'hang', setting: 'hangsNewConnections' },
    { fault: 'are reset', setting: 'resetsNewConnections' },
  ])(
    'C2: never uses a connection that a failover has silenced, even while new ones $fault',
    async ({ setting }, { expect, onTestFinished }) => {
      const { engine, gateway, renewals } = await start(onTestFinished);
      await Promise.all([1, 2, 3, 4].map((i) => engine.list(`${i}`, 1)));
      gateway.dropInSilence();
      gateway[setting] = true;
      // Let the responses arrive that had already passed the gateway.
      await sleep(100);
      await expect(engine.keepAlive(['a'])).rejects.toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
      expect(renewals()).toBe(0);
      gateway[setting] = false;
      expect(await engine.keepAlive(['a'])).toEqual(ALIVE);
    },
  );
});

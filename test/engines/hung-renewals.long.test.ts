import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { HUNG_AFTER_MS } from '../../src/engines/hung-renewal.ts';
import { PostgresDatabase } from '../support/servers/postgres-database.ts';
import { havePostgres } from '../support/servers/postgres-server.ts';
import { Gateway } from './gateway.ts';
import { MYSQL_SERVERS, MysqlFixture } from './mysql/mysql-fixture.ts';
import { PostgresFixture, put } from './postgres/postgres-fixture.ts';

const SESSIONS = ['a', 'b', 'c'];

async function gatewayTo(port: number): Promise<Gateway> {
  const gateway = await new Gateway(port).start();
  onTestFinished(() => gateway.stop());
  return gateway;
}

/** All connections have answered a moment ago, so the engine has no reason to test them before it uses them. */
async function renewsAfterSilentDrop(engine, gateway: Gateway): Promise<void> {
  await Promise.all(SESSIONS.map((id) => engine.openSession(id, 600_000)));
  await engine.keepAlive(SESSIONS);
  gateway.dropInSilence();
  for (let round = 0; round < 2; round += 1) {
    const renewed = await Promise.all(SESSIONS.map((id) => engine.keepAlive([id])));
    expect(renewed).toEqual(SESSIONS.map((id) => new Set([id])));
  }
  // A renewal also reads the session's requests, which must not hang on a dropped connection either.
  expect(await engine.list('x', 1)).toEqual([]);
  expect(await engine.commit([put('x', 'a')])).toMatchObject([{ kind: 'committed' }]);
}

/** Only the connection for renewals is dropped. The repeat can't open a new one, but the idle connections still work. */
async function worksWhileRepeatConnects(engine, gateway: Gateway, renewal: RegExp): Promise<void> {
  await Promise.all(SESSIONS.map((id) => engine.openSession(id, 600_000)));
  await engine.keepAlive(SESSIONS);
  await Promise.all(SESSIONS.map((id) => engine.list(id, 1)));
  const before = gateway.connections;
  let renewals = 0;
  gateway.hangsNewConnections = true;
  gateway.dropsAt = (data) => renewal.test(String(data)) && ++renewals === 1;
  engine.keepAlive(SESSIONS).catch(() => {});
  await expect.poll(() => gateway.connections).toBeGreaterThan(before);
  await sleep(250);
  expect(await Promise.all([engine.commit([put('x', 'a')]), engine.list('y', 1)])).toMatchObject([
    [{ kind: 'committed' }],
    [],
  ]);
}

describe.skipIf(!havePostgres())('a renewal that hangs on Postgres', () => {
  const database = new PostgresDatabase();
  const postgres = new PostgresFixture(database);
  beforeAll(() => database.create());
  afterAll(() => postgres.stop());

  it.each([3, 4, 5])('C2: succeeds if a gateway has dropped a pool of %i connections', async (max) => {
    const gateway = await gatewayTo(database.port);
    const engine = await postgres.newStore().open(undefined, postgres.connect({ port: gateway.port, max }));
    await Promise.all([1, 2, 3, 4, 5].map((i) => engine.openSession(`warm ${i}`, 600_000)));
    await renewsAfterSilentDrop(engine, gateway);
  });

  it('U1: leaves the idle connections to other calls while its retry is connecting', async () => {
    const gateway = await gatewayTo(database.port);
    const engine = await postgres
      .newStore()
      .open(undefined, postgres.connect({ port: gateway.port, max: 5 }));
    await worksWhileRepeatConnects(engine, gateway, /renew/);
  });

  /** An engine with the session `a`. Each renewal keeps its row locked for a while, as on a slow disk, and notes its connection. */
  async function withSlowRenewals(max = 5) {
    const { open, admin, schema } = postgres.newStore();
    const user = `${database.name}_${schema}`;
    await admin.query(`CREATE ROLE ${user} LOGIN; GRANT CREATE ON DATABASE ${database.name} TO ${user}`);
    const engine = await open(undefined, postgres.connect({ user, max }));
    await engine.openSession('a', 600_000);
    await engine.keepAlive(['a']);
    await admin.query(`CREATE TABLE ${schema}.renewal (pid int);
      CREATE FUNCTION ${schema}.slow() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS
        'BEGIN INSERT INTO ${schema}.renewal SELECT pg_backend_pid() FROM pg_sleep(${(2.2 * HUNG_AFTER_MS) / 1000}); RETURN NULL; END';
      CREATE TRIGGER slow AFTER UPDATE ON ${schema}.session FOR EACH ROW EXECUTE FUNCTION ${schema}.slow()`);
    const renewals = async () => (await admin.query(`TABLE ${schema}.renewal`)).rows;
    return { engine, admin, user, renewals };
  }

  it('C2: succeeds if it is only slow, even though the retry finds the session row locked', async () => {
    const { engine } = await withSlowRenewals();
    expect(await engine.keepAlive(['a'])).toEqual(new Set(['a']));
  });

  it('C2: keeps its connection, which may be the only one that a full server allows', async () => {
    const { engine, admin, user, renewals } = await withSlowRenewals();
    await admin.query(`ALTER ROLE ${user} CONNECTION LIMIT 0`);
    for (let i = 0; i < 2; i += 1) expect(await engine.keepAlive(['a'])).toEqual(new Set(['a']));
    const [first, second] = await renewals();
    expect(second).toEqual(first);
  });

  it.each([2, 3, 5])('U1: a pool of %i keeps an idle connection if no new one can log in', async (max) => {
    const { engine, admin, user } = await withSlowRenewals(max);
    await engine.commit([put('before', 'a')]);
    await admin.query(`ALTER ROLE ${user} NOLOGIN`);
    expect(await engine.keepAlive(['a'])).toEqual(new Set(['a']));
    expect(await engine.commit([put('after', 'a')])).toMatchObject([{ kind: 'committed' }]);
  });
});

describe.each(MYSQL_SERVERS)('a renewal that hangs on $kind', ({ Server }) => {
  const server = new Server();
  const mysql = new MysqlFixture(server);
  beforeAll(() => server.start(), 600_000);
  afterAll(() => mysql.close().then(() => server.stop()));

  it('C2: succeeds on another connection if a gateway has dropped all connections', async () => {
    const gateway = await gatewayTo(server.port);
    const client = server.address.replace(`:${server.port}`, `:${gateway.port}`);
    await renewsAfterSilentDrop(await mysql.newStore().open({ client }), gateway);
  });

  it('U1: leaves the idle connections to other calls while its retry is connecting', async () => {
    const gateway = await gatewayTo(server.port);
    const client = server.address.replace(`:${server.port}`, `:${gateway.port}`);
    const engine = await mysql.newStore().open({ client: `${client}?ssl=false` });
    await worksWhileRepeatConnects(engine, gateway, /SET due_ms = GREATEST/);
  });

  it('C2: keeps its connection, which may be the only one that a full server allows', async () => {
    const { open, prefix } = mysql.newStore();
    const [engine, blocker] = [await open(), await mysql.connect()];
    await engine.openSession('a', 600_000);
    await engine.keepAlive(['a']);
    const [[{ most }]] = await blocker.query('SELECT @@max_connections AS most');
    // The server has a lowest value for this setting, and keeps one more connection for administrators.
    await blocker.query('SET GLOBAL max_connections = 10');
    onTestFinished(() => blocker.query(`SET GLOBAL max_connections = ${most}`));
    while (await mysql.connect().catch(() => undefined));
    await blocker.query('START TRANSACTION');
    await blocker.query(`SELECT id FROM ${prefix}session FOR UPDATE`);
    const renewed = engine.keepAlive(['a']);
    await sleep(1.5 * HUNG_AFTER_MS);
    await blocker.query('COMMIT');
    expect(await renewed).toEqual(new Set(['a']));
    expect(await engine.keepAlive(['a'])).toEqual(new Set(['a']));
  });
});

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createConnection, createPool } from 'mysql2/promise';
import pg from 'pg';
import postgres from 'postgres';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { handleOf } from '../../src/adapters/list.ts';
import { connect } from '../../src/index.ts';
import { haveMongodb } from '../support/servers/mongodb-server.ts';
import { haveMysql } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { startMongodb, startMysql, startRedis } from '../support/servers/tls-servers.ts';
import { CELLS } from './cells.ts';
import { checkCertificate, newTlsSettings } from './client-certificates.ts';
import { HOST } from './databases/database.ts';
import { relayTo } from './databases/relay.ts';
import { eventually } from './eventually.ts';
import { inBun } from './run-in-bun.ts';

/* Pawl opens its own connections with the application's settings, and some drivers change the objects that they are given. */

const DEMANDING = { needsCertificate: true };

async function postgresWithUser() {
  const server = new PostgresServer(['fsync = off', 'max_connections = 300']);
  await server.start();
  const admin = postgres({ host: HOST, port: server.port, user: 'postgres' });
  await admin`CREATE ROLE app LOGIN`;
  await admin`CREATE DATABASE test OWNER app`;
  await admin.end();
  await server.useTls(DEMANDING);
  return server;
}

async function mysqlWithUser() {
  const server = await startMysql({ verifiesCertificates: true });
  const admin = await createConnection({
    host: HOST,
    port: server.port,
    user: 'root',
    multipleStatements: true,
  });
  await admin.query('CREATE USER app REQUIRE X509; GRANT ALL ON test.* TO app');
  await admin.end();
  return server;
}

/** Tests each library of a database. @param more adds tests, and gets a function that returns the server's port */
function describeDatabase(database: string, have: () => boolean, start, more = (_port) => {}) {
  describe.skipIf(!have())(`a client certificate on ${database}`, () => {
    let [server, folder] = [];
    const port = () => server.tlsPort ?? server.port;
    beforeAll(async () => {
      folder = await mkdtemp(join(tmpdir(), 'pawl-tls-'));
      server = await start(folder);
    }, 600_000);
    afterAll(() => Promise.all([server?.stop(), rm(folder, { recursive: true })]));

    const cells = CELLS.filter((cell) => cell.database === database && !cell.lacks.reconnection);
    // MongoDB's cells share their locks' collections. On a busy machine, they keep each other waiting until a commit is still
    // running when its client closes, and driver 6.0 then has an unhandled rejection.
    it.for(cells)(
      'still lets $library connect after Pawl has used it',
      { concurrent: database !== 'MongoDB' },
      async ({ library, isInBun }) => {
        const cell = { library, database, port: port() };
        await (isInBun ? inBun('client-certificates.ts', JSON.stringify(cell)) : checkCertificate(cell));
      },
    );
    more(port);
  });
}

describeDatabase('Postgres', havePostgres, postgresWithUser, (port) => {
  const settings = (ssl, via = port()) => ({ host: HOST, port: via, user: 'app', database: 'test', ssl });

  it.each([
    ['frozen', Object.freeze],
    ['shared with a pg pool, which hides their key', (ssl) => new pg.Pool(settings(ssl))],
  ])("works for the locks if postgres.js's settings are %s", async (_, change) => {
    const ssl = newTlsSettings();
    change(ssl);
    await using pawl = await connect(postgres(settings(ssl)));
    expect(await pawl.withLock('a', () => 'ran')).toBe('ran');
  });

  it("works for the locks after it is renewed in postgres.js's settings", async () => {
    const [ssl, relay] = [newTlsSettings(), await relayTo(port())];
    onTestFinished(() => void relay.close());
    await using pawl = await connect(postgres(settings(ssl, relay.port)), { log() {} });
    Object.assign(ssl, { cert: undefined, key: undefined });
    relay.cut();
    await eventually(() => expect(pawl.inspect('a')).rejects.toThrow(/certificate/));
    Object.assign(ssl, newTlsSettings());
    expect(await eventually(() => pawl.withLock('a', () => 'ran'))).toBe('ran');
  });

  it("still works after Pawl has opened a second connection with a pg Client's settings", async () => {
    const shared = settings(newTlsSettings());
    for (const _ of ['first', 'second']) {
      const client = new pg.Client(shared);
      await client.connect();
      onTestFinished(() => client.end());
      expect(await handleOf(client).spare((run) => run('SELECT 1'))).toMatchObject({ rowCount: 1 });
    }
  });
});

describeDatabase('MySQL', haveMysql, mysqlWithUser, (port) => {
  it.each([
    ['pool', createPool, (db) => db.pool.config.connectionConfig],
    ['connection', createConnection, (db) => db.config],
  ])(
    'leaves the settings of a mysql2 %s unchanged when Pawl opens a second one',
    async (_, open, settingsOf) => {
      const db = await open({ host: HOST, port: port(), user: 'app', ssl: newTlsSettings() });
      onTestFinished(() => db.end());
      const before = Object.entries(settingsOf(db));
      await handleOf(db).spare((run) => run('DO 0'));
      expect(before.filter(([name, value]) => settingsOf(db)[name] !== value).map(([name]) => name)).toEqual(
        [],
      );
    },
  );
});

describeDatabase('MongoDB', haveMongodb, (folder) => startMongodb(folder, DEMANDING));
describeDatabase('Redis', haveRedis, () => startRedis(DEMANDING));

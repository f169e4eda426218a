/** A connection string must mean the same to everything in Pawl that opens one, with the latest and the oldest drivers. */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import mysql2 from 'mysql2/promise';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { pgOpener } from '../../src/engines/postgres/opener.ts';
import { gotNoConnection } from '../../src/once/store-failures.ts';
import { Gateway } from '../engines/gateway.ts';
import { ClosingRelay } from '../support/closing-relay.ts';
import { OpeningRelay } from '../support/opening-relay.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { pem } from '../support/servers/tls-servers.ts';
import { LEAN } from './databases/mysql.ts';

/** One entrance for each kind of pool or connection that Pawl opens. */
const KINDS = ['locks', 'onceStore', 'pawl fence report'];
const ALL = [...KINDS, 'pawl migrate', 'pawl engines', 'pawl once ls', 'pawl ls'];
const DRIVERS = [
  ['the latest driver', ''],
  ['the oldest driver', '-oldest'],
];

const each = (names: string[], result: unknown) => Object.fromEntries(names.map((name) => [name, result]));

async function use(url: string, suffix: string, names: string[], env = {}) {
  const args = [join(import.meta.dirname, 'entrances.ts'), url, suffix, ...names];
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    env: { ...process.env, ...env },
    timeout: 50_000,
  });
  return JSON.parse(stdout);
}

/** A gateway in front of a server. `hasSeen` tells whether a client has sent a text unencrypted. */
async function watch(server: { port: number }) {
  const gateway = await new Gateway(server.port).start();
  onTestFinished(() => gateway.stop());
  const sent = [];
  gateway.onMessage = (data) => sent.push(data);
  return { port: gateway.port, hasSeen: (text: string) => sent.some((data) => data.includes(text)) };
}

/** A server of ours that isn't a database. @returns its port */
async function listen(serve): Promise<number> {
  const server = createServer((socket) => serve(socket.on('error', () => {})));
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  return server.address().port;
}

/** The alert "protocol version", with which a server that only has TLS 1.1 ends a handshake. */
const OLD_TLS_ALERT = Buffer.from([0x15, 3, 2, 0, 2, 2, 70]);

describe.skipIf(!havePostgres())('a connection string for Postgres', () => {
  const [secure, plain] = [new PostgresServer(['fsync = off']), new PostgresServer(['fsync = off'])];
  const at = ({ port }, login = 'shopper') => `postgres://${login}@127.0.0.1:${port}/postgres`;

  async function sql(server, text: string) {
    const client = new pg.Client(at(server, 'postgres'));
    await client.connect();
    return (await client.query(text).finally(() => client.end())).rows;
  }

  async function admit(...lines: string[]): Promise<void> {
    const all = ['local all all trust', 'host all postgres all trust', ...lines, ''];
    const loadedAt = () => sql(secure, 'SELECT pg_conf_load_time()::text');
    const before = await loadedAt();
    writeFileSync(join(secure.data, 'pg_hba.conf'), all.join('\n'));
    await sql(secure, 'SELECT pg_reload_conf()');
    await expect.poll(loadedAt).not.toEqual(before);
  }

  beforeAll(async () => {
    for (const server of [secure, plain]) await server.start();
    for (const server of [secure, plain])
      await sql(server, "CREATE ROLE shopper LOGIN SUPERUSER PASSWORD 'hunter2'");
    await secure.useTls();
  }, 600_000);
  afterAll(() => Promise.all([secure.stop(), plain.stop()]));

  describe.each(DRIVERS)('with %s', (_, suffix) => {
    it('O10: uses TLS everywhere if the server offers it', async () => {
      await admit('host all shopper all trust');
      const gateway = await watch(secure);
      expect(await use(at(gateway), suffix, ALL)).toEqual(each(ALL, 'works'));
      expect(gateway.hasSeen('shopper')).toBe(false);
    });

    it('O10: works everywhere if the server has no TLS, or only admits this user without it', async () => {
      await admit('hostnossl all shopper all trust');
      for (const server of [plain, secure])
        expect(await use(at(server), suffix, ALL)).toEqual(each(ALL, 'works'));
    });

    it('never repeats a password in plain text after a failed login through LDAP', async () => {
      const directory = await listen((socket) => socket.destroy());
      await admit(`host all shopper all ldap ldapserver=127.0.0.1 ldapport=${directory} ldapprefix="cn="`);
      const gateway = await watch(secure);
      const results = await use(at(gateway, 'shopper:hunter2'), suffix, KINDS);
      expect(results).toEqual(each(KINDS, expect.stringContaining('LDAP authentication failed')));
      expect(gateway.hasSeen('hunter2')).toBe(false);
    });

    it('names sslmode=disable if the server only has an old version of TLS', async () => {
      const port = await listen((socket) =>
        socket.once('data', () => socket.once('data', () => socket.end(OLD_TLS_ALERT)).write('S')),
      );
      const advice = expect.stringContaining('sslmode=disable');
      expect(await use(at({ port }), suffix, KINDS)).toEqual(each(KINDS, advice));
    });
  });

  it.each([
    ['hangs up on', (socket) => socket.end()],
    ['resets the connection after', (socket) => socket.resetAndDestroy()],
    ['responds with an error to', (socket) => socket.end('E')],
  ])('names sslmode=disable if a proxy %s the request for TLS', async (_, react) => {
    const port = await listen((socket) => socket.once('data', () => react(socket)));
    expect(await use(at({ port }), '', ALL)).toEqual(each(ALL, expect.stringContaining('sslmode=disable')));
  });

  it('names sslmode=disable if a proxy ignores the request for TLS, and counts that as getting no connection', async () => {
    const url = at({ port: await listen((socket) => socket.resume()) });
    const pool = (await pgOpener('address', { scheme: 'postgres', url })).pool({
      connectionTimeoutMillis: 1000,
    });
    const error = await pool.query('SELECT').catch((thrown) => thrown);
    expect(error.message).toContain('sslmode=disable');
    expect(gotNoConnection(error)).toBe(true);
  });

  it("doesn't name sslmode=disable for a closed port, or a wrong or missing password", async () => {
    await admit('host all shopper all scram-sha-256');
    const notAdvised = each(KINDS, expect.not.stringMatching(/sslmode|^works$/));
    for (const url of [at({ port: await freePort() }), at(secure), at(secure, 'shopper:wrong')])
      expect(await use(url, '', KINDS)).toEqual(notAdvised);
  });

  it.each([
    ['with TLS', secure],
    ['without TLS', plain],
  ])(
    "doesn't name sslmode=disable in an outage of a server %s that has responded before",
    async (_, server) => {
      const gateway = await new Gateway(server.port).start();
      onTestFinished(() => gateway.stop());
      const opener = await pgOpener('address', { scheme: 'postgres', url: at(gateway, 'postgres') });
      await (await opener.client().connect()).end();
      gateway.dropsAt = () => true;
      await expect(opener.client({ connectionTimeoutMillis: 500 }).connect()).rejects.toThrow(
        /^timeout expired$/,
      );
    },
  );

  it('uses no TLS with sslmode=disable, or with PGSSLMODE', async () => {
    await admit('hostssl all shopper all scram-sha-256', 'host all shopper all trust');
    expect(await use(`${at(secure)}?sslmode=disable`, '', KINDS)).toEqual(each(KINDS, 'works'));
    expect(await use(at(secure), '', KINDS, { PGSSLMODE: 'disable' })).toEqual(each(KINDS, 'works'));
  });

  it('never logs in if it demands a verification that pg ignores', async () => {
    const gateway = await new Gateway(secure.port).start();
    onTestFinished(() => gateway.stop());
    const naming = (name: string) => each(ALL, expect.stringContaining(name));
    expect(await use(`${at(gateway)}?sslaccept=strict`, '', ALL)).toEqual(naming('"sslaccept"'));
    expect(await use(at(gateway), '', ALL, { PGSSLROOTCERT: 'system' })).toEqual(naming('PGSSLROOTCERT'));
    expect(gateway.connections).toBe(0);
  });

  it.each([
    ['optional TLS', '', ''],
    ['optional TLS and the oldest driver', '', '-oldest'],
    ['required TLS', '?sslmode=no-verify', ''],
  ])('ends its connections without a reset, with %s', async (_, parameters, suffix) => {
    using relay = await ClosingRelay.start(secure.port);
    expect(await use(at(relay, 'postgres') + parameters, suffix, ALL)).toEqual(each(ALL, 'works'));
    expect(await relay.resets()).toBe(0);
  });

  it('closes its side too if the server ignores the end of the session', async () => {
    const gateway = await new Gateway(secure.port).start();
    onTestFinished(() => gateway.stop());
    const opener = await pgOpener('address', { scheme: 'postgres', url: at(gateway, 'postgres') });
    const client = await opener.client().connect();
    gateway.dropInSilence();
    await client.end();
    expect(client.connection.stream.destroyed).toBe(true);
  });

  it('never falls back to plain text if it asks for TLS', async () => {
    const results = await use(`${at(plain)}?sslmode=no-verify`, '', KINDS);
    expect(results).toEqual(each(KINDS, expect.stringContaining('does not support SSL')));
    expect(results.onceStore).toMatch(/cannot be used.*Turn on TLS/);
  });

  it('reads a certificate file again for each connection, because it may have been renewed', async () => {
    const file = join(secure.folder, 'authority.pem');
    copyFileSync(pem('client'), file);
    const url = `${at(secure, 'postgres')}?uselibpqcompat=true&sslmode=verify-ca&sslrootcert=${file}`;
    const pool = (await pgOpener('address', { scheme: 'postgres', url })).pool();
    onTestFinished(() => pool.end());
    await expect(pool.query('SELECT')).rejects.toThrow('certificate');
    copyFileSync(pem('ca'), file);
    await pool.query('SELECT');
  });

  it("doesn't crash the process if the server ends a connection together with its login", async () => {
    using relay = new OpeningRelay('postgres');
    relay.failure = { step: 'login', fault: 'ended' };
    const results = await use(await relay.urlTo(at(plain)), '', KINDS);
    expect(results).toEqual(each(KINDS, expect.not.stringMatching(/^works$/)));
  });

  it("doesn't start again without TLS after the client has been closed", async () => {
    const client = (await pgOpener('address', { scheme: 'postgres', url: at(plain) })).client();
    client.connection.once('connect', () =>
      client.connection.stream.prependOnceListener('data', () => client.end()),
    );
    await expect(client.connect()).rejects.toThrow('does not support SSL');
  });
});

describe('a connection string for MySQL', () => {
  const at = ({ port }, login = 'shopper:hunter2') => `mysql://${login}@127.0.0.1:${port}/test`;

  async function sql(server, text: string) {
    const connection = await mysql2.createConnection({ uri: server.address, multipleStatements: true });
    return (await connection.query(text).finally(() => connection.end()))[0];
  }

  function started(server) {
    beforeAll(async () => {
      await server.start();
      await sql(
        server,
        "CREATE USER shopper@'127.0.0.1' IDENTIFIED BY 'hunter2'; GRANT ALL ON *.* TO shopper@'127.0.0.1'",
      );
    }, 600_000);
    afterAll(() => server.stop());
    return server;
  }

  describe.skipIf(!haveMysql())('on a server with TLS', () => {
    const server = started(new MysqlServer(LEAN));

    it.each(DRIVERS)('O10: uses TLS everywhere with %s', async (_, suffix) => {
      const gateway = await watch(server);
      expect(await use(at(gateway), suffix, ALL)).toEqual(each(ALL, 'works'));
      expect(gateway.hasSeen('shopper')).toBe(false);
    });

    it.each(KINDS)(
      'logs in through %s when the server has forgotten the password, as after a restart',
      async (name) => {
        await sql(server, 'FLUSH PRIVILEGES');
        expect(await use(at(server), '', [name])).toEqual({ [name]: 'works' });
      },
    );

    it('ends its connections without a reset', async () => {
      using relay = await ClosingRelay.start(server.port);
      expect(await use(at(relay), '', ALL)).toEqual(each(ALL, 'works'));
      expect(await relay.resets()).toBe(0);
    });

    it.each(['ssl=false', 'sslmode=disable'])('uses no TLS with %s', async (parameter) => {
      for (const name of KINDS) {
        const gateway = await watch(server);
        expect(await use(`${at(gateway, 'root')}?${parameter}`, '', [name])).toEqual({ [name]: 'works' });
        expect(gateway.hasSeen('root')).toBe(true);
      }
    });

    it.each(['', '?ssl-mode=REQUIRED'])(
      'reaches an IP address with a driver that would send it as the name of the server (%s)',
      async (parameters) => {
        expect(await use(at(server) + parameters, '-3.14', KINDS)).toEqual(each(KINDS, 'works'));
      },
    );

    it.each(DRIVERS)(
      'names sslmode=disable if the server only has an old version of TLS, with %s',
      async (_, suffix) => {
        const greeting = await greetingOf(server);
        const port = await listen((socket) => {
          // The request for TLS has 36 bytes, and the handshake follows it.
          socket.on('data', () => socket.bytesRead > 36 && socket.end(OLD_TLS_ALERT)).write(greeting);
        });
        const advice = expect.stringContaining('sslmode=disable');
        expect(await use(at({ port }), suffix, KINDS)).toEqual(each(KINDS, advice));
      },
    );
  });

  describe.skipIf(!haveMariadb())('on a server without TLS', () => {
    const server = started(new MariadbServer(['--skip-ssl']));
    const aborted = () => sql(server, "SHOW GLOBAL STATUS LIKE 'Aborted_connects_preauth'");

    it.each(DRIVERS)('O10: works everywhere with %s, and aborts no handshake', async (_, suffix) => {
      const before = await aborted();
      expect(await use(at(server), suffix, ALL)).toEqual(each(ALL, 'works'));
      const results = await use(at(server, 'shopper:wrong'), suffix, KINDS);
      expect(results).toEqual(each(KINDS, expect.stringContaining('Access denied')));
      expect(await aborted()).toEqual(before);
    });

    it('never falls back to plain text if it asks for TLS', async () => {
      const results = await use(`${at(server)}?ssl-mode=REQUIRED`, '', KINDS);
      expect(results).toEqual(each(KINDS, expect.stringContaining('does not support secure')));
      expect(results.onceStore).toMatch(/cannot be used.*Turn on TLS/);
    });
  });
});

async function greetingOf({ port }): Promise<Buffer> {
  const socket = connect(port, '127.0.0.1');
  const [greeting] = await once(socket, 'data');
  socket.destroy();
  return greeting;
}

/**
 * What `optional-tls.ts` in `src/engines/postgres` and `src/engines/mysql`, and `quiet-close.ts`, assume about the drivers and the servers. If a test fails after
 * an upgrade, search those files for its title.
 */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import mysql2 from 'mysql2';
import olderMysql2 from 'mysql2-3.14';
import oldestMysql2 from 'mysql2-oldest';
import pg from 'pg';
import oldestPg from 'pg-oldest';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { settingsForMysql2 } from '../../src/engines/mysql/url.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { LEAN } from './databases/mysql.ts';

const UNVERIFIED = { rejectUnauthorized: false };

describe.skipIf(!havePostgres())('Postgres', () => {
  const [secure, plain] = [new PostgresServer(), new PostgresServer()];
  /** An LDAP server that is failing. */
  const directory = createServer((socket) => socket.destroy());
  beforeAll(async () => {
    await Promise.all([secure.start(), plain.start()]);
    await once(directory.listen(0, '127.0.0.1'), 'listening');
    const ldap = `ldap ldapserver=127.0.0.1 ldapport=${directory.address().port} ldapprefix="cn="`;
    const lines = [
      'local all all trust',
      'hostnossl all postgres all trust',
      'hostssl template1 postgres all trust',
      `hostssl all other all ${ldap}`,
      '',
    ];
    writeFileSync(join(secure.data, 'pg_hba.conf'), lines.join('\n'));
    await secure.useTls();
  }, 600_000);
  afterAll(() => Promise.all([secure.stop(), plain.stop(), directory.close()]));

  describe.each(Object.entries({ pg, 'the oldest pg': oldestPg }))('through %s', (_, { Client }) => {
    function clientOf({ port }, settings = {}) {
      const client = new Client({ host: '127.0.0.1', port, user: 'postgres', ssl: UNVERIFIED, ...settings });
      onTestFinished(() => void client.on('error', () => {}).end());
      return client;
    }

    it('reports a server without TLS in these words', async () => {
      await expect(clientOf(plain).connect()).rejects.toThrow(
        /^The server does not support SSL connections$/,
      );
    });

    it('names the routine that has rejected a login', async () => {
      await expect(clientOf(secure).connect()).rejects.toMatchObject({
        code: '28000',
        routine: 'ClientAuthentication',
      });
      await expect(clientOf(secure, { user: 'other', password: 'wrong' }).connect()).rejects.toMatchObject({
        code: '28000',
        routine: 'auth_failed',
      });
    });

    it('reports the accepted socket and the finished handshake with these events', async () => {
      const client = clientOf(secure);
      const { connection } = client;
      const events = [];
      connection.once('connect', () => events.push('accepted'));
      connection.once('sslconnect', () =>
        connection.stream.once('secureConnect', () => events.push('secure')),
      );
      await expect(client.connect()).rejects.toMatchObject({ code: '28000' });
      expect(events).toEqual(['accepted', 'secure']);
    });

    it('ends its socket with end() after it has told the server, which then closes its side', async () => {
      const client = clientOf(secure, { user: 'postgres', database: 'template1' });
      await Promise.all([once(client, 'connect'), client.connect()]);
      const { stream } = client.connection;
      const end = vi.spyOn(stream, 'end').mockReturnValue(stream);
      await Promise.all([client.end(), once(stream, 'end').then(() => stream.destroy())]);
      expect(end).toHaveBeenCalled();
    });

    it('connects again after it has been given the fields of a new client', async () => {
      const client = clientOf(plain);
      await expect(client.connect()).rejects.toThrow();
      client.connection.removeAllListeners().on('error', () => {});
      Object.assign(client, new Client({ host: '127.0.0.1', port: plain.port, user: 'postgres' }));
      await client.connect();
      expect((await client.query('SELECT pg_backend_pid() AS pid')).rows).toEqual([
        { pid: client.processID },
      ]);
      expect(client._ending).toBe(false);
      void client.end();
      expect(client._ending).toBe(true);
    });
  });
});

describe.skipIf(!haveMysql())('MySQL', () => {
  const [secure, plain] = [new MysqlServer(LEAN), new MysqlServer([...LEAN, '--tls-version='])];
  const CIPHER = "SHOW STATUS LIKE 'Ssl_cipher'";
  const isEncrypted = async (connection) => (await connection.promise().query(CIPHER))[0][0].Value !== '';
  beforeAll(() => Promise.all([secure.start(), plain.start()]), 600_000);
  afterAll(() => Promise.all([secure.stop(), plain.stop()]));

  const VERSIONS = { mysql2, 'mysql2 3.14': olderMysql2, 'the oldest mysql2': oldestMysql2 };
  describe.each(Object.entries(VERSIONS))('through %s', (_, { createConnection, createPool }) => {
    function poolOf(settings) {
      const pool = createPool(settings);
      onTestFinished(() =>
        pool
          .promise()
          .end()
          .catch(() => {}),
      );
      return { pool, acquire: async () => (await pool.promise().getConnection()).connection };
    }

    it('decides on TLS by the settings that it has passed to stream, as they are when the greeting arrives', async () => {
      const stream = ({ config }) =>
        connect(secure.port, '127.0.0.1').once('data', () =>
          Object.assign(config, { ssl: UNVERIFIED, host: undefined }),
        );
      const connection = createConnection({ uri: secure.address, stream }).on('error', () => {});
      onTestFinished(() => connection.destroy());
      expect(await isEncrypted(connection)).toBe(true);
    });

    it("takes the settings of a pool's next connection from connectionConfig", async () => {
      const seen = [];
      const stream = ({ config }) => seen.push(config) && connect(plain.port, '127.0.0.1');
      const { pool, acquire } = poolOf({ uri: plain.address, stream });
      const { connectionConfig } = pool.config;
      pool.config.connectionConfig = Object.assign(
        Object.create(Object.getPrototypeOf(connectionConfig)),
        connectionConfig,
        { database: 'mysql' },
      );
      await acquire();
      expect(seen[0].database).toBe('mysql');
      expect(seen[0].pool).toBe(pool);
    });

    it('O10: keeps the connections of one pool apart if only some of their servers have TLS', async () => {
      const { stream, ...settings } = settingsForMysql2('address', secure.address);
      const ports = [plain.port, secure.port, plain.port];
      const { acquire } = poolOf({
        ...settings,
        stream: ({ config }) => stream({ config: Object.assign(config, { port: ports.shift() }) }),
      });
      const connections = await Promise.all([acquire(), acquire(), acquire()]);
      expect(await Promise.all(connections.map(isEncrypted))).toEqual([false, true, false]);
      // The driver sends a password as it is if this says that the connection is encrypted.
      expect(connections.map(({ config }) => Boolean(config.ssl))).toEqual([false, true, false]);
    });

    it('notices on the socket in stream that the server has closed an encrypted connection', async () => {
      const { acquire } = poolOf(settingsForMysql2('address', secure.address));
      const [victim, killer] = [await acquire(), await acquire()];
      const closed = once(victim.on('error', () => {}).stream, 'close');
      await killer.promise().query(`KILL ${victim.threadId}`);
      await closed;
    });
  });
});

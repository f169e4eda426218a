import { spawn } from 'node:child_process';
import { once as nextEvent } from 'node:events';
import { globSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { connect as openSocket } from 'node:net';
import { createPool } from 'mysql2/promise';
import { describe, expect, it, vi } from 'vitest';
import { mysqlFence } from '../../src/fences/mysql/index.ts';
import { connect } from '../../src/index.ts';
import { mysqlOnceStore, once } from '../../src/once/index.ts';
import { Bench } from '../cli/cli.ts';
import { ask } from '../engines/mysql/mysql-fixture.ts';
import { haveMariadb, MariadbServer } from '../support/servers/mariadb-server.ts';
import { MysqlPair } from '../support/servers/mysql-pair.ts';
import { haveMysql, MysqlServer } from '../support/servers/mysql-server.ts';
import { havePackage } from '../support/servers/server-tools.ts';
import { closing, haveMysqlTools, mysqlLogin, quote, STALE, started } from './database-setup.ts';

const bench = new Bench();
const newPool = (uri: string, options = {}) => closing(createPool({ uri, ...options }), 'end');
const pay = (url: string, key: string) =>
  once(mysqlOnceStore(newPool(url)), key, () => 'paid', { onCrash: 'refuse' });
const haveNssWrapper = () =>
  havePackage('libnss-wrapper', () => globSync('/usr/lib/*/libnss_wrapper.so').length > 0);

describe.skipIf(!haveMysql())('MySQL', { timeout: 180_000 }, () => {
  it("super_read_only keeps an administrator's once off a replica (docs/databases/mysql.md)", async () => {
    const { address } = await started(new MysqlServer(['--read-only']));
    expect(await pay(address, 'a')).toBe('paid');
    await ask(address, 'SET GLOBAL super_read_only = ON');
    await expect(pay(address, 'b')).rejects.toThrow(/read.only/);
  });

  it('harmless writes rid a pool of its connections to the old primary (docs/databases/hosted.md)', async () => {
    const pair = await started(new MysqlPair());
    const pool = newPool(pair.address(), {
      connectionLimit: 3,
      stream: () => openSocket(pair.port, '127.0.0.1'),
    });
    await pool.query('CREATE TABLE invoice (total int)');
    await using pawl = await connect(bench.db);
    const onEach = async (call) =>
      (await Promise.allSettled(['a', 'b', 'c'].map(call))).map(({ status }) => status);
    const write = () => onEach((name) => pawl.transaction(name, pool, () => {}));
    const heal = () => onEach(() => pool.query(quote('databases/hosted', /`(UPDATE .+?)`/)));
    await heal().then(write);
    await pair.replicate();
    await pool.query('SET GLOBAL super_read_only = ON');
    await pair.switchOver();
    expect(await write()).toContain('rejected');
    await heal();
    expect(await write()).not.toContain('rejected');
  });

  it.skipIf(!haveNssWrapper())(
    'max_connect_errors keeps abandoned logins from blocking a host (docs/databases/mysql.md)',
    async () => {
      // MySQL never blocks 127.0.0.1, and looks up the name of any other address. With its own hosts file, it needs no DNS.
      await writeFile(bench.path('hosts'), '127.0.0.1 localhost\n127.0.0.2 app.test\n');
      vi.stubEnv('LD_PRELOAD', 'libnss_wrapper.so').stubEnv('NSS_WRAPPER_HOSTS', bench.path('hosts'));
      const { address, port } = await started(new MysqlServer(['--skip-name-resolve=OFF'])).finally(
        vi.unstubAllEnvs,
      );
      async function greetingAfterAbandonedLogins() {
        let greeting: Buffer;
        for (let i = 0; i < 150; i += 1) {
          const socket = openSocket({ port, host: '127.0.0.1', localAddress: '127.0.0.2' });
          [greeting] = await nextEvent(socket, 'data');
          await nextEvent(socket.end(), 'close');
        }
        return `${greeting}`;
      }
      await ask(
        address,
        'CREATE USER app',
        `SET GLOBAL ${quote('databases/mysql', /`(max_connect_errors.+?)`/)}`,
      );
      expect(await greetingAfterAbandonedLogins()).toContain('caching_sha2_password');
      await ask(address, 'SET GLOBAL max_connect_errors = DEFAULT');
      expect(await greetingAfterAbandonedLogins()).toContain('is blocked');
    },
  );
});

describe.skipIf(!haveMariadb())('MariaDB', () => {
  it('read_only keeps once off a replica, unless it has READ ONLY ADMIN (docs/databases/mysql.md)', async () => {
    const { address } = await started(new MariadbServer(['--read-only']));
    await ask(address, 'CREATE USER app@localhost', 'GRANT ALL ON test.* TO app@localhost');
    expect(await pay(address, 'a')).toBe('paid');
    await expect(pay(address.replace('root', 'app'), 'b')).rejects.toThrow(/read.only/);
  });

  it('S7: a pool for each database rejects a stale write that USE lets through (docs/databases/mysql.md)', async () => {
    const { address } = await started(new MariadbServer());
    await ask(address, 'CREATE DATABASE tenant', 'CREATE TABLE tenant.invoice (total int)');
    const write = (pool, token: bigint) =>
      mysqlFence().transaction(pool, 'invoice', token, async (tx) => {
        await tx.query('USE tenant');
        await tx.query('INSERT INTO invoice VALUES (1)');
      });
    const own = newPool(address.replace(/test$/, 'tenant'));
    await write(own, 2n);
    await expect(write(own, 1n)).rejects.toMatchObject(STALE);
    await write(newPool(address), 1n);
  });

  it.skipIf(!haveMysqlTools())(
    'a lease only survives a slow dump with --single-transaction (docs/databases/mysql.md)',
    async () => {
      const servers = await Promise.all([1, 2].map(() => started(new MariadbServer())));
      async function leaseDuringDump(server, ...flags: string[]) {
        await ask(server.address, "CREATE TABLE big SELECT REPEAT('x', 1000) AS x FROM seq_1_to_5000");
        const lease = await closing(await connect(server.address)).acquire('invoice', { ttlMs: 5000 });
        // Nobody reads the rest of the output, so the dump stays in the middle of the big table.
        const dump = closing(spawn('mariadb-dump', [...mysqlLogin(server), ...flags]), 'kill');
        await nextEvent(dump.stdout, 'readable');
        return lease;
      }
      const kept = await leaseDuringDump(servers[0], quote('databases/mysql', /Take dumps with `(.+?)`/));
      const lost = await leaseDuringDump(servers[1]);
      await expect.poll(() => lost.held).toBe(false);
      expect(kept.held).toBe(true);
    },
  );
});

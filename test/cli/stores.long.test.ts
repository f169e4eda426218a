import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { open } from '../../src/client/open.ts';
import { etcdEngine } from '../../src/engines/etcd/index.ts';
import { MYSQL_SERVERS } from '../engines/mysql/mysql-fixture.ts';
import { EtcdServer, haveEtcd } from '../support/servers/etcd-server.ts';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { freePort } from '../support/servers/server-tools.ts';
import { haveZooKeeper, ZooKeeperServer } from '../support/servers/zookeeper-server.ts';
import { Bench } from './cli.ts';
import { everyCommandWorks } from './every-command.ts';

const bench = new Bench();

describe.skipIf(!haveEtcd())('an etcd key prefix', () => {
  const server = new EtcdServer();
  beforeAll(() => server.start(), 90_000);
  afterAll(() => server.stop());

  it.each(['locks/a', 'locks/a/', '/locks/a', '/locks/a/'])(
    'S2: selects the same locks as an engine option and in --db: %s',
    async (prefix) => {
      const engine = await etcdEngine({ endpoints: server.endpoints, prefix });
      const pawl = open(engine);
      const lease = await pawl.acquire('x');
      for (const path of ['locks/a', 'locks/a/', '/locks/a']) {
        const db = `etcd://127.0.0.1:${server.port(0)}/${path}`;
        expect(await bench.start(['run', 'x', '--wait', '0', '--db', db, '--', 'true']).ended).toMatchObject({
          code: 75,
        });
      }
      await lease.release();
      await pawl.close();
      await engine.close();
    },
  );
});

it.skipIf(!haveEtcd())(
  "C1: pawl engines warns about a cluster of Debian's etcd 3.4.23, and exits with 0",
  async ({ skip }) => {
    const server = new EtcdServer(3);
    onTestFinished(() => server.stop());
    await server.start();
    const { code, stdout } = await bench.start(['engines', '--db', `etcd://127.0.0.1:${server.port(0)}`])
      .ended;
    expect(code).toBe(0);
    skip(!stdout.includes('version 3.4.23'), 'this machine has another version');
    expect(stdout).toMatch(/warning +version 3\.4\.23: .* two holders/);
  },
);

describe('every command works', () => {
  it.skipIf(!havePostgres())('on Postgres', async () => {
    const server = new PostgresServer();
    onTestFinished(() => server.stop());
    await server.start();
    const address = `postgres://postgres@127.0.0.1:${server.port}/postgres`;
    await everyCommandWorks(bench, 'postgres', address, /ok +fsync on/);
  });

  it.each(MYSQL_SERVERS)('on $kind', async ({ kind, Server }) => {
    const server = new Server();
    onTestFinished(() => server.stop());
    await server.start();
    const address = server.address.replace('mysql', kind.toLowerCase());
    await everyCommandWorks(bench, 'mysql', address, /warning +innodb_flush_log_at_trx_commit 0/);
  });

  it.skipIf(!haveEtcd())('on etcd', async () => {
    const server = new EtcdServer();
    onTestFinished(() => server.stop());
    await server.start();
    const address = `etcd://127.0.0.1:${server.port(0)}/my/locks`;
    await everyCommandWorks(bench, 'etcd', address, /warning +members 1: if this member fails/);
  });

  it.skipIf(!haveZooKeeper())('on ZooKeeper', async () => {
    const server = new ZooKeeperServer();
    onTestFinished(() => server.stop());
    await server.start();
    const address = `zookeeper://127.0.0.1:${server.port}/my/locks`;
    await everyCommandWorks(bench, 'zookeeper', address, /warning +servers 1: if one server fails/);
  });
});

it.each(['etcd://127.0.0.1:PORT', 'mysql://127.0.0.1:PORT/test', 'zookeeper://127.0.0.1:PORT'])(
  'L5: pawl run exits with 69 instead of hanging if %s is unreachable',
  async (form) => {
    const address = form.replace('PORT', String(await freePort()));
    const result = await bench.start(['run', 'x', '--wait', '0', '--db', address, '--', 'true']).ended;
    expect(result).toMatchObject({ code: 69 });
  },
);

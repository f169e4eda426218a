import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { TcpProxy } from '../../../packages/lab/src/torture/tcp-proxy.ts';
import { open } from '../../../src/client/open.ts';
import { etcdEngine } from '../../../src/engines/etcd/index.ts';
import { EtcdServer, gateway, haveEtcd, newPrefix } from '../../support/servers/etcd-server.ts';

describe.skipIf(!haveEtcd())('sessions in etcd', () => {
  const server = new EtcdServer(3);
  beforeAll(() => server.start(), 60_000);
  afterAll(() => server.stop());
  const engineOn = (prefix: string) => etcdEngine({ endpoints: server.endpoints, prefix });

  it('S3: renews a session through the next member when the connected one is unreachable', async () => {
    const proxy = new TcpProxy(server.port(0));
    const endpoints = [`http://127.0.0.1:${await proxy.listen()}`, ...server.endpoints];
    const engine = await etcdEngine({ endpoints, prefix: newPrefix() });
    await engine.openSession('s', 60_000);
    proxy.set('cut');
    expect([...(await engine.keepAlive(['s']))]).toEqual(['s']);
    await engine.close();
    proxy.close();
  });

  it('S3: keeps a lease when the connected cluster member stops responding', async () => {
    const proxy = new TcpProxy(server.port(0));
    const endpoints = [`http://127.0.0.1:${await proxy.listen()}`, ...server.endpoints.slice(1)];
    const engine = await etcdEngine({ endpoints, prefix: newPrefix() });
    const pawl = open(engine);
    const lease = await pawl.acquire('x', { ttlMs: 6000 });
    await sleep(2500);
    proxy.set('stall');
    await sleep(9000);
    expect(lease.state).not.toBe('lost');
    await lease.release();
    await pawl.close();
    await engine.close();
    proxy.close();
  }, 60_000);

  it('S3: keeps renewing a healthy session while thousands of others expire together', async () => {
    const single = new EtcdServer();
    await single.start();
    const engine = await etcdEngine({ endpoints: single.endpoints });
    try {
      const ids = Array.from({ length: 5000 }, (_, i) => `dead-${i}`);
      for (let i = 0; i < ids.length; i += 200)
        await Promise.all(ids.slice(i, i + 200).map((id) => engine.openSession(id, 10_000)));
      // All these sessions expire together, but etcd ends only a thousand per second. Until then, it does not answer their
      // renewals.
      await engine.keepAlive(ids);
      await engine.openSession('healthy', 3000);
      for (const from = Date.now(); Date.now() < from + 17_000; await sleep(300)) {
        if (Date.now() > from + 10_000) engine.keepAlive(ids.slice(-1)).catch(() => {});
        expect(await engine.keepAlive(['healthy'])).toEqual(new Set(['healthy']));
      }
    } finally {
      await engine.close();
      await single.stop();
    }
  }, 240_000);

  it('S3: reports an unknown outcome, not an expiry, when a session key exists but the leader does not know its lease', async () => {
    const prefix = newPrefix();
    const engine = await engineOn(prefix);
    await engine.openSession('s', 60_000);
    const key = Buffer.from(`${prefix}/alive/s`).toString('base64');
    const { kvs } = JSON.parse(await gateway(server, 'kv/range', { key }));
    // Now the session's key exists without its lease. Clients see the same while a new leader still reads its log.
    await gateway(server, 'kv/put', { key });
    await gateway(server, 'lease/revoke', { ID: kvs[0].lease });
    const unknown = { code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'indefinite' };
    await expect(engine.keepAlive(['s'])).rejects.toMatchObject(unknown);
    await engine.close();
  });

  it('checks that holders are alive without adding to the Raft log', async () => {
    // On the shared cluster, an election or the expiry of an earlier test's lease would add to the log.
    const own = new EtcdServer();
    onTestFinished(() => own.stop());
    await own.start();
    const engine = await etcdEngine({ endpoints: own.endpoints });
    await engine.openSession('holder', 60_000);
    const logged = async () => JSON.parse(await gateway(own, 'maintenance/status', {})).raftIndex;
    const before = await logged();
    const ask = {
      conditions: [{ key: 'x', version: null }],
      alive: ['holder'],
      puts: [],
      deletes: [],
      messages: [],
    };
    for (let i = 0; i < 10; i += 1) expect(await engine.commit([ask])).toMatchObject([{ kind: 'committed' }]);
    expect(await logged()).toBe(before);
    await engine.close();
  });
});

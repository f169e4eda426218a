import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { EtcdServer as Member } from '../../../packages/lab/src/torture/servers/etcd.ts';
import { open } from '../../../src/client/open.ts';
import { EtcdConnection } from '../../../src/engines/etcd/connection.ts';
import { etcdFindings } from '../../../src/engines/etcd/findings.ts';
import { etcdEngine } from '../../../src/engines/etcd/index.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { write } from '../../../src/testing/conformance/subject.ts';
import { EtcdServer, gateway, haveEtcd } from '../../support/servers/etcd-server.ts';
import { freePort } from '../../support/servers/server-tools.ts';

async function started(...args) {
  const server = new EtcdServer(...args);
  onTestFinished(() => server.stop());
  await server.start();
  return server;
}

async function opened(options) {
  const engine = await etcdEngine(options);
  onTestFinished(() => engine.close());
  return engine;
}

/** Adds the user `app`, who may write the keys under `writable`, and read those under `pawl/`. Switches authentication on. */
async function enableUsers(server, writable) {
  const range = (prefix) => ({ key: btoa(prefix), range_end: btoa(`${prefix}\xff`) });
  await gateway(server, 'auth/role/add', { name: 'locks' });
  await gateway(server, 'auth/role/grant', { name: 'locks', perm: { permType: 'READ', ...range('pawl') } });
  for (const prefix of writable)
    await gateway(server, 'auth/role/grant', {
      name: 'locks',
      perm: { permType: 'READWRITE', ...range(prefix) },
    });
  for (const [name, role] of [
    ['root', 'root'],
    ['app', 'locks'],
  ]) {
    await gateway(server, 'auth/user/add', { name, password: 'secret' });
    await gateway(server, 'auth/user/grant', { user: name, role });
  }
  await gateway(server, 'auth/enable', {});
}

const APP = { user: 'app', password: 'secret' };
const refusals = async (engine) =>
  (await engine.check()).filter(({ setting }) => setting.endsWith('refused'));

describe.skipIf(!haveEtcd())('ordinary faults of etcd', () => {
  it('rejects writes but allows deletions once the storage quota is reached, and check() reports it', async () => {
    const { endpoints } = await started(1, undefined, { 'quota-backend-bytes': '1000000' });
    const engine = await opened({ endpoints });
    const fill = async () => {
      for (let i = 0; i < 1000; i += 1) {
        await engine.commit([write({ puts: [{ key: `k${i}`, value: 'x'.repeat(100_000) }] })]);
        // etcd only measures its size when it flushes, so a quick burst can overshoot the quota unnoticed.
        await sleep(20);
      }
    };
    await expect(fill()).rejects.toThrow(/space exceeded.*quota-backend-bytes/);
    expect(await engine.commit([write({ deletes: ['k0'] })])).toMatchObject([{ kind: 'committed' }]);
    expect(await refusals(engine)).toMatchObject([{ warning: expect.stringContaining('space exceeded') }]);
  });

  it('a password works before authentication is switched on, and afterwards', async () => {
    const server = await started();
    const [one, other] = [
      open(await opened({ endpoints: server.endpoints, ...APP })),
      open(await opened({ endpoints: server.endpoints, ...APP })),
    ];
    const lease = await one.acquire('a');
    await enableUsers(server, ['pawl/']);
    const next = other.acquire('a');
    await expect.poll(async () => (await one.inspect('a')).waiting, { timeout: 30_000 }).toBe(1);
    await lease.release();
    expect((await next).token).toBeGreaterThan(lease.token);
    await Promise.all([one.close(), other.close()]);
    expect(await refusals(await opened({ endpoints: server.endpoints, ...APP, prefix: '/pawl/' }))).toEqual(
      [],
    );
  });

  it('check() reports a missing write permission', async () => {
    const server = await started();
    await enableUsers(server, ['pawl/format', 'pawl/alive', 'pawl/opened']);
    expect(await refusals(await opened({ endpoints: server.endpoints, ...APP }))).toEqual([
      { setting: 'writing is refused', warning: expect.stringContaining('permission denied') },
    ]);
  });

  it('check() works where only an administrator may ask for the status', async () => {
    const { endpoints } = await started();
    const connection = new EtcdConnection(await import('@grpc/grpc-js'), { endpoints }, systemClock);
    onTestFinished(() => connection.close());
    // Only some versions of etcd answer like this.
    const denied = Object.assign(new Error('etcdserver: permission denied'), { code: 7 });
    const call = (method, ...rest) =>
      method.path.endsWith('/Status') ? Promise.reject(denied) : connection.call(method, ...rest);
    const findings = await etcdFindings({ call }, await opened({ endpoints }));
    expect(findings.map(({ setting }) => setting)).toEqual([
      'version and alarms hidden from this user',
      'members 1',
    ]);
  });

  it('L5: skips an endpoint that is a learner member', async () => {
    const server = await started();
    const learner = Object.assign(new Member(), { port: await freePort(), peerPort: await freePort() });
    onTestFinished(() => learner.stop());
    const peer = `http://127.0.0.1:${learner.peerPort}`;
    const { members } = JSON.parse(
      await gateway(server, 'cluster/member/add', { peerURLs: [peer], isLearner: true }),
    );
    const cluster = members.map(({ name = 'learner', peerURLs }) => `${name}=${peerURLs[0]}`).join(',');
    await learner.start({ name: 'learner', 'initial-cluster': cluster, 'initial-cluster-state': 'existing' });
    await using pawl = open(
      await opened({ endpoints: [`http://127.0.0.1:${learner.port}`, ...server.endpoints] }),
    );
    expect(await pawl.tryAcquire('a')).not.toBeNull();
  });

  it('L5: switches from a member that has lost its quorum to one that has a quorum', async () => {
    // Two clusters stand for the two sides of a network split.
    const [minority, majority] = await Promise.all([started(2), started()]);
    const engine = await opened({ endpoints: [minority.endpoints[0], ...majority.endpoints] });
    await minority.kill(1);
    const commit = () => engine.commit([write({ puts: [{ key: 'a', value: '' }] })]).catch(() => []);
    await expect.poll(commit, { timeout: 30_000 }).toMatchObject([{ kind: 'committed' }]);
  });
});

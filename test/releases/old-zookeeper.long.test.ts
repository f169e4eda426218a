import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { childrenOperation, dataOperation } from '../../src/engines/zookeeper/protocol.ts';
import { haveZooKeeper, MIN_TTL_MS, pathOf, ZooKeeperStores } from '../support/servers/zookeeper-server.ts';
import { clientOf, LONG } from './old-clients.ts';
import { release } from './release.ts';

describe.skipIf(!haveZooKeeper())('a ZooKeeper store of an earlier release', () => {
  const stores = new ZooKeeperStores();
  beforeAll(() => stores.server.start(), 90_000);
  afterAll(() => stores.stop(), 60_000);
  const client = (release, connect, more) =>
    clientOf(release, 'zookeeper', { connect, minTtlMs: MIN_TTL_MS, ...more });

  it('S1, S2: keeps its locks when upgraded, and then works for release e9f8702 but rejects writes by 4c317ed', async () => {
    const connect = stores.newStore();
    const old = await client(release('0.1.0', '4c317ed'), connect);
    const { token } = await old.pawl.acquire('held', LONG);
    const [one, other] = [await client('today', connect), await client('today', connect)];
    expect(await Promise.all([one, other].map(({ pawl }) => pawl.tryAcquire('held')))).toEqual([null, null]);
    const lease = await one.pawl.acquire('free');
    expect(lease.token).toBeGreaterThan(token);
    const next = (await client(release('0.1.0', 'e9f8702'), connect)).pawl.acquire('free');
    await lease.release();
    expect((await next).token).toBeGreaterThan(lease.token);
    const write = { guards: [], alive: [], puts: [{ key: 'lock/x', value: '' }], deletes: [], wakes: [] };
    await expect(old.engine.commit([write])).rejects.toMatchObject({ outcome: 'definite' });
  });

  it('stays usable for 4c317ed if the upgrade fails', async () => {
    const connect = stores.newStore();
    const withoutDelete = [{ permissions: 7, scheme: 'world', id: 'anyone' }];
    await stores.openEngine(stores.newStore()).list('', 1);
    const old = await client(release('0.1.0', '4c317ed'), connect, { acl: withoutDelete });
    await old.pawl.acquire('a', LONG);
    await expect((await client('today', connect)).engine.list('', 1)).rejects.toThrow(/not authenticated/);
    expect(await old.pawl.tryAcquire('b', LONG)).not.toBeNull();
    const [root] = (await stores.openMainConnection().multiRead([childrenOperation(pathOf(connect))]))
      .results;
    expect(root.children).not.toContain('counter');
  });

  it('gets a revision number while 0.1.0 (e9f8702) holds a lock', async () => {
    const connect = stores.newStore();
    const lease = await (await client(release('0.1.0', 'e9f8702'), connect)).pawl.acquire('a');
    expect(await (await client('today', connect)).pawl.tryAcquire('a')).toBeNull();
    await lease.release();
    const [found] = (
      await stores.openMainConnection().multiRead([dataOperation(`${pathOf(connect)}/revision`)])
    ).results;
    expect(found.data.toString()).toBe('1');
  });
});

import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TcpProxy } from '../../../packages/lab/src/torture/tcp-proxy.ts';
import { counterOf, Layout } from '../../../src/engines/zookeeper/layout.ts';
import { readZooKeeperOptions } from '../../../src/engines/zookeeper/options.ts';
import { SimulatedClock } from '../../../src/testing/index.ts';
import { holdingProxy } from '../../support/holding-proxy.ts';
import { runDocumented } from '../../support/servers/server-tools.ts';
import {
  haveZooKeeper,
  MAX_TTL_MS,
  MIN_TTL_MS,
  pathOf,
  ZooKeeperStores,
} from '../../support/servers/zookeeper-server.ts';
import { ignoresForeignMessages } from '../foreign-messages.ts';
import { seeEachOther } from '../two-clients.ts';

const have = haveZooKeeper();
const stores = new ZooKeeperStores();

const invalid = expect.objectContaining({ code: 'PAWL_INVALID_ARGUMENT' });

it("S2, U3: each key has the same write counter as in 0.5.0, or the two releases would miss each other's writes", () => {
  const keys = ['lock/a', 'lock/invoice:1', 'job/nightly', 'req/s/1', 'lock/é🔒', 'wait/a/1'];
  expect(keys.map(counterOf)).toEqual([66, 575, 806, 349, 572, 272]);
});

describe.skipIf(!have)('with a ZooKeeper server', () => {
  beforeAll(() => stores.server.start(), 90_000);
  afterAll(() => stores.stop(), 60_000);

  it('S1, S2, L2: two clients see each other’s locks, queues and tokens', async () => {
    const connect = stores.newStore();
    await seeEachOther(stores.openEngine(connect), stores.openEngine(connect));
  });

  it('C6: messages of other programs in an inbox are ignored', async () => {
    const connect = stores.newStore();
    const [one, other] = [stores.openEngine(connect), stores.openEngine(connect)];
    const [stranger, layout] = [
      stores.openMainConnection(),
      new Layout(pathOf(connect), readZooKeeperOptions({ connect }).acl),
    ];
    let sent = 0;
    await ignoresForeignMessages(one, other, async (inbox, text) => {
      sent += 1;
      await stranger.operate(layout.create(`${layout.inbox(inbox)}/m-${sent}`, Buffer.from(text)));
    });
  });

  it('the documented program runs', () => {
    const address = { ZOOKEEPER: `127.0.0.1:${stores.server.port}` };
    expect(runDocumented('zookeeper', address)).toMatch(/^token \d+\n$/);
  });

  it('rejects a TTL outside the server’s limits instead of adjusting it', async () => {
    const engine = stores.openEngine(stores.newStore());
    const short = { code: 'PAWL_TTL_TOO_SHORT', minTtlMs: MIN_TTL_MS };
    await expect(engine.openSession('short', MIN_TTL_MS - 1)).rejects.toMatchObject(short);
    await expect(engine.openSession('long', MAX_TTL_MS + 1)).rejects.toThrow(invalid);
    await expect(engine.openSession('longer', 2 ** 31)).rejects.toThrow(invalid);
    expect(await engine.keepAlive(['short', 'long', 'longer'])).toEqual(new Set());
  });

  it('close() ends a connection that is still waiting for its session', async () => {
    let isSilent = false;
    const proxy = await holdingProxy(stores.server.port, () =>
      isSilent ? new Promise(() => {}) : undefined,
    );
    // This clock stands still, so no timeout ends the connection.
    const engine = stores.openEngine(stores.newStore(proxy.port), { clock: new SimulatedClock() });
    await engine.list('', 1);
    isSilent = true;
    const opening = engine.openSession('s', 60_000).catch((error) => error.code);
    await expect.poll(() => proxy.clients.size).toBe(2);
    await engine.close();
    await expect.poll(() => proxy.clients.size).toBe(0);
    expect(await opening).toBe('PAWL_ENGINE_UNAVAILABLE');
  });

  it.each([0, 1, 2])(
    'C5: names a missing permission on a folder %i levels above its path',
    async (levels) => {
      const connect = `127.0.0.1:${stores.server.port}/theirs${levels}`;
      const readOnly = new Layout(pathOf(connect), [{ permissions: 1, scheme: 'world', id: 'anyone' }]);
      await stores.openMainConnection().operate(readOnly.create(pathOf(connect)));
      await expect(stores.openEngine(connect + '/a'.repeat(levels)).list('', 1)).rejects.toMatchObject({
        code: 'PAWL_ENGINE_UNAVAILABLE',
        message: expect.stringContaining('A permission is missing'),
      });
    },
  );

  it('more sessions than maxSessions are rejected', async () => {
    const engine = stores.openEngine(stores.newStore(), { maxSessions: 2 });
    for (const id of ['a', 'b']) expect(await engine.openSession(id, 60_000)).toBe(true);
    const refused = { code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'definite' };
    await expect(engine.openSession('c', 60_000)).rejects.toMatchObject(refused);
    await engine.endSession('a');
    expect(await engine.openSession('c', 60_000)).toBe(true);
  });

  it('renews a session that lost its connection, even if newer sessions have reached maxSessions', async () => {
    const proxy = new TcpProxy(stores.server.port);
    const engine = stores.openEngine(stores.newStore(await proxy.listen()), { maxSessions: 1 });
    await engine.openSession('old', 60_000);
    proxy.set('cut');
    proxy.set('pass');
    await expect
      .poll(() => engine.openSession('new', 60_000).catch(() => false), { timeout: 10_000 })
      .toBe(true);
    expect(await engine.keepAlive(['old', 'new'])).toEqual(new Set(['old', 'new']));
    await engine.close();
    proxy.close();
  });
});

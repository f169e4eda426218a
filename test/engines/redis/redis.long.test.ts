import { Cluster, Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { open } from '../../../src/client/open.ts';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { PREVIOUS } from '../../releases/release.ts';
import { RedisCluster } from '../../support/servers/redis-cluster.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';
import { freePort } from '../../support/servers/server-tools.ts';
import { seeEachOther, survivesRestart } from '../two-clients.ts';
import { oneReleaseWakesOne } from '../wakes.ts';
import { RedisFixture } from './redis-fixture.ts';

const have = haveRedis();

describe.skipIf(!have)('with a Redis server', () => {
  const redis = new RedisFixture();
  beforeAll(() => redis.server.start(true), 60_000);
  afterAll(() => redis.stop());

  redis.conformance('ioredis that answers with strings for numbers', () =>
    redis.connect({ stringNumbers: true }),
  );
  redis.conformance('node-redis', () => redis.connectNodeRedis());

  it('L3: with 1,000 waiters on four nodes one release wakes one of them', async () => {
    const prefix = redis.newPrefix();
    await oneReleaseWakesOne(async () => redisEngine({ client: redis.connect(), prefix }));
  }, 90_000);

  it('S1, S9, L5: acquires fail as unavailable while Redis is down, and persisted grants survive its restart (docs/databases/redis.md)', async () => {
    const engine = redisEngine({ client: redis.connect(), prefix: redis.newPrefix() });
    const pawl = open(engine);
    const lease = await pawl.acquire('x', { ttlMs: 60_000 });
    await redis.server.kill();
    await expect(pawl.tryAcquire('y')).rejects.toMatchObject({
      code: expect.stringMatching(/PAWL_ENGINE_UNAVAILABLE|PAWL_OUTCOME_UNKNOWN/),
    });
    await redis.server.start(true);
    await survivesRestart(pawl, lease);
    await pawl.close();
    await engine.close();
  }, 60_000);
});

describe.skipIf(!have)('on a cluster of three Redis', () => {
  const nodes = [new RedisServer(), new RedisServer(), new RedisServer()];
  const clusters: Cluster[] = [];
  const connectCluster = (options: { enableOfflineQueue?: false } = {}) => {
    const addresses = nodes.map(({ port }) => ({ host: '127.0.0.1', port }));
    const cluster = new Cluster(addresses, options);
    cluster.on('error', () => {});
    clusters.push(cluster);
    return cluster;
  };

  beforeAll(async () => {
    // By default, the nodes use the port + 10,000 among themselves. That number would be too high, so choose free ports.
    const buses = await Promise.all(nodes.map(() => freePort()));
    await Promise.all(
      nodes.map((node, i) =>
        node.start(false, ['--cluster-enabled', 'yes', '--cluster-port', `${buses[i]}`]),
      ),
    );
    const admins = nodes.map(({ port }) => new Redis({ port, host: '127.0.0.1' }));
    const slots = [0, 5461, 10923, 16384];
    for (const [i, admin] of admins.entries()) {
      await admin.cluster('ADDSLOTSRANGE', slots[i] ?? 0, (slots[i + 1] ?? 0) - 1);
      await admin.cluster('MEET', '127.0.0.1', nodes[0]?.port ?? 0, buses[0] ?? 0);
    }
    for (const admin of admins) {
      const settled = async () =>
        expect(await admin.cluster('INFO')).toMatch(/cluster_state:ok[\s\S]*cluster_known_nodes:3/);
      await vi.waitFor(settled, { timeout: 30_000, interval: 100 });
      admin.disconnect();
    }
  }, 60_000);
  afterAll(async () => {
    for (const cluster of clusters) cluster.disconnect();
    await Promise.all(nodes.map((node) => node.stop()));
  });

  it('S1, S2, L2: clients see each other’s locks under prefixes that hash to different nodes', async () => {
    for (const prefix of ['a', 'b', 'c', 'd']) {
      const engine = () => redisEngine({ client: connectCluster(), prefix });
      await seeEachOther(engine(), engine());
    }
  });

  it('L3: messages arrive even if the application’s client has enableOfflineQueue: false', async () => {
    const client = connectCluster({ enableOfflineQueue: false });
    await new Promise((resolve) => client.once('ready', resolve));
    const [engine, other] = [redisEngine({ client }), redisEngine({ client: connectCluster() })];
    const heard: string[] = [];
    engine.subscribe('inbox', (text) => heard.push(text));
    await engine.read({ keys: [], ranges: [] });
    const messages = [{ inbox: 'inbox', text: 'hello' }];
    await other.commit([{ conditions: [], alive: [], puts: [], deletes: [], messages }]);
    await expect.poll(() => heard).toEqual(['hello']);
    await engine.close();
    await other.close();
  });
});

it.skipIf(!have)(
  'in a cluster, check() asks the node with the locks, and locks work while their slot is marked as moving',
  async () => {
    const cluster = new RedisCluster();
    onTestFinished(() => cluster.stop());
    await cluster.start();
    const client = new Cluster([{ host: '127.0.0.1', port: cluster.port }]).on('error', () => {});
    onTestFinished(() => client.disconnect());
    const engine = () => redisEngine({ client });
    await cluster.nodes[1].config('SET', 'appendonly', 'yes');
    const first = engine();
    for (let i = 0; i < 10; i += 1) expect((await first.check())[0].setting).toBe('appendonly no');
    expect(await first.list('', 10)).toEqual([]);
    await seeEachOther(first, (await PREVIOUS.load('pawl/engines/redis')).redisEngine({ client }));

    const slot = await cluster.beginMove('{pawl}');
    await seeEachOther(engine(), engine());
    const pawl = open(engine());
    const lease = await pawl.acquire('kept', { ttlMs: 60_000 });
    for (const key of await cluster.nodes[0].keys('{pawl}*')) await slot.move(key);
    expect(await pawl.tryAcquire('kept')).toBeNull();
    await slot.finish();
    await lease.release();
    await pawl.close();
  },
  60_000,
);

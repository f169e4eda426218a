import { Cluster, Redis } from 'ioredis';
import OldestRedis from 'ioredis-oldest';
import { createCluster, createSentinel } from 'redis';
import oldest from 'redis-oldest';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { redisFence } from '../../src/fences/redis/index.ts';
import { connect } from '../../src/index.ts';
import { RedisCluster } from '../support/servers/redis-cluster.ts';
import { RedisSentinel } from '../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';

const host = '127.0.0.1';

describe.skipIf(!haveRedis())('Redis as a cluster, and behind Sentinel', () => {
  const [cluster, primary, sentinel] = [new RedisCluster(), new RedisServer(), new RedisSentinel()];
  const clients = [];
  beforeAll(() => Promise.all([cluster.start(), primary.start().then(() => sentinel.start(primary.port))]));
  afterAll(async () => {
    for (const client of clients) await (client.destroy ? client.destroy() : client.disconnect());
    await Promise.all([cluster.stop(), sentinel.stop(), primary.stop()]);
  });

  const connected = async (client) => {
    client.on('error', () => {});
    await client.connect();
    clients.push(client);
    return client;
  };
  const nodes = () => [{ host, port: cluster.port }];
  const rootNodes = () => [{ url: `redis://${host}:${cluster.port}` }];
  const sentinels = () => [{ host, port: sentinel.port }];
  const lazy = { lazyConnect: true, retryDelayOnTryAgain: 1 };
  const clusters = {
    'a Cluster of ioredis': (keyPrefix) => new Cluster(nodes(), { ...lazy, keyPrefix }),
    'a Cluster of the oldest ioredis': (keyPrefix) =>
      new OldestRedis.Cluster(nodes(), { ...lazy, keyPrefix }),
    'a cluster of node-redis': (keyPrefix) => createCluster({ rootNodes: rootNodes(), keyPrefix }),
  };
  const all = {
    ...clusters,
    'Sentinel with ioredis': (keyPrefix) =>
      new Redis({ name: 'main', sentinels: sentinels(), failoverDetector: true, ...lazy, keyPrefix }),
    'Sentinel with node-redis': (keyPrefix) =>
      createSentinel({ name: 'main', sentinelRootNodes: sentinels(), keyPrefix }),
  };

  it.each(
    Object.keys(all).flatMap((name) => [
      [name, undefined],
      [name, 'app:'],
    ]),
  )('S2, S7: %s, keyPrefix %s, hands a lock over and fences it', async (name, keyPrefix) => {
    const client = await connected(all[name](keyPrefix));
    const [one, other] = [await connect(client), await connect(client)];
    const lock = `${name} ${keyPrefix ?? 'without a prefix'}`;
    const key = `total:{${lock}}`;
    const add = async (tx) => [['SET', key, Number(await tx.get(key)) + 50]];
    const first = await one.acquire(lock);
    await first.transaction(client, add);
    const waiting = other.acquire(lock);
    await expect.poll(async () => (await one.inspect(lock)).waiting, { timeout: 20_000 }).toBe(1);
    await first.release();
    await (await waiting).transaction(client, add);
    const late = redisFence(client).commands(lock, first.token, [['SET', key, 0]]);
    await expect(late).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
    expect(await client.get(key)).toBe('100');
    await Promise.all([one.close(), other.close()]);
  });

  it('S7: a client of one node can fence the resources of that node', async () => {
    // This name is in slot 0.
    const fence = redisFence(cluster.nodes[1]);
    await fence.raise('06S', 2n);
    await expect(fence.raise('06S', 1n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
  });

  it('S7: the fence works in a cluster of the oldest node-redis', async () => {
    const fence = redisFence(await connected(oldest.createCluster({ rootNodes: rootNodes() })));
    expect(await fence.commands('oldest', 2n, [['INCR', 'oldest']])).toEqual([1]);
    await expect(fence.raise('oldest', 1n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
  });

  describe.each(Object.keys(clusters))('%s', (name) => {
    it('S7: writes nothing while the fence and the data are on different nodes', async () => {
      const fence = redisFence(await connected(clusters[name]()));
      const [resource, key] = [`moving ${name}`, `balance:{moving ${name}}`];
      await fence.commands(resource, 7n, [['SET', key, 100]]);
      const slot = await cluster.beginMove(key);
      await slot.move(fence.keyOf(resource));
      const add = () => fence.commands(resource, 7n, [['INCRBY', key, 50]]);
      await expect(add()).rejects.toMatchObject({ code: 'PAWL_FENCE_BUSY', outcome: 'definite' });
      await slot.move(key);
      await slot.finish();
      expect(await add()).toEqual([150]);
    });

    it('rejects the whole batch if one key is in another slot', async () => {
      const client = await connected(clusters[name]());
      const batch = redisFence(client).commands('here', 1n, [
        ['SET', 'here', 1],
        ['SET', 'there', 1],
      ]);
      await expect(batch).rejects.toMatchObject({ code: 'PAWL_FENCED_COMMAND', outcome: 'definite' });
      expect(await client.get('here')).toBeNull();
    });
  });
});

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { redisFence } from '../../src/fences/redis/index.ts';
import { connect, createPawl, type Lease } from '../../src/index.ts';
import { RedisSentinel } from '../support/servers/redis-sentinel.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { RedisShard } from '../support/servers/redis-shard.ts';
import { collectWarnings, connected, host, load, modules, throughTx } from './redis-transactions.ts';

const [KEY, HASH] = ['{a}:key', '{a}:hash'];
const SCRIPT = "return redis.call('GET', KEYS[1])";

const IOREDIS_READS = {
  command: (tx) => tx.get(KEY),
  call: (tx) => tx.call('hgetall', HASH),
  callback: (tx) => new Promise((resolve) => tx.get(KEY, (_, value) => resolve(value))),
  pipeline: (tx) => tx.pipeline().get(KEY).hgetall(HASH).exec(),
  multi: (tx) => tx.multi().get(KEY).exec(),
  script: (tx) => tx.eval(SCRIPT, 1, KEY),
  stream: (tx) => tx.hscanStream(HASH).toArray(),
};

function nodeRedisReads(client) {
  const isCluster = 'getSlotMaster' in client;
  const raw = (key) => (tx) => tx.sendCommand(...(isCluster ? [key] : []), true, ['GET', KEY]);
  return {
    command: (tx) => tx.get(KEY),
    severalKeys: (tx) => tx.mGet([KEY, KEY]),
    raw: raw(KEY),
    multi: (tx) => tx.multi().get(KEY).exec(),
    pipeline: (tx) => tx.multi().get(KEY).execAsPipeline(),
    module: (tx) => tx.json.get(KEY),
    ...(client.evalRo && { script: (tx) => tx.eval(SCRIPT, { keys: [KEY] }) }),
    ...(client.withTypeMapping && { view: (tx) => tx.withTypeMapping({}).get(KEY), keyless: raw(undefined) }),
    ...(client.hScanIterator && { iterator: (tx) => tx.hScanIterator(HASH).next() }),
  };
}

/** Some clients pick a server at random, so one read proves little. */
const repeat = (read) => Promise.all(Array.from({ length: 30 }, read));

async function expectStale(client) {
  // With automatic pipelining, concurrent reads all go to the same server.
  await expect.poll(() => repeat(() => client.get(KEY)), { interval: 1, timeout: 20_000 }).toContain('old');
}

async function expectFreshOnlyThroughTx(client, reads) {
  const warnings = collectWarnings();
  for (const [form, read] of Object.entries(reads)) {
    const [, values] = await throughTx(client, (tx) =>
      Promise.all([expectStale(client), repeat(() => read(tx)), expectStale(client)]),
    );
    expect(JSON.stringify(values), form).toContain('new');
    expect(JSON.stringify(values), form).not.toContain('old');
  }
  expect(warnings).toEqual([]);
}

async function nodeCluster(name, { port }, options = {}) {
  const { createCluster } = await load(name);
  return connected(
    createCluster({ rootNodes: [{ socket: { host, port } }], modules, useReplicas: true, ...options }),
  );
}

describe.skipIf(!haveRedis())('with a Redis replica that lags', () => {
  const [cluster, pair, sentinel] = [new RedisShard(), new RedisShard(), new RedisSentinel()];
  const pawl = createPawl(memoryEngine());
  /** Its token has reached the replica of `pair`. With any other token, a transaction fails there before it reads. */
  let lease: Lease;
  beforeAll(async () => {
    await Promise.all([cluster.start('cluster'), pair.start('standalone')]);
    await sentinel.start(pair.port);
    const admin = pair.primary.duplicate({ port: sentinel.port });
    const knowsReplica = async () =>
      /"flags"."slave"/.test(JSON.stringify(await admin.sentinel('REPLICAS', 'main')));
    await vi.waitUntil(knowsReplica, 60_000).finally(() => admin.disconnect());
    lease = await pawl.acquire('replicated', { ttlMs: 600_000 });
    await lease.transaction(pair.primary, () => []);
    for (const shard of [cluster, pair]) {
      const write = (value) => shard.primary.multi().set(KEY, value).hset(HASH, 'field', value).exec();
      await write('old');
      await shard.lag();
      await write('new');
    }
  }, 180_000);
  afterAll(() => Promise.all([pawl.close(), cluster.stop(), pair.stop(), sentinel.stop()]));

  const sentinels = () => [{ host, port: sentinel.port }];
  const ioCluster = async (name, options) =>
    connected(new (await load(name)).Cluster([{ host, port: cluster.port }], options));

  describe.each(['ioredis', 'ioredis-5', 'ioredis-oldest'])('%s', (name) => {
    it.each([
      { scaleReads: 'slave' },
      { scaleReads: 'all' },
      { scaleReads: (nodes) => nodes[1] },
      { scaleReads: 'slave', enableAutoPipelining: true },
    ])('S10: only tx reads from the primary with %o', async (options) => {
      await expectFreshOnlyThroughTx(await ioCluster(name, options), IOREDIS_READS);
    });

    it('S10: sends a read to the primary after it has waited for a reconnect', async () => {
      const client = await ioCluster(name, { scaleReads: 'slave' });
      const values = await throughTx(client, async (tx) => {
        await new Promise((resolve) => client.once('reconnecting', resolve).disconnect(true));
        return Promise.all([client.get(KEY), tx.get(KEY), tx.pipeline().get(KEY).exec()]);
      });
      expect(values).toEqual(['old', 'new', [[null, 'new']]]);
    });

    it('S2, S7: a Sentinel client needs failoverDetector, both for locks and for a fence', async () => {
      const Redis = await load(name);
      const open = (options) => connected(new Redis({ name: 'main', sentinels: sentinels(), ...options }));
      const [without, withDetector] = [await open({}), await open({ failoverDetector: true })];
      await expect(connect(without)).rejects.toThrow('failoverDetector: true');
      await expect(throughTx(without, (tx) => tx.get(KEY))).rejects.toThrow('failoverDetector: true');
      await (await connect(withDetector)).close();
      expect(await throughTx(withDetector, (tx) => tx.get(KEY))).toBe('new');
    });
  });

  it.each(['redis', 'redis-5', 'redis-4', 'redis-oldest'])(
    'S10: only tx reads from the primary with useReplicas of %s (docs/reference/known-issues.md)',
    async (name) => {
      const client = await nodeCluster(name, cluster);
      await expectFreshOnlyThroughTx(client, nodeRedisReads(client));
    },
  );

  it.each(['redis', 'redis-5', 'redis-5.1'])(
    'S10: only tx reads from the primary with replicaPoolSize of %s',
    async (name) => {
      const { createSentinel } = await load(name);
      const options = { name: 'main', sentinelRootNodes: sentinels(), replicaPoolSize: 1, modules };
      const client = await connected(createSentinel(options));
      await expectFreshOnlyThroughTx(client, nodeRedisReads(client));
    },
  );

  it.each([
    ['redis-5.1', (tx) => tx.get(KEY)],
    ['redis-4', (tx) => tx.sendCommand(undefined, true, ['GET', KEY])],
  ])("S10: fails a read that it can't redirect in a cluster of %s", async (name, read) => {
    const client = await nodeCluster(name, cluster);
    await throughTx(client, (tx) => tx.sendCommand(undefined, true, ['PING']));
    await expect(throughTx(client, read)).rejects.toThrow('a replica or a cache');
  });

  it("S10: fails the transaction of a Sentinel client with role: 'slave', even if the callback catches the error", async () => {
    const Redis = await load('ioredis');
    const client = await connected(new Redis({ name: 'main', sentinels: sentinels(), role: 'slave' }));
    const callback = (tx) => tx.get(KEY).then(expect.unreachable, () => []);
    await expect(lease.transaction(client, callback)).rejects.toThrow('a replica or a cache');
  });

  it('asks the primary whether a key that starts with the keyPrefix is ambiguous', async () => {
    const client = await ioCluster('ioredis', { scaleReads: 'slave', keyPrefix: 'app:' });
    await client.set('app:{b}', 1);
    expect(await client.exists('app:{b}')).toBe(0);
    await expect(redisFence(client).commands('b', 1n, [['INCR', 'app:{b}']])).rejects.toThrow('{b}" exists');
  });

  it('S10: fails a read that a wrapper delays', async () => {
    const client = await ioCluster('ioredis', { scaleReads: 'slave' });
    const get = client.get.bind(client);
    client.get = (key) => Promise.resolve(key).then(get);
    await expect(throughTx(client, (tx) => tx.get(KEY))).rejects.toThrow('a replica or a cache');
  });

  describe.each(['ioredis', 'ioredis-oldest', 'redis', 'redis-5', 'redis-5.1', 'redis-4'])(
    'a cluster of %s',
    (name) => {
      const open = (useReplicas) =>
        name.startsWith('ioredis')
          ? ioCluster(name, { scaleReads: useReplicas ? 'slave' : 'master' })
          : nodeCluster(name, cluster, { useReplicas });

      it("is left untouched if it doesn't use replicas", async () => {
        const [client, warnings] = [await open(false), collectWarnings()];
        const { sendCommand } = client;
        expect(await throughTx(client, (tx) => tx.get(KEY))).toBe('new');
        expect(client.sendCommand).toBe(sendCommand);
        expect(warnings).toEqual([]);
      });

      it('S2, S7: reads locks and tokens from the primary', async () => {
        const client = await open(true);
        await expectStale(client);
        const [one, other, fence] = [await connect(client), await connect(client), redisFence(client)];
        onTestFinished(() => Promise.all([one.close(), other.close()]));
        const { token } = await one.acquire(name);
        await fence.raise(name, token);
        for (const { holders } of await repeat(() => other.inspect(name))) expect(holders).toHaveLength(1);
        expect(new Set(await repeat(() => fence.highest(name)))).toEqual(new Set([token]));
      });
    },
  );
});

it.skipIf(!haveRedis())('finds the primary with useReplicas after a failover and back', async () => {
  const shard = new RedisShard();
  onTestFinished(() => shard.stop());
  await shard.start('cluster');
  const calls = [];
  for (const name of ['redis', 'redis-5', 'redis-5.1', 'redis-4']) {
    // Each call has its own client, so that none of them finds the primary for another.
    const pawl = await connect(await nodeCluster(name, shard));
    onTestFinished(() => pawl.close());
    const [writer, reader] = [
      redisFence(await nodeCluster(name, shard)),
      redisFence(await nodeCluster(name, shard)),
    ];
    calls.push(async (round) => {
      await pawl.withLock(name, { waitMs: 30_000 }, () => {});
      expect(await writer.commands(name, 1n, [['INCR', `{${name}}`]])).toEqual([round]);
      expect(await reader.highest('raised')).toBe(BigInt(round));
    });
  }
  for (const round of [1, 2]) {
    await shard.failOver();
    if (round === 2) await shard.lag();
    await redisFence(shard.primary).raise('raised', BigInt(round));
    await Promise.all(calls.map((call) => call(round)));
  }
});

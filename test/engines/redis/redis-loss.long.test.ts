import { fork } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { Cluster, Redis } from 'ioredis';
import { createCluster, createSentinel } from 'redis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { DEFAULT_TTL_MS } from '../../../src/leases/options.ts';
import { RedisCluster } from '../../support/servers/redis-cluster.ts';
import { NO_REPLICA_SYNC_DELAY } from '../../support/servers/redis-pair.ts';
import { RedisSentinel } from '../../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';
import { RedisShard } from '../../support/servers/redis-shard.ts';
import { disconnectLater, LONG, PATIENT, SUSPENDED, startRedis, witnessOn } from './losing-redis.ts';

const host = '127.0.0.1';

async function started<S extends { start(...args): Promise<void>; stop(): Promise<void> }>(
  server: S,
  ...args
) {
  onTestFinished(() => server.stop());
  await server.start(...args);
  return server;
}

async function connected(client) {
  onTestFinished(() => client.destroy());
  await client.on('error', () => {}).connect();
  return client;
}

/** What an attempt to take the lock results in. While a client looks for the primary, that is some other error. */
const attempt = (pawl, name = 'invoice') =>
  pawl.tryAcquire(name, LONG).then(
    (lease) => ({ isGranted: lease !== null }),
    (error) => error,
  );

async function expectSuspension(pawl, name?: string): Promise<void> {
  const results = [];
  await expect
    .poll(async () => results[results.push(await attempt(pawl, name)) - 1], PATIENT)
    .toMatchObject(SUSPENDED);
  expect(results).not.toContainEqual({ isGranted: true });
}

describe.skipIf(!haveRedis())('a Redis with default settings', () => {
  it('S2, L1: in 20 restarts under traffic from three processes, no callbacks overlap, and locks return within a TTL and 5 seconds', async () => {
    const redis = await startRedis({ flags: ['--save', '3600 1 300 100 60 10000'] });
    const events: { event: 'start' | 'end'; atMs: number }[] = [];
    const served = new Set<string>();
    for (const kind of ['a connection string', 'ioredis', 'redis']) {
      const worker = fork(new URL('losing-worker.ts', import.meta.url), [
        `redis://${host}:${redis.port}`,
        kind,
      ]);
      onTestFinished(() => void worker.kill('SIGKILL'));
      worker.on('message', (message: (typeof events)[number]) => {
        events.push(message);
        served.add(kind);
      });
    }
    await expect.poll(() => served.size, { timeout: 120_000 }).toBe(3);
    const startAfter = async (sinceMs: number) => {
      const find = () => events.find(({ event, atMs }) => event === 'start' && atMs > sinceMs)?.atMs;
      await expect.poll(find, PATIENT).toBeDefined();
      return find();
    };
    const waits = [];
    await startAfter(Date.now());
    for (let round = 0; round < 20; round += 1) {
      // Redis has no snapshot at first. Later ones have the current holder, or are as old as the round before.
      if (round >= 8 && round % 2 === 0) await redis.admin.save();
      if (round >= 8 && round % 4 === 0) await startAfter(Date.now());
      await redis.restart();
      const backAtMs = Date.now();
      waits.push((await startAfter(backAtMs)) - backAtMs);
    }
    const order = events.toSorted((a, b) => a.atMs - b.atMs || a.event.localeCompare(b.event));
    expect(order.filter(({ event }, i) => event === order[i - 1]?.event)).toEqual([]);
    expect(Math.max(...waits)).toBeLessThan(DEFAULT_TTL_MS + 5000);
  }, 600_000);
});

describe.skipIf(!haveRedis()).each([
  [
    'ioredis',
    (port) =>
      disconnectLater(new Redis({ name: 'main', sentinels: [{ host, port }], failoverDetector: true })),
    (port) => disconnectLater(new Cluster([{ host, port }])),
  ],
  [
    'node-redis',
    (port) =>
      connected(createSentinel({ name: 'main', sentinelRootNodes: [{ host, port }], scanInterval: 500 })),
    (port) => connected(createCluster({ rootNodes: [{ url: `redis://${host}:${port}` }] })),
  ],
])('with %s', (_, viaSentinel, viaCluster) => {
  async function holdWithRival(open) {
    const [holder, rival] = [await witnessOn(await open()), await witnessOn(await open())];
    await rival.withLock('other', LONG, () => {});
    await holder.acquire('invoice', LONG);
    return rival;
  }

  async function behindSentinel() {
    const shard = await started(new RedisShard(), 'standalone');
    const sentinel = await started(new RedisSentinel(), shard.port);
    const control = disconnectLater(new Redis(sentinel.port, host));
    const rival = await holdWithRival(() => viaSentinel(sentinel.port));
    const failOver = async () => {
      await expect.poll(() => control.call('SENTINEL', 'FAILOVER', 'main').catch(String), PATIENT).toBe('OK');
      const primaryPort = async () => (await control.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'main'))[1];
      await expect.poll(primaryPort, PATIENT).toBe(`${shard.replica.options.port}`);
      // The clients must not go on with the old primary, which has all locks.
      await shard.primary.acl('SETUSER', 'default', '-@scripting');
    };
    await shard.lag();
    return { shard, rival, failOver };
  }

  it('S2: grants nothing after Sentinel has promoted an empty replica', async () => {
    const { shard, rival, failOver } = await behindSentinel();
    await shard.replica.config('SET', 'replica-read-only', 'no');
    await shard.replica.flushall();
    await failOver();
    await expectSuspension(rival);
  });

  it('S2: grants nothing after Sentinel has promoted a replica that has the locks', async () => {
    const { rival, failOver } = await behindSentinel();
    await failOver();
    await expectSuspension(rival, 'other');
  });

  it.each([
    ['empty', false],
    ['from a snapshot', true],
  ])('S2: grants nothing after the node of a cluster has restarted %s', async (_, isSaved) => {
    const cluster = await started(new RedisCluster());
    for (const node of cluster.nodes) node.on('error', () => {});
    const rival = await witnessOn(await viaCluster(cluster.port));
    await rival.acquire('other', LONG);
    if (isSaved) await cluster.nodes[0].save();
    await (await witnessOn(await viaCluster(cluster.port))).acquire('invoice', LONG);
    const [, bus] = await cluster.nodes[0].config('GET', 'cluster-port');
    await cluster.servers[0].kill();
    await cluster.servers[0].start(false, ['--cluster-enabled', 'yes', '--cluster-port', bus]);
    await expectSuspension(rival);
  });

  it('does not wait after a cluster has moved the locks to another node', async () => {
    const cluster = await started(new RedisCluster());
    const rival = await holdWithRival(() => viaCluster(cluster.port));
    const slot = await cluster.beginMove('{pawl}');
    for (const key of await cluster.nodes[0].keys('{pawl}*')) await slot.move(key);
    await slot.finish();
    expect([await attempt(rival, 'other'), await attempt(rival)]).toEqual([
      { isGranted: true },
      { isGranted: false },
    ]);
  });

  it('S2: grants nothing after a failover in a cluster', async () => {
    const shard = await started(new RedisShard(), 'cluster');
    const rival = await holdWithRival(() => viaCluster(shard.port));
    await shard.failOver();
    await expectSuspension(rival, 'other');
  });
});

it.skipIf(!haveRedis())(
  'S2: grants nothing after the address has moved to an empty server that has been running for longer than the TTL',
  async () => {
    const [first, spare] = [await startRedis(), await startRedis()];
    const client = first.client();
    const pawl = await witnessOn(client);
    await sleep(DEFAULT_TTL_MS + 2000);
    await pawl.acquire('invoice');
    client.options.port = spare.port;
    client.disconnect(true);
    await expect(pawl.acquire('other')).rejects.toMatchObject(SUSPENDED);
  },
);

it.skipIf(!haveRedis())(
  'does not wait after a young server has got its first replica, which changes its replication ID',
  async () => {
    const redis = await startRedis({ flags: NO_REPLICA_SYNC_DELAY });
    const pawl = await redis.connect();
    await pawl.acquire('invoice', LONG);
    await started(new RedisServer(), false, ['--replicaof', host, `${redis.port}`]);
    await expect.poll(() => redis.admin.info('replication'), PATIENT).toContain('state=online');
    await pawl.acquire('other', LONG);
  },
);

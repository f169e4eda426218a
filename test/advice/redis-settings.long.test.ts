import { Cluster, Redis } from 'ioredis';
import { describe, expect, it } from 'vitest';
import { redisFence } from '../../src/fences/redis/index.ts';
import { connect } from '../../src/index.ts';
import { DOCUMENTED_ACL } from '../engines/redis/documented-acl.ts';
import { RedisCluster } from '../support/servers/redis-cluster.ts';
import { NO_REPLICA_SYNC_DELAY } from '../support/servers/redis-pair.ts';
import { RedisSentinel } from '../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { closing, quote, STALE, started } from './database-setup.ts';

const host = '127.0.0.1';
const newClient = ({ port }, options = {}) =>
  closing(
    new Redis({ host, port, ...options }).on('error', () => {}),
    'disconnect',
  );
const setting = (name: string) => [name, quote('databases/redis', new RegExp(`\`${name} (.+?)\``))];

async function startPair() {
  const primary = await started(new RedisServer(), false, NO_REPLICA_SYNC_DELAY);
  const replica = await started(new RedisServer(), false, ['--replicaof', host, `${primary.port}`]);
  const admin = newClient(primary);
  await expect.poll(() => admin.info('replication')).toContain('state=online');
  return { primary, replica, admin };
}

describe.skipIf(!haveRedis())('Redis', () => {
  it('S2: requires failoverDetector, with which a client leaves an old primary that still accepts writes (docs/databases/redis.md)', async () => {
    const { primary, replica, admin } = await startPair();
    const sentinel = await started(new RedisSentinel(), primary.port);
    const options = { name: 'main', sentinels: [{ host, port: sentinel.port }] };
    const detecting = newClient(sentinel, { ...options, failoverDetector: true });
    await using following = await connect(detecting);
    await expect(connect(newClient(sentinel, options))).rejects.toThrow('failoverDetector: true');
    // Sentinel would demote the old primary after about 10 seconds. Prevent that, so that the test needn't hurry.
    await admin.acl('SETUSER', 'default', '-slaveof', '-replicaof');
    const operator = newClient(sentinel);
    await expect.poll(() => operator.call('SENTINEL', 'FAILOVER', 'main')).toBe('OK');
    await expect.poll(() => detecting.info('server')).toContain(`tcp_port:${replica.port}`);

    await using holder = await connect(newClient(replica));
    await holder.acquire('invoice');
    expect((await following.inspect('invoice')).holders).toHaveLength(1);
  });

  it('the ACL for a cluster keeps locks working while their slot moves (docs/databases/redis.md)', async () => {
    const cluster = await started(new RedisCluster());
    const more = quote('databases/redis', /In a cluster, add `(.+?)`/).split(' ');
    for (const node of cluster.nodes)
      await node.acl('SETUSER', 'app', 'on', '>dummy', ...DOCUMENTED_ACL, ...more);
    const redisOptions = { username: 'app', password: 'dummy' };
    const client = closing(new Cluster([{ host, port: cluster.port }], { redisOptions }), 'disconnect');
    await using pawl = await connect(client);
    await pawl.withLock('invoice', () => {});
    const slot = await cluster.beginMove('{pawl}');
    for (const key of await cluster.nodes[0].keys('{pawl}*')) await slot.move(key);
    expect(await pawl.withLock('invoice', () => 'granted')).toBe('granted');
  });

  it('min-replicas-to-write stops a primary that is cut off from granting locks (docs/databases/redis.md)', async () => {
    const { replica, admin } = await startPair();
    await admin.config('SET', ...setting('min-replicas-to-write'));
    await admin.config('SET', 'min-replicas-max-lag', 1);
    await using pawl = await connect(admin);
    const attempt = () => pawl.withLock('invoice', { waitMs: 0 }, () => 'granted').catch(String);
    await expect.poll(attempt).toBe('granted');
    replica.signal('SIGSTOP');
    await expect.poll(attempt).toContain('NOREPLICAS');
    replica.signal('SIGCONT');
    await expect.poll(attempt).toBe('granted');
  });

  it("S2: BLPOP only affects locks on the application's own client (docs/databases/redis.md)", async () => {
    const server = await started(new RedisServer());
    const client = newClient(server);
    await using separate = await connect(`redis://${host}:${server.port}`);
    await using sharing = await connect(client);
    const kept = await separate.acquire('invoice', { ttlMs: 5000 });
    const blocked = await sharing.acquire('report', { ttlMs: 5000 });
    await client.blpop('queue', 5.5);
    expect([kept.held, blocked.held]).toEqual([true, false]);
  });

  it("S7: a full Redis only keeps a fence's token with noeviction (docs/databases/redis.md)", async () => {
    const client = newClient(await started(new RedisServer()));
    const fence = redisFence(client);
    async function fillUp(policy: string[]) {
      await client.config('SET', ...policy);
      await client.config('SET', 'maxmemory', 1);
      await expect.poll(() => client.set('more', '').catch(String)).toContain('OOM');
      await client.config('SET', 'maxmemory', 0);
    }
    await fence.raise('invoice', 2n);
    await fillUp(setting('maxmemory-policy'));
    await expect(fence.raise('invoice', 1n)).rejects.toMatchObject(STALE);
    await fillUp(['maxmemory-policy', 'allkeys-lru']);
    await fence.raise('invoice', 1n);
  });

  it('maxRetriesPerRequest: 0 keeps socketTimeout from running a command twice (docs/databases/redis.md)', async () => {
    const server = await started(new RedisServer());
    const clients = [{ maxRetriesPerRequest: 0 }, {}].map((more) =>
      newClient(server, { socketTimeout: 3000, ...more }),
    );
    await Promise.all(clients.map((client) => client.ping()));
    server.signal('SIGSTOP');
    const calls = Promise.allSettled(clients.map((client, i) => client.incr(`count:${i}`)));
    await expect.poll(() => clients.map(({ status }) => status)).not.toContain('ready');
    server.signal('SIGCONT');
    await calls;
    expect(await newClient(server).mget('count:0', 'count:1')).toEqual(['1', '2']);
  });
});

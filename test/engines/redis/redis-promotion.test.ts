import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { LockNode } from '../../../src/node/lock-node.ts';
import { NO_REPLICA_SYNC_DELAY } from '../../support/servers/redis-pair.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { RedisShard } from '../../support/servers/redis-shard.ts';
import { disconnectLater, LONG, PATIENT, SUSPENDED, startRedis, witnessOn } from './losing-redis.ts';

const TICK = new Date('2026-01-31');
const STATE = '{pawl}:state';

async function inUse(ttlMs = LONG.ttlMs) {
  const redis = await startRedis();
  const pawl = await redis.connect();
  await pawl.withLock('first', { ttlMs }, () => {});
  return { redis, pawl };
}

describe.skipIf(!haveRedis())('after Redis has promoted a replica', () => {
  it('S2: nobody gets a lock whose grant the replica has missed', async () => {
    const shard = new RedisShard();
    onTestFinished(() => shard.stop());
    await shard.start('standalone');
    const connectTo = ({ options }) => witnessOn(disconnectLater(new Redis(options.port, options.host)));
    const holder = await connectTo(shard.primary);
    await holder.withLock('first', LONG, () => {});
    await shard.lag();
    await holder.acquire('invoice', LONG);
    await shard.replica.replicaof('NO', 'ONE');
    await expect((await connectTo(shard.replica)).acquire('invoice')).rejects.toMatchObject(SUSPENDED);
  });

  it('S2: nobody gets a lock that was granted while the replica restarted from its append-only file', async () => {
    const primary = await startRedis({ flags: NO_REPLICA_SYNC_DELAY });
    const replica = await startRedis({
      persistent: true,
      flags: ['--replicaof', '127.0.0.1', `${primary.port}`],
    });
    const holder = await primary.connect();
    await holder.withLock('first', LONG, () => {});
    await expect.poll(() => replica.admin.exists(STATE).catch(() => 0), PATIENT).toBe(1);
    await expect
      .poll(() => replica.admin.info('persistence'), PATIENT)
      .toMatch(/aof_enabled:1\s+aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/);
    // The replica's next copy doesn't arrive before its promotion.
    await primary.admin.acl('SETUSER', 'default', '-psync', '-sync');
    await replica.restart();
    await holder.acquire('invoice', LONG);
    await replica.admin.replicaof('NO', 'ONE');
    expect(await replica.admin.exists(STATE)).toBe(1);
    await expect((await replica.connect()).acquire('invoice')).rejects.toMatchObject(SUSPENDED);
  });

  it('L1: the wait is as long as the TTL in use, and a past lock with a long one does not count', async () => {
    const { redis, pawl } = await inUse(3_600_000);
    await pawl.close();
    const waitAfterPromotion = async (client) => {
      await redis.promote();
      return (await client.acquire('invoice', { ttlMs: 1000 }).catch((error) => error)).suspendedMs;
    };
    const next = await redis.connect();
    expect(await waitAfterPromotion(next)).toSatisfy((ms: number) => ms > 5000 && ms <= 10_000);
    await next.acquire('opens a session', { ttlMs: 30_000 }).catch(() => {});
    expect(await waitAfterPromotion(next)).toSatisfy((ms: number) => ms > 20_000 && ms <= 30_000);
  });

  it('S2: the store waits although its last write is five minutes old, as on a replica whose link was down', async () => {
    const { redis, pawl } = await inUse();
    await pawl.close();
    await redis.admin.hincrby(STATE, 'renewed', -300_000);
    await redis.promote();
    await expect((await redis.connect()).acquire('invoice')).rejects.toMatchObject(SUSPENDED);
  });

  it('S2: the store waits after two failovers without a call in between', async () => {
    const { redis, pawl } = await inUse();
    await redis.promote();
    await redis.promote();
    await expect(pawl.acquire('invoice', LONG)).rejects.toMatchObject(SUSPENDED);
  });

  it('L1: a store that has been idle for over six minutes does not wait', async () => {
    const { redis, pawl } = await inUse(10_000);
    await redis.admin.hincrby(STATE, 'renewed', -400_000);
    await redis.promote();
    await pawl.acquire('invoice', { ttlMs: 10_000 });
  });

  it('L1: users of whom only one may call INFO do not take each other for a failover', async () => {
    const redis = await startRedis();
    await redis.promote();
    await redis.admin.acl('SETUSER', 'default', '-info');
    const blind = disconnectLater(
      new Redis({ host: '127.0.0.1', port: redis.port, enableReadyCheck: false }),
    );
    const clients = [await redis.connect(), await witnessOn(blind)];
    for (let i = 0; i < 6; i += 1) await clients[i % 2].withLock('invoice', () => {});
  });

  it('C8: a drain does not wait for a call that waits for the store', async () => {
    const { redis, pawl } = await inUse();
    await redis.promote();
    const call = pawl
      .withLock('invoice', { ...LONG, waitMs: 60_000 }, expect.unreachable)
      .catch((error) => error);
    await expect.poll(() => pawl.logged, PATIENT).toHaveLength(1);
    await pawl.close({ drainMs: 60_000 });
    expect(await call).toMatchObject({ code: expect.stringMatching(/PAWL_ENGINE_UNAVAILABLE|PAWL_CLOSED/) });
  });

  it("J1: a job's result is accepted at the first attempt, although it shares its commit with an acquire", async () => {
    const redis = await startRedis();
    const engine = redisEngine({ client: redis.client() });
    const node = new LockNode(engine);
    onTestFinished(() => node.close().then(() => engine.close()));
    const session = await node.ask({ method: 'openSession', ...LONG });
    const acquire = (name: string, tick?: object) =>
      node.ask({
        method: 'acquire',
        session,
        request: name,
        locks: [{ name, mode: 'exclusive', permits: null, tick }],
        wait: false,
        owner: {},
        lockDelayMs: 0,
        barging: false,
      });
    const { grants } = await acquire('report', { atMs: TICK.getTime(), takeOver: true });
    await redis.promote();
    const result = { outcome: 'succeeded' };
    expect(
      await Promise.all([
        acquire('invoice').catch((error) => error),
        node.ask({ method: 'release', session, request: 'report', grants, forget: true, result }),
      ]),
    ).toMatchObject([SUSPENDED, { kind: 'released' }]);
    expect((await node.ask({ method: 'inspect', name: 'report' })).job.lastRun).toMatchObject(result);
  });

  it('J1: a job records its result although a waiter is next in line', async () => {
    const { redis, pawl } = await inUse();
    const waiter = await redis.connect();
    await pawl.oncePer(
      'report',
      TICK,
      async () => {
        waiter.acquire('report', { waitMs: 60_000 }).catch(() => {});
        await expect.poll(async () => (await pawl.inspect('report')).waiting, PATIENT).toBe(1);
        await redis.promote();
      },
      LONG,
    );
    expect(await pawl.inspect('report')).toMatchObject({
      holders: [],
      waiting: 1,
      job: { lastRun: { outcome: 'succeeded' } },
    });
  });

  it('S5: a release succeeds although the store has to remember its request', async () => {
    const { redis, pawl } = await inUse();
    const lease = await pawl.acquire('invoice', { ...LONG, requestId: 'chosen by the user' });
    await redis.promote();
    await lease.release();
    expect((await pawl.inspect('invoice')).holders).toEqual([]);
  });

  it('L2: a queue keeps its order, and nobody in it gets the lock before the wait is over', async () => {
    const ttlMs = 3000;
    const { redis, pawl } = await inUse(ttlMs);
    const lease = await pawl.acquire('invoice', { ttlMs });
    const [order, calls] = [[], []];
    const join = (i: number) =>
      calls.push(pawl.withLock('invoice', { ttlMs, waitMs: 30_000 }, () => order.push(i) && Date.now()));
    for (const i of [0, 1, 2]) {
      join(i);
      await expect.poll(async () => (await pawl.inspect('invoice')).waiting, PATIENT).toBe(i + 1);
    }
    const promotedAtMs = Date.now();
    await redis.promote();
    await lease.release();
    await sleep(100);
    join(3);
    expect(Math.min(...(await Promise.all(calls)))).toBeGreaterThanOrEqual(promotedAtMs + ttlMs);
    expect(order).toEqual([0, 1, 2, 3]);
  });
});

import { Redis } from 'ioredis';
import { createPawl } from 'pawl';
import { redlock } from 'pawl/engines/redlock';
import { redisFence } from 'pawl/fences/redis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { RedisCluster } from '../../support/servers/redis-cluster.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';
import { freePort } from '../../support/servers/server-tools.ts';

/* The server is healthy but the wrong one, so the advice must not send the user looking for an outage or a missing privilege. */

const UNAVAILABLE = { code: 'PAWL_ENGINE_UNAVAILABLE', outcome: 'definite', retryable: true };

function lockError(where) {
  const pawl = createPawl(where);
  onTestFinished(() => pawl.close());
  return pawl.withLock('invoice', { waitMs: 0 }, () => {}).catch((error) => error);
}

function clientOf({ port }: RedisServer): Redis {
  const client = new Redis(port, '127.0.0.1');
  onTestFinished(() => client.disconnect());
  return client;
}

describe.skipIf(!haveRedis())('on one node of a Redis Cluster', () => {
  const cluster = new RedisCluster();
  const [, withoutLocks] = cluster.servers;
  beforeAll(() => cluster.start());
  afterAll(() => cluster.stop());

  it.each([
    ['a connection string', () => `redis://127.0.0.1:${withoutLocks.port}`],
    ['a plain client', () => clientOf(withoutLocks)],
  ])('a lock with %s asks for a cluster client', async (_, where) => {
    const error = await lockError(where());
    expect(error).toMatchObject(UNAVAILABLE);
    expect(error.message).toMatch(/MOVED.*Pass a cluster client/);
  });

  it.each([
    ['MOVED', '{invoice}'],
    ['CROSSSLOT', 'invoice'],
  ])('Redlock asks for independent servers after %s', async (reply, name) => {
    const locks = redlock({ clients: [clientOf(withoutLocks)], instanceTimeoutMs: 10_000 });
    const error = await locks.tryAcquire(name, { ttlMs: 60_000 }).catch((error) => error);
    expect(error).toMatchObject(UNAVAILABLE);
    expect(error.message).toMatch(new RegExp(`${reply}.*needs independent servers`));
  });

  it('a lock asks for a cluster client while its slot is leaving the node', async () => {
    await cluster.beginMove('{pawl}');
    expect((await lockError(clientOf(cluster.servers[0]))).message).toMatch(/ASK.*Pass a cluster client/);
  });
});

describe.skipIf(!haveRedis())('on a replica', () => {
  async function replicaClient(...settings: string[]): Promise<Redis> {
    const replica = new RedisServer();
    onTestFinished(() => replica.stop());
    // Nothing listens on that port, because the replica needs no data.
    await replica.start(false, ['--replicaof', '127.0.0.1', `${await freePort()}`, ...settings]);
    return clientOf(replica);
  }

  it.each([
    ['READONLY', 'yes'],
    ['MASTERDOWN', 'no'],
  ])('a lock asks for the primary after %s', async (reply, servesStaleData) => {
    const error = await lockError(await replicaClient('--replica-serve-stale-data', servesStaleData));
    expect(error).toMatchObject(UNAVAILABLE);
    expect(error.message).toMatch(new RegExp(`${reply}.*Connect to the primary`));
  });

  it('the fence asks for the primary, and not for a privilege', async () => {
    const fence = redisFence(await replicaClient());
    const error = await fence.raise('invoice', 1n).catch((error) => error);
    expect(error).toMatchObject({ code: 'PAWL_FENCE_BUSY' });
    expect(error.message).toContain('Connect to the primary');
    expect(error.message).not.toContain('Allow GET and SET');
  });
});

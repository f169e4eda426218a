import type { Redis } from 'ioredis';
import { beforeEach, describe, expect, it } from 'vitest';
import { redlock } from '../../src/engines/redlock/index.ts';
import { redisFence } from '../../src/fences/redis/index.ts';
import { withRedis } from '../fences/redis/with-redis.ts';
import { haveRedis } from '../support/servers/redis-server.ts';
import { LAYOUTS } from './layouts.ts';
import { restore } from './saved.ts';

describe.skipIf(!haveRedis())('saved tokens in Redis', () => {
  let redis: Redis;
  const server = withRedis((client) => {
    redis = client;
  });
  beforeEach(() => redis.flushall());
  const restoreTokens = (layout) =>
    restore('redis-tokens', layout, { kind: 'redis', address: `redis://127.0.0.1:${server.port}` });

  it.each([...LAYOUTS.map((layout) => [layout, {}]), ['4c317ed', { prefix: 'mine' }]])(
    'U2, S1: Redlock continues the counters of %s, with the options %j',
    async (layout, options) => {
      await restoreTokens(layout);
      const locks = redlock({ clients: [redis], instanceTimeoutMs: 5000, ...options });
      for (const token of [3n, 4n]) {
        const lease = await locks.acquire('rechnung/ä', { ttlMs: 60_000 });
        expect(lease.token).toBe(token);
        await lease.release();
      }
    },
  );

  it.each(LAYOUTS)('U2, S7: the fence rejects tokens below those that %s accepted', async (layout) => {
    await restoreTokens(layout);
    const fence = redisFence(redis);
    for (const resource of ['cart', '{user:1}:cart']) {
      expect(await fence.highest(resource)).toBe(10n);
      await expect(fence.raise(resource, 9n)).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
      await fence.raise(resource, 11n);
      expect(await fence.highest(resource)).toBe(11n);
    }
  });
});

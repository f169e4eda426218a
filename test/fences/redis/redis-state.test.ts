import { Redis } from 'ioredis';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { redisFence } from '../../../src/fences/redis/index.ts';
import { PREVIOUS } from '../../releases/release.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { freePort } from '../../support/servers/server-tools.ts';
import { withRedis } from './with-redis.ts';

const failure = (code: string) => expect.objectContaining({ code: `PAWL_${code}` });

describe.skipIf(!haveRedis())('the stored state of the fence in Redis', () => {
  let redis: Redis;
  const server = withRedis((client) => {
    redis = client;
  });
  beforeEach(() => redis.flushall());
  const write = (client = redis) => redisFence(client).commands('a', 500n, [['SET', 'data', 1]]);

  it('U3: can be shared with the previous release, even if it calls forget', async () => {
    const [old, fence] = [(await PREVIOUS.load('pawl/fences/redis')).redisFence(redis), redisFence(redis)];
    await fence.raise('{a}', 10n);
    await expect(old.raise('{a}', 9n)).rejects.toThrow(failure('STALE_TOKEN'));
    expect(await old.forget(20n)).toBe(1);
    await expect(fence.raise('{a}', 19n)).rejects.toThrow(failure('STALE_TOKEN'));
    expect(await redis.get('pawl-fence:layout')).toBe('1.1');
  });

  it('C5: is reported as a replica after a failover, whether or not the fence and the token are new', async () => {
    const fence = redisFence(redis);
    await fence.raise('a', 5n);
    await redis.replicaof('127.0.0.1', await freePort());
    onTestFinished(() => redis.replicaof('NO', 'ONE'));
    for (const call of [
      () => fence.commands('a', 5n, [['SET', 'data', 1]]),
      () => fence.raise('a', 6n),
      () => fence.forget(3n),
      () => redisFence(redis, { prefix: 'new' }).raise('a', 5n),
    ])
      await expect(call()).rejects.toMatchObject({
        code: 'PAWL_FENCE_BUSY',
        retryable: true,
        message: expect.stringMatching(/replica.*nothing was written\. Connect to the primary/),
      });
  });

  it('may have a higher revision, but no higher format', async () => {
    await redis.set('pawl-fence:layout', '2.0');
    await expect(write()).rejects.toThrow(failure('FENCE_VERSION'));
    await redis.set('pawl-fence:layout', '1.7');
    await write();
    expect(await redis.get('pawl-fence:layout')).toBe('1.7');
  });

  describe.each(['pawl-fence:{a}', 'pawl-fence', 'pawl-fence:layout'])(
    'S7: rejects the write if the key %s',
    (key) => {
      it.each([
        ['SET', ''],
        ['SET', 'x'],
        ['SET', '-7'],
        ['RPUSH', '7'],
      ])('was corrupted by %s "%s"', async (command, value) => {
        await redis.call(command, key, value);
        await expect(write()).rejects.toThrow(failure('FENCE_USAGE'));
        expect(await redis.exists('data')).toBe(0);
      });
    },
  );

  it("S7: rejects the write if the Redis user can't read the threshold of forget", async () => {
    await redisFence(redis).forget(1000n);
    await redis.acl('SETUSER', 'narrow', 'on', '>secret', '~pawl-fence:*', '~data', '+@all');
    const narrow = new Redis(server.port, '127.0.0.1', { username: 'narrow', password: 'secret' });
    await expect(write(narrow).finally(() => narrow.disconnect())).rejects.toThrow(failure('FENCE_USAGE'));
    expect(await redis.exists('data')).toBe(0);
  });
});

import { inspect } from 'node:util';
import { Redis } from 'ioredis';
import OldestRedis from 'ioredis-oldest';
import { createClient, createClientPool, RESP_TYPES } from 'redis';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { redisEngine } from '../../src/engines/redis/index.ts';
import { redlock } from '../../src/engines/redlock/index.ts';
import { redisFence } from '../../src/fences/redis/index.ts';
import { connect } from '../../src/index.ts';
import { withRedis } from '../fences/redis/with-redis.ts';
import { PREVIOUS } from '../releases/release.ts';
import { restore } from '../releases/saved.ts';
import { haveRedis } from '../support/servers/redis-server.ts';

const failure = (code: string, text = '') =>
  expect.objectContaining({ code: `PAWL_${code}`, message: expect.stringContaining(text) });

describe.skipIf(!haveRedis())('a Redis client with a keyPrefix', () => {
  let plain: Redis;
  const server = withRedis((client) => {
    plain = client;
  });
  const cleanups = [];
  const withCleanup = (value, end) => {
    cleanups.push(() => end(value));
    return value;
  };
  beforeEach(() => plain.flushall());
  afterEach(async () => {
    for (const end of cleanups.splice(0).reverse()) await end();
  });

  const ioredis =
    (Class, more = {}) =>
    async (keyPrefix: string) =>
      withCleanup(new Class({ host: '127.0.0.1', port: server.port, keyPrefix, ...more }), (each) =>
        each.disconnect(),
      );
  const nodeRedis = (create) => async (keyPrefix: string) => {
    const client = create({ url: `redis://127.0.0.1:${server.port}`, keyPrefix });
    await client.connect();
    return withCleanup(client, (each) => each.destroy());
  };
  const drivers = {
    ioredis: ioredis(Redis),
    'ioredis with auto-pipelining': ioredis(Redis, { enableAutoPipelining: true }),
    'the oldest ioredis': ioredis(OldestRedis),
    'node-redis': nodeRedis(createClient),
    'a pool of node-redis': nodeRedis(createClientPool),
  };
  const open = async (client) => withCleanup(await connect(await client), (pawl) => pawl.close());
  const locks = async (client, using = redlock) =>
    using({ clients: [await client], instanceTimeoutMs: 5000 });
  const ttl = { ttlMs: 60_000 };

  describe.each(Object.keys(drivers))('of %s', (name) => {
    const driver = drivers[name];

    it('S2: shares its locks with other libraries, and not with other prefixes', async () => {
      await (await open(driver(''))).acquire('job');
      const held = await (await open(driver('prod:'))).acquire('job', { waitMs: 0 });
      expect(await (await open(drivers.ioredis('prod:'))).tryAcquire('job')).toBeNull();
      await (await open(driver('stage:'))).acquire('job', { waitMs: 0 });
      const next = (await open(driver('prod:'))).acquire('job');
      await held.release();
      expect((await next).token).toBeGreaterThan(held.token);
    });

    it('S2: shares the locks of Redlock with other libraries', async () => {
      await (await locks(driver('prod:'))).acquire('job', ttl);
      expect(await (await locks(drivers.ioredis('prod:'))).tryAcquire('job', ttl)).toBeNull();
      expect(await plain.exists('prod:job')).toBe(1);
    });

    it('S7: a transaction writes the keys that it reads, and nothing outside the prefix', async () => {
      const client = await driver('prod:');
      const pawl = await open(client);
      await client.set('total', '100');
      for (const _ of [1, 2]) {
        await pawl.transaction('total', client, async (tx) => [
          ['SET', 'total', Number(await tx.get('total')) + 50],
        ]);
      }
      expect(await plain.get('prod:total')).toBe('200');
      expect((await plain.keys('*')).filter((key) => !key.startsWith('prod:'))).toEqual([]);
    });

    it('S7: keeps fence tokens under its prefix, and forget removes only those', async () => {
      await redisFence(plain).raise('a', 50n);
      await redisFence(await driver('stage:')).raise('a', 5n);
      const fence = redisFence(await driver('prod:'));
      await fence.raise('a', 10n);
      await expect(redisFence(await drivers.ioredis('prod:')).raise('a', 9n)).rejects.toThrow(
        failure('STALE_TOKEN'),
      );
      expect(await fence.forget(20n)).toBe(1);
      await expect(fence.raise('a', 19n)).rejects.toThrow(failure('STALE_TOKEN'));
      expect(await plain.mget('pawl-fence:{a}', 'stage:pawl-fence:{a}')).toEqual(['50', '5']);
    });
  });

  it('prefixes each key of a fenced command, and no other argument', async () => {
    const fence = redisFence(await drivers.ioredis('p:'));
    await fence.commands('a', 1n, [
      ['MSET', 'a', 'b', 'b', 'a'],
      ['ZADD', '1', 5, '1'],
      ['ZUNIONSTORE', 'sum', 1, '1', 'WEIGHTS', 1],
      ['XGROUP', 'CREATE', 'stream', 'stream', '$', 'MKSTREAM'],
      ['PUBLISH', 'channel', 'a'],
      ['SET', Buffer.from('bytes'), 1],
      ['SET', 'p:whole', 1],
    ]);
    const keys = (await plain.keys('*')).filter((key) => !key.includes('pawl-fence')).sort();
    expect(keys).toEqual(['p:1', 'p:a', 'p:b', 'p:bytes', 'p:stream', 'p:sum', 'p:whole']);
    expect(await plain.mget('p:a', 'p:b')).toEqual(['b', 'a']);
    expect(await plain.zscore('p:sum', '1')).toBe('5');
    expect(String(await plain.xinfo('GROUPS', 'p:stream'))).toMatch(/^name,stream,/);
    await expect(fence.commands('a', 1n, [['NOTHING', 'a']])).rejects.toThrow(failure('FENCED_COMMAND'));
  });

  it('rejects a key that already starts with the prefix if the doubly prefixed key exists', async () => {
    const client = await drivers.ioredis('user:');
    await client.set('user:1', 'kept');
    const write = redisFence(client).commands('a', 1n, [['SET', 'user:1', 'lost']]);
    await expect(write).rejects.toThrow(failure('FENCE_USAGE', '"user:user:1"'));
    expect(await plain.exists('user:1')).toBe(0);
  });

  it('works for a user that is restricted to the prefix, and names a missing permission', async () => {
    await plain.acl('SETUSER', 'app', 'on', '>secret', '~app:*', '&*', '+@all');
    const client = await ioredis(OldestRedis, { username: 'app', password: 'secret' })('app:');
    await (await open(client)).transaction('a', client, () => [['SET', 'a', 1]]);
    await (await locks(client)).acquire('b', ttl);
    await plain.acl('SETUSER', 'app', '-command');
    const write = redisFence(client).commands('c', 1n, [['SET', 'c', 1]]);
    await expect(write).rejects.toThrow(failure('FENCE_USAGE', 'to run COMMAND'));
  });

  it('keeps the password out of the error for a failed login', async () => {
    const client = await ioredis(Redis, { username: 'nobody', password: 'hunter2' })('');
    client.on('error', () => {});
    const error = await redisFence(client)
      .raise('a', 1n)
      .catch((thrown) => thrown);
    expect(inspect(error, { depth: 9 })).toMatch(/WRONGPASS/);
    expect(inspect(error, { depth: 9 })).not.toContain('hunter2');
  });

  it('applies the type mapping of node-redis to command responses, but not to locks', async () => {
    const client = (await drivers['node-redis']('p:')).withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer });
    const answers = await (await open(client)).transaction('a', client, () => [
      ['SET', 'a', 'b'],
      ['GET', 'a'],
    ]);
    expect(answers[1]).toEqual(Buffer.from('b'));
  });

  describe.each(['the oldest ioredis', 'node-redis'])('that e9f8702 ignored, with %s', (name) => {
    const driver = drivers[name];
    const saved = (recipe) =>
      restore(recipe, 'e9f8702', { kind: 'redis', address: `redis://127.0.0.1:${server.port}` });
    beforeEach(() => saved('ignored-key-prefix'));

    it('U2, S2: keeps using the unprefixed locks, even after a change of driver', async () => {
      const pawl = await open(driver('app:'));
      expect(await pawl.tryAcquire('held')).toBeNull();
      await pawl.acquire('new');
      const other = await open(drivers.ioredis('app:'));
      for (const lock of ['held', 'new']) expect(await other.tryAcquire(lock)).toBeNull();
      const findings = await redisEngine({ client: await driver('app:') }).check();
      expect(findings).toContainEqual({
        setting: 'keyPrefix app:',
        warning: expect.stringContaining('without'),
      });
    });

    it('U2: throws with advice if both a prefixed and an unprefixed store exist', async () => {
      await saved('key-prefix');
      const attempt = open(driver('app:')).then((pawl) => pawl.acquire('job'));
      await expect(attempt).rejects.toThrow(failure('STORE_UNUSABLE', 'SET app:{pawl}:place'));
    });

    it("U2, S7: keeps the fence's unprefixed tokens, with any driver", async () => {
      const fences = [redisFence(await driver('app:')), redisFence(await drivers.ioredis('app:'))];
      for (const resource of ['cart', '{user:1}:cart']) {
        for (const each of fences)
          await expect(each.raise(resource, 9n)).rejects.toThrow(failure('STALE_TOKEN'));
        await fences[0].raise(resource, 11n);
        await expect(fences[1].raise(resource, 10n)).rejects.toThrow(failure('STALE_TOKEN'));
      }
    });

    it("U2, S1: continues Redlock's unprefixed counter", async () => {
      expect((await (await locks(driver('app:'))).acquire('rechnung/ä', ttl)).token).toBe(3n);
    });
  });

  it('U3: Redlock shares locks and tokens with the previous release on the oldest ioredis', async () => {
    const driver = drivers['the oldest ioredis'];
    const old = await locks(driver('app:'), (await PREVIOUS.load('pawl/engines/redlock')).redlock);
    const today = await locks(driver('app:'));
    const tokens = [];
    for (const [one, other] of [
      [today, old],
      [old, today],
      [today, old],
    ]) {
      const lease = await one.acquire('job', ttl);
      expect(await other.tryAcquire('job', ttl)).toBeNull();
      tokens.push(lease.token);
      await lease.release();
    }
    expect(tokens).toEqual([1n, 2n, 3n]);
  });
});

import type { Redis } from 'ioredis';
import { beforeEach, describe, expect, it } from 'vitest';
import { redlock } from '../../../src/engines/redlock/index.ts';
import { withRedis } from '../../fences/redis/with-redis.ts';
import { PREVIOUS } from '../../releases/release.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';

describe.skipIf(!haveRedis())('the keys of Redlock', () => {
  const clients: Redis[] = [];
  for (const _ of [1, 2, 3]) withRedis((client) => clients.push(client));
  beforeEach(() => Promise.all(clients.map((client) => client.flushall())));

  const ttl = { ttlMs: 60_000 };
  const locks = (more = {}, using = redlock) =>
    using({ clients, instanceTimeoutMs: 5000, retryDelayMs: 5, ...more });
  const tokenOf = async (from, name: string) => {
    const lease = await from.acquire(name, ttl);
    await lease.release();
    return lease.token;
  };

  it.each([{}, { prefix: 'mine' }])(
    'U3: are shared with the previous release, with the options %j',
    async (options) => {
      const [old, today] = [
        locks(options, (await PREVIOUS.load('pawl/engines/redlock')).redlock),
        locks(options),
      ];
      const tokens = [];
      for (const [one, other] of [
        [old, today],
        [today, old],
        [old, today],
        [today, old],
      ]) {
        const lease = await one.acquire('rechnung/ä', ttl);
        await lease.extend();
        expect(await other.tryAcquire('rechnung/ä', ttl)).toBeNull();
        tokens.push(lease.token);
        await lease.release();
      }
      expect(tokens).toEqual([1n, 2n, 3n, 4n]);
    },
  );

  it('U1: a prefix keeps locks apart from other prefixes and from data', async () => {
    for (const client of clients) await client.set('job', 'data');
    for (const prefix of ['a', 'b']) expect(await locks({ prefix }).tryAcquire('job', ttl)).not.toBeNull();
    expect(() => locks({ prefix: '{a}' })).toThrow(
      expect.objectContaining({ code: 'PAWL_INVALID_ARGUMENT' }),
    );
  });

  it.each([{}, { prefix: 'mine' }])(
    'S1: forget() deletes all keys but one, and tokens keep increasing, with options %j (docs/databases/redlock.md)',
    async (options) => {
      const today = locks(options);
      for (const name of ['a', 'a', 'a', 'b', '*']) await tokenOf(today, name);
      const held = await today.acquire('held', ttl);
      expect(await today.forget()).toBe(3);
      await held.release();
      expect(await today.forget()).toBe(1);
      expect(await clients[0].dbsize()).toBe(1);
      expect(await tokenOf(today, 'a')).toBe(4n);
    },
  );

  it('S1: tokens rise while forget runs', async () => {
    const today = locks();
    let isDone = false;
    const cleaning = (async () => {
      while (!isDone) await today.forget();
    })();
    const rise = async (name: string) => {
      let last = 0n;
      for (let i = 0; i < 30; i += 1) {
        const token = await tokenOf(today, name);
        expect(token).toBeGreaterThan(last);
        last = token;
      }
    };
    await Promise.all(['a', 'b', 'c'].map(rise)).finally(() => {
      isDone = true;
    });
    await cleaning;
  });

  it('accepts a higher revision, and rejects a higher format or a state that it cannot read', async () => {
    const store = (state: string) => Promise.all(clients.map((client) => client.set('pawl:token:', state)));
    await tokenOf(locks(), 'a');
    expect(await clients[0].get('pawl:token:')).toBe('1.1 0');
    await store('1.9 40');
    expect(await tokenOf(locks(), 'a')).toBe(41n);
    await store('2.0 40');
    await expect(locks().tryAcquire('a', ttl)).rejects.toThrow(/format 2.*Upgrade Pawl/);
    await store('other');
    await expect(locks().tryAcquire('a', ttl)).rejects.toThrow(/not written by Pawl/);
  });
});

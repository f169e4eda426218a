import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { pairOf } from '../../../src/engines/pair.ts';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { MIN_JUMP } from '../../../src/engines/versions.ts';
import { createPair, mustCommit, removePair, write } from '../../../src/testing/conformance/subject.ts';
import { tokenAt } from '../../../src/tokens/clock-token.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { RedisFixture } from './redis-fixture.ts';

const HOUR_MS = 3_600_000;
const KEYS = ['a', 'b'] as const;

describe.skipIf(!haveRedis())('the fast-path commit in Redis', () => {
  const redis = new RedisFixture();
  beforeAll(() => redis.server.start(), 60_000);
  afterAll(() => redis.stop());

  const start = async (settings = {}) => {
    const [admin, client] = [redis.connect(), redis.connect({ maxRetriesPerRequest: null, ...settings })];
    const prefix = redis.newPrefix();
    const engine = redisEngine({ client, prefix });
    onTestFinished(() => engine.close());
    await engine.openSession('live', HOUR_MS);
    return { admin, client, engine, keyOf: (name: string) => `{${prefix}}:${name}` };
  };

  it('S1, S2, S3: has the same results and effects as the general commit', async () => {
    const [short, general] = [await start(), await start()];
    const step = fc.record({
      keys: fc.uniqueArray(fc.constantFrom('a', '1:', 'ü\0😀'), { minLength: 2, maxLength: 2 }),
      kind: fc.constantFrom('create', 'remove', 'remove', 'remove outdated'),
      session: fc.constantFrom('live', 'live', 'live', 'ended'),
    });
    const play = async ({ engine }, { keys, kind, session }, more) => {
      const { entries } = await engine.read({ keys, ranges: [] });
      const versionOf = (key) =>
        (entries.get(key)?.version ?? 1n) / (kind !== 'remove' && key === 'a' ? 10n : 1n);
      const pair =
        kind === 'create' ? createPair(session, keys) : removePair(session, keys, keys.map(versionOf));
      expect(pairOf([pair])).toBeDefined();
      const [{ version, ...result }] = await engine.commit([pair, ...more]);
      const stored = await engine.list('', 10);
      return [result, stored.map((entry) => ({ ...entry, version: entry.version === version }))];
    };
    await fc.assert(
      fc.property(step, async (drawn) => {
        expect(await play(short, drawn, [])).toEqual(await play(general, drawn, [write({})]));
      }),
      { numRuns: 300 },
    );
  });

  it('C5: returns the original result when the driver resends a commit', async () => {
    const { admin, client, engine, keyOf } = await start();
    const interrupted = async (pair, entries: number) => {
      client.stream.pause();
      const answer = mustCommit(engine, pair);
      await expect.poll(() => admin.hlen(keyOf('values'))).toBe(entries);
      client.stream.destroy();
      return answer;
    };
    // Redis now has both scripts.
    const first = await mustCommit(engine, createPair('live', KEYS));
    await mustCommit(engine, removePair('live', KEYS, [first, first]));
    const version = await interrupted(createPair('live', KEYS), 2);
    expect(await engine.list('', 10)).toMatchObject([{ version }, { version }]);
    await interrupted(removePair('live', KEYS, [version, version]), 0);
  });

  it('S1: catches up with the clock after a restore, and continues exactly from a higher token floor', async () => {
    const { admin, engine, keyOf } = await start();
    await admin.set(keyOf('version'), 5);
    const now = tokenAt(Date.now());
    expect(await mustCommit(engine, createPair('live', KEYS))).toBeGreaterThan(now);
    await engine.raiseVersion(2n ** 60n);
    expect(await mustCommit(engine, createPair('live', ['c', 'd']))).toBe(2n ** 60n + 1n);
  });

  it('S1: versions jump if another server wrote last', async () => {
    const { admin, engine, keyOf } = await start();
    await engine.raiseVersion(2n ** 50n);
    await admin.hset(keyOf('state'), 'server', 'f'.repeat(40));
    expect(await mustCommit(engine, createPair('live', KEYS))).toBeGreaterThan(2n ** 50n + BigInt(MIN_JUMP));
  });

  it('S1: keeps versions ahead of the clock in one round trip when Redis hides its replication ID', async () => {
    await redis.connect().call('ACL', 'SETUSER', 'blind', 'on', '>dummy', '~*', '+@all', '-info');
    const { admin, engine, keyOf } = await start({
      username: 'blind',
      password: 'dummy',
      enableReadyCheck: false,
    });
    await mustCommit(engine, createPair('live', ['c', 'd']));
    await admin.set(keyOf('version'), 5);
    await admin.config('RESETSTAT');
    const ahead = tokenAt(Date.now()) + BigInt(MIN_JUMP);
    expect(await mustCommit(engine, createPair('live', KEYS))).toBeGreaterThan(ahead);
    expect(await admin.info('commandstats')).toContain('cmdstat_evalsha:calls=1,');
  });

  it('S3: grants nothing to an expired session', async () => {
    const { admin, engine, keyOf } = await start();
    await engine.openSession('expired', HOUR_MS);
    await admin.zincrby(keyOf('expiry'), -HOUR_MS, 'expired');
    expect(await engine.commit([createPair('expired', KEYS)])).toMatchObject([{ kind: 'sessionsEnded' }]);
  });

  it('S3: stores a clock correction if the server clock is behind the last renewal', async () => {
    const { admin, engine, keyOf } = await start();
    await admin.hincrby(keyOf('state'), 'renewed', HOUR_MS / 2);
    await mustCommit(engine, createPair('live', KEYS));
    expect(await admin.hexists(keyOf('state'), 'correction')).toBe(1);
  });
});

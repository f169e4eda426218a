import type { Redis } from 'ioredis';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { haveRedis } from '../engines/redis-server.ts';
import { withRedis } from './with-redis.ts';

const usage = expect.objectContaining({ code: 'PAWL_FENCE_USAGE' });

describe.skipIf(!haveRedis())('the transaction of a lease in Redis', () => {
  let redis: Redis;
  let pawl;
  let lease;
  withRedis((client) => {
    redis = client;
  });
  beforeEach(async () => {
    await redis.flushall();
    pawl = await connect(memoryEngine());
    lease = await pawl.acquire('total');
  });
  afterEach(() => pawl.close());
  const add = async (tx) => [['SET', 'total', Number(await tx.get('total')) + 1]];

  it('calls at once take turns, also after one has failed', async () => {
    const fail = () => Promise.reject(new Error('of the work'));
    await Promise.allSettled([add, fail, add, add].map((work) => lease.transaction(redis, work)));
    expect(await redis.get('total')).toBe('3');
  });

  it('L1: the next holder does not wait for the work of an earlier one', async () => {
    const [inside, goOn] = [Promise.withResolvers(), Promise.withResolvers()];
    const late = lease.transaction(redis, () => {
      inside.resolve();
      return goOn.promise;
    });
    await inside.promise;
    await lease.release();
    await pawl.transaction('total', redis, add);
    goOn.resolve([['SET', 'total', 0]]);
    await expect(late).rejects.toMatchObject({ code: 'PAWL_STALE_TOKEN' });
    expect(await redis.get('total')).toBe('1');
  });

  it('a nested call is refused, through the client and through tx', async () => {
    await expect(lease.transaction(redis, () => lease.transaction(redis, add))).rejects.toThrow(usage);
    await expect(lease.transaction(redis, (tx) => lease.transaction(tx, add))).rejects.toThrow(usage);
    expect(await redis.get('total')).toBeNull();
  });

  it('S7: tx sends nothing after the work', async () => {
    let kept;
    await lease.transaction(redis, (tx) => {
      kept = tx;
      return [];
    });
    await expect(kept.set('total', 1)).rejects.toThrow(usage);
    expect(await redis.get('total')).toBeNull();
  });
});

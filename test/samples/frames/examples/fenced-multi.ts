import { deepEqual, equal, rejects } from 'node:assert/strict';
import { Redis } from 'ioredis';
import { connect } from 'pawl';

const redis = new Redis(String(process.env.REDIS_URL));
const pawl = await connect(redis);

// sample: function fencedMulti

const stale = await pawl.acquire('doc:7');
await stale.release();
await pawl.withLock('doc:7', async (lease) => {
  deepEqual(await fencedMulti(lease).hgetall('{doc:7}').exec(), [[null, ['version', '1']]]);
  await rejects(fencedMulti(stale).del('{doc:7}:log').exec(), { code: 'PAWL_STALE_TOKEN' });

  await rejects(fencedMulti(lease).set('before', 1).lpush('before', 1).set('after', 1).exec());
  deepEqual(await redis.mget('before', 'after'), ['1', null]);
  await rejects(fencedMulti(lease).eval('return 1', 0).exec());
  const values = Array(8000).fill('x');
  await rejects(
    fencedMulti(lease)
      .rpush('long', ...values)
      .exec(),
  );

  const bytes = Buffer.from([0, 255, 128]);
  await fencedMulti(lease).set('bytes', bytes).exec();
  equal((await redis.getBuffer('bytes'))?.equals(bytes), true);
});

console.log(`log ${await redis.lrange('{doc:7}:log', 0, -1)}`);
await pawl.close();
await redis.quit();

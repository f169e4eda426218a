import { Redis } from 'ioredis';
import { connect } from 'pawl';

const redis = new Redis(String(process.env.REDIS_URL));
const pawl = await connect(redis);

await pawl.withLock('invoice:42', (lease) =>
  lease.transaction(redis, async (tx) => {
    const total = Number(await tx.get('{invoice:42}:total'));
    return [['SET', '{invoice:42}:total', total + 100]];
  }),
);

console.log(`total ${await redis.get('{invoice:42}:total')}`);
await pawl.close();
await redis.quit();

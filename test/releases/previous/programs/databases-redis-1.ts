import { Redis } from 'ioredis';
import { connect } from 'pawl';

const redis = new Redis(String(process.env.REDIS_URL));
const pawl = await connect(redis);

await pawl.withLock('invoice:42', async (lease) => {
  console.log(`I have the lock, with token ${lease.token}`);
});
await pawl.close();
await redis.quit();

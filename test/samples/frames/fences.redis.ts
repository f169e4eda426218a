import { connect } from 'pawl';
import { createCluster } from 'redis';

const redis = await createCluster({ rootNodes: [{ url: process.env.REDIS_URL }] }).connect();
const pawl = await connect(redis);

// sample: lease.transaction(redis

console.log({ total: Number(await redis.get('{invoice:1}:total')) });
await pawl.close();
await redis.close();

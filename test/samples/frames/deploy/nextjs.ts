import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import type { Lease } from 'pawl';
import { createPawl } from 'pawl';

const redis = new Redis(String(process.env.REDIS_URL), { lazyConnect: true });
const pawl = createPawl(redis);

/** Saves only when the test says so, which is after the shutdown has begun. */
async function saveOrder(lease: Lease, id: number) {
  while (!(await redis.exists(`complete:${id}`))) await sleep(200);
  await lease.transaction(redis, () => [['RPUSH', `answers:${id}`, 'saved']]);
}

// sample: function updateOrder

import { Redis } from 'ioredis';
import { createPawl, isPawlError, type Lease } from 'pawl';

const redis = new Redis(process.env.REDIS_URL ?? 'redis://127.0.0.1:6379', { keepAlive: 10_000 });
const pawl = createPawl(redis, {
  log: ({ level, message }) => console[level](message),
  defaults: { ttlMs: 5000, waitMs: 30_000, maxHoldMs: 60_000 },
});

/** Adds an item to a cart, which is one JSON value. Without the lock, two requests would overwrite each other. */
async function addItem(lease: Lease, key: string, item: string): Promise<string[]> {
  // Read through the fence too: from now on, it refuses the writes of earlier holders.
  let items: string[] = [];
  await lease.transaction(redis, async (tx) => {
    items = JSON.parse((await tx.get(key)) ?? '[]');
    return [];
  });

  console.log(`working with token ${lease.token}`);
  // Stands for slow work outside Redis, such as asking for prices.
  await Bun.sleep(Number(process.env.WORK_MS ?? 100));

  items.push(item);
  await lease.transaction(redis, async () => [['SET', key, JSON.stringify(items)]]);
  return items;
}

const server = Bun.serve({
  hostname: '127.0.0.1',
  // In seconds. A request may wait for the lock longer than the default allows.
  idleTimeout: 60,
  routes: {
    '/carts/:id/:item': {
      async POST({ params }) {
        const key = `cart:${params.id}`;
        try {
          return Response.json(
            await pawl.withLock(key, { fenced: true }, (lease) => addItem(lease, key, params.item)),
          );
        } catch (error) {
          // During a shutdown, another replica can take the request.
          if (!isPawlError(error) || !(error.retryable || isPawlError(error, 'PAWL_CLOSED'))) throw error;
          return Response.json({ error: error.name, code: error.code }, { status: 503 });
        }
      },
    },
  },
});
console.log(`listening at ${server.url}`);

await new Promise((resolve) => process.on('SIGTERM', resolve).on('SIGINT', resolve));
await Promise.all([server.stop(), pawl.close()]);
await redis.quit();

import { createRequire } from 'node:module';
import { Redis } from 'ioredis';
import { installLibraries } from '../../libraries/install.ts';
import { LIVE_TTL_MS } from '../dumps/dump.ts';

/** Leaves the counter of `rechnung/ä` at 2. */
async function countTwice(release, client, options = {}): Promise<void> {
  const { redlock } = await release.load('pawl/engines/redlock');
  const locks = redlock({ clients: [client], instanceTimeoutMs: 5000, ...options });
  for (const _ of [1, 2]) await (await locks.acquire('rechnung/ä', { ttlMs: 60_000 })).release();
}

async function raiseToTen(release, client): Promise<void> {
  const fence = (await release.load('pawl/fences/redis')).redisFence(client);
  for (const resource of ['cart', '{user:1}:cart']) await fence.raise(resource, 10n);
}

/** Redlock's counters and the fence's tokens. */
export async function tokens(release, { address }) {
  const client = new Redis(address);
  await countTwice(release, client);
  if (release.name === '4c317ed') await countTwice(release, client, { prefix: 'mine' });
  await raiseToTen(release, client);
}

async function useEverything(release, client): Promise<void> {
  await (await (await release.load('pawl')).connect(client)).acquire('held', { ttlMs: LIVE_TTL_MS });
  await countTwice(release, client);
  await raiseToTen(release, client);
}

/** A lock, a counter and tokens under the `keyPrefix` `app:`. */
export async function keyPrefix(release, { address }) {
  await useEverything(release, new Redis(address, { keyPrefix: 'app:' }));
}

/** The same with the oldest ioredis, whose `keyPrefix` the release ignores. */
export async function ignoredKeyPrefix(release, { address }) {
  installLibraries();
  const OldestRedis = createRequire(new URL('../../libraries/', import.meta.url))('ioredis-oldest');
  await useEverything(release, new OldestRedis(address, { keyPrefix: 'app:' }));
}

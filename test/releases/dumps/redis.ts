import { Redis } from 'ioredis';
import { type Edit, LIVE_TTL_MS } from './dump.ts';

export async function dump(address: string): Promise<Record<string, string>> {
  const redis = new Redis(address);
  const keys = {};
  for (const key of await redis.keys('*')) keys[key] = (await redis.dumpBuffer(key)).toString('base64');
  redis.disconnect();
  return keys;
}

export async function restore(address: string, keys: Record<string, string>, edit: Edit): Promise<void> {
  const redis = new Redis(address);
  for (const [key, bytes] of Object.entries(keys))
    await redis.restore(edit(key), 0, Buffer.from(bytes, 'base64'), 'REPLACE');
  const ttlKeys = Object.keys(keys).filter((key) => key.endsWith('}:ttls'));
  for (const key of ttlKeys.map(edit)) {
    for (const [session, ttlMs] of Object.entries(await redis.hgetall(key))) {
      if (Number(ttlMs) < LIVE_TTL_MS) continue;
      await redis.zadd(key.replace(/ttls$/, 'expiry'), 'XX', Date.now() + Number(ttlMs), session);
    }
  }
  redis.disconnect();
}

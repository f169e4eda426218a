import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { redlock } from '../../../src/engines/redlock/index.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';

const TTL = { ttlMs: 60_000 };
const PATIENT = { instanceTimeoutMs: 10_000 };
const evicts = (policy: string) => ({
  code: 'PAWL_STORE_UNUSABLE',
  message: expect.stringContaining(policy),
});
const limited = (policy: string) => ['--maxmemory', '100mb', '--maxmemory-policy', policy];

async function start(flags: readonly string[] = []) {
  const server = new RedisServer();
  await server.start(false, flags);
  const client = new Redis({ host: '127.0.0.1', port: server.port, enableReadyCheck: false });
  onTestFinished(() => {
    client.disconnect();
    return server.stop();
  });
  return Object.assign(client, { server });
}

describe.skipIf(!haveRedis())("Redlock's servers", () => {
  it.each(['volatile-lru', 'allkeys-lfu'])(
    'S2: are rejected with %s, until the error is followed',
    async (policy) => {
      const client = await start(limited(policy));
      const locks = redlock({ clients: [client], ...PATIENT });
      await expect(locks.acquire('a', TTL)).rejects.toMatchObject(evicts(policy));
      await expect(locks.tryAcquire('a', TTL)).rejects.toMatchObject(evicts(policy));
      await redlock({ clients: [client], ...PATIENT, allowEviction: true }).acquire('b', TTL);
      await client.config('SET', 'maxmemory-policy', 'noeviction');
      expect(await locks.tryAcquire('a', TTL)).not.toBeNull();
    },
  );

  it('S2: are rejected if one of them evicts, even if it was too slow for the first attempt', async () => {
    const clients = await Promise.all([start(), start(), start(limited('volatile-ttl'))]);
    const locks = redlock({ clients, ...PATIENT });
    clients[2].server.signal('SIGSTOP');
    await (await locks.acquire('a', TTL)).release();
    clients[2].server.signal('SIGCONT');
    await clients[2].ping();
    await expect(locks.acquire('a', TTL)).rejects.toMatchObject(evicts('volatile-ttl'));
  });

  it.each([
    ['have no memory limit', ['--maxmemory-policy', 'volatile-lru']],
    ['hide INFO and CLIENT', ['--rename-command', 'INFO', '', '--rename-command', 'CLIENT', '']],
  ])('are accepted if they %s', async (_, flags) => {
    expect(await redlock({ clients: [await start(flags)], ...PATIENT }).tryAcquire('a', TTL)).not.toBeNull();
  });

  it('S2: keep the locks in their database after select()', async () => {
    const client = await start();
    const locks = redlock({ clients: [client], ...PATIENT });
    const lease = await locks.acquire('a', TTL);
    await client.select(2);
    expect(await locks.tryAcquire('a', TTL)).toBeNull();
    await lease.release();
    expect(await client.dbsize()).toBe(0);
  });
});

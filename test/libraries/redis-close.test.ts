import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { redisEngine } from '../../src/engines/redis/index.ts';
import { steppingProxy } from '../engines/stepping-proxy.ts';
import { RedisSentinel } from '../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { connected, host, load } from './redis-transactions.ts';

/** Each kind of client makes its first connection through the proxy, and names all connections `app`. */
const KINDS = {
  client: async () => ({
    create: ({ createClient }, port) => createClient({ socket: { host, port }, name: 'app' }),
  }),
  'Sentinel client': async (server: RedisServer) => {
    const sentinel = new RedisSentinel();
    onTestFinished(() => sentinel.stop());
    await sentinel.start(server.port);
    const create = ({ createSentinel }, port) =>
      createSentinel({
        name: 'main',
        sentinelRootNodes: [{ host, port }],
        nodeClientOptions: { name: 'app' },
      });
    return { create, firstPort: sentinel.port };
  },
  'cluster client': async (_: RedisServer, admin: Redis) => {
    await admin.call('CLUSTER', 'ADDSLOTSRANGE', 0, 16383);
    await expect.poll(() => admin.call('CLUSTER', 'INFO')).toContain('cluster_state:ok');
    const create = ({ createCluster }, port) =>
      createCluster({ rootNodes: [{ socket: { host, port } }], defaults: { name: 'app' } });
    return { create };
  },
};

describe.skipIf(!haveRedis())('closing the engine while its subscriber is connecting', () => {
  it.each([
    ['client', 'redis'],
    ['client', 'redis-5'],
    ['client', 'redis-4'],
    ['Sentinel client', 'redis'],
    ['cluster client', 'redis'],
    ['cluster client', 'redis-5'],
    ['cluster client', 'redis-4'],
  ])('leaves no connection of a %s from %s', async (kind, library) => {
    const server = new RedisServer();
    onTestFinished(() => server.stop());
    await server.start(
      false,
      kind === 'cluster client' ? ['--cluster-enabled', 'yes', '--cluster-announce-ip', host] : [],
    );
    const admin = await connected(new Redis(server.port, host));
    const { create, firstPort = server.port } = await KINDS[kind](server, admin);
    const proxy = await steppingProxy(firstPort);
    onTestFinished(() => proxy.close());
    const client = await connected(create(await load(library), proxy.port));
    const connections = async () => (await admin.client('LIST')).match(/ name=app /g).length;

    // Counted only once, because a connection of an earlier step may still open briefly on a busy machine.
    let before: number | undefined;
    // At step 0, the subscriber's socket is still connecting.
    for (const step of [0, 1, 2]) {
      const engine = redisEngine({ client });
      await engine.list('', 1);
      before ??= await connections();
      const subscribe = () => {
        engine.subscribe('inbox', () => {});
        return step === 0 ? new Promise(process.nextTick) : engine.list('', 1).catch(() => {});
      };
      const { held } = await proxy.stopAt(step, subscribe);
      await engine.close();
      held?.deliver();
      // Give a connection that would be left behind the time to open.
      await sleep(200);
      await expect.poll(connections, { message: `step ${step}`, timeout: 10_000 }).toBe(before);
    }
  });
});

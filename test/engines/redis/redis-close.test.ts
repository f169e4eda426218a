import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { expect, it, onTestFinished, vi } from 'vitest';
import { subscriberOf } from '../../../src/adapters/ioredis.ts';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { SimulatedClock } from '../../../src/testing/index.ts';
import { RedisSentinel } from '../../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';

it.skipIf(!haveRedis())('C6: closing while ioredis reconnects causes no unhandled rejection', async () => {
  const server = new RedisServer();
  await server.start();
  const client = new Redis(server.port, '127.0.0.1', { lazyConnect: true });
  const onUnhandled = vi.fn();
  process.on('unhandledRejection', onUnhandled);
  onTestFinished(async () => {
    process.off('unhandledRejection', onUnhandled);
    await server.stop();
  });
  const duplicate = vi.spyOn(client, 'duplicate');
  const subscriber = subscriberOf(client, () => {});
  await subscriber.subscribe('inbox');

  // `INFO` is the last step of a reconnect. When its response arrives, ioredis subscribes again, on a socket that is closing.
  const connection = duplicate.mock.results[0].value;
  const { info } = connection;
  connection.info = (...args) => {
    const sent = info.apply(connection, args);
    subscriber.close();
    return sent;
  };
  connection.stream.destroy();
  await once(connection, 'end');
  await sleep(10);

  expect(onUnhandled).not.toHaveBeenCalled();
});

it.skipIf(!haveRedis()).each([
  { which: 'a call', keyPrefix: '', isFlushed: true },
  { which: 'the first call with a keyPrefix', keyPrefix: 'app:', isFlushed: true },
  { which: 'the first call with cached scripts', keyPrefix: 'app:', isFlushed: false },
])(
  'C6: $which sends nothing after it has timed out and the engine has closed',
  async ({ keyPrefix, isFlushed }) => {
    const server = new RedisServer();
    await server.start();
    const client = new Redis(server.port, '127.0.0.1', { keyPrefix });
    onTestFinished(() => {
      client.disconnect();
      return server.stop();
    });
    const clock = new SimulatedClock();
    const engine = redisEngine({ client, clock });
    const other = redisEngine({ client, clock, prefix: 'other' });
    await (keyPrefix ? other : engine).list('lock/', 1);
    await other.close();

    // As after a restart, Redis has forgotten the scripts, and only says so when the application is already shutting down.
    if (isFlushed) await client.script('FLUSH');
    client.stream.pause();
    const call = engine.list('lock/', 1).catch((error) => error.code);
    // An engine's first call also sends three commands that find the client's database.
    await expect.poll(() => client.commandQueue.length).toBe(keyPrefix ? 4 : 1);
    await clock.advance(5000);
    expect(await call).toBe('PAWL_ENGINE_UNAVAILABLE');
    await engine.close();
    const quitting = client.quit();
    const send = vi.spyOn(client, 'sendCommand');
    client.stream.resume();

    await Promise.all([quitting, once(client, 'end')]);
    expect(send.mock.calls.map(([command]) => command.name)).toEqual([]);
  },
);

it.skipIf(!haveRedis())(
  'closing while ioredis connects to the primary leaves no connection to a Sentinel',
  async () => {
    const [server, sentinel] = [new RedisServer(), new RedisSentinel()];
    onTestFinished(() => sentinel.stop().then(() => server.stop()));
    await server.start();
    await sentinel.start(server.port);
    const client = new Redis({
      name: 'main',
      sentinels: [{ host: '127.0.0.1', port: sentinel.port }],
      failoverDetector: true,
      lazyConnect: true,
      // ioredis calls this just before it opens its socket to the primary.
      natMap: () => {
        process.nextTick(() => subscriber.close());
        return null;
      },
    });
    const subscriber = subscriberOf(client, () => {});
    await expect(subscriber.subscribe('inbox')).rejects.toThrow();

    const admin = new Redis(sentinel.port, '127.0.0.1');
    onTestFinished(() => admin.disconnect());
    await expect.poll(() => admin.info('clients')).toMatch(/connected_clients:1\b/);
    expect(client.options.failoverDetector).toBe(true);
  },
);

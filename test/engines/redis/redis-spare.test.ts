import { Redis } from 'ioredis';
import { createSentinel } from 'redis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { sleep } from '../../../src/runtime/clock.ts';
import { SimulatedClock } from '../../../src/testing/index.ts';
import { holdingProxy } from '../../support/holding-proxy.ts';
import { RedisSentinel } from '../../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../../support/servers/redis-server.ts';
import { Gateway } from '../gateway.ts';

const host = '127.0.0.1';
const DRIVERS = {
  ioredis: (port: number) => {
    const options = { name: 'main', sentinels: [{ host, port }], failoverDetector: true };
    const client = new Redis(options).on('error', () => {});
    onTestFinished(() => client.disconnect());
    return client;
  },
  'node-redis': (port: number) => {
    const client = createSentinel({ name: 'main', sentinelRootNodes: [{ host, port }] }).on(
      'error',
      () => {},
    );
    onTestFinished(() => client.destroy());
    return client.connect();
  },
};

describe.skipIf(!haveRedis())('a Sentinel client whose connection has silently died', () => {
  const [server, sentinel] = [new RedisServer(), new RedisSentinel()];
  let toPrimary: Gateway;
  beforeAll(async () => {
    await server.start();
    toPrimary = await new Gateway(server.port).start();
    await sentinel.start(toPrimary.port);
  });
  afterAll(() => Promise.all([sentinel.stop(), toPrimary.stop(), server.stop()]));

  /** @param silentMs how long each new connection needs to reach the Sentinel, on the engine's simulated clock. */
  async function duringOutage(driver: keyof typeof DRIVERS, silentMs: number) {
    const clock = new SimulatedClock();
    let isSlow = false;
    const toSentinel = await holdingProxy(sentinel.port, () => (isSlow ? sleep(clock, silentMs) : undefined));
    const engine = redisEngine({ client: await DRIVERS[driver](toSentinel.port), clock });
    onTestFinished(() => engine.close());
    await engine.list('', 1);
    isSlow = true;
    toPrimary.dropInSilence();
    let hasWorked = false;
    // An idle engine would leave each new connection alone for long enough, so keep this one busy.
    const keepCalling = async () => {
      engine.list('', 1).then(
        () => (hasWorked = true),
        () => {},
      );
      await clock.advance(250);
      return hasWorked;
    };
    return { engine, keepCalling, toSentinel };
  }

  it.each(Object.keys(DRIVERS))(
    'L5: %s reaches the primary if each new connection takes 10 seconds',
    async (driver) => {
      const { keepCalling } = await duringOutage(driver, 10_000);
      await expect.poll(keepCalling, { interval: 10 }).toBe(true);
    },
  );

  it('close() ends a spare connection that is still looking for the primary', async () => {
    const { engine, keepCalling, toSentinel } = await duringOutage('ioredis', 3_600_000);
    const own = new Set(toSentinel.clients);
    const added = () => toSentinel.clients.difference(own).size;
    // The engine has a spare once it has given up on its first new connection.
    for (let passedMs = 0; passedMs < 15_000; passedMs += 250) await keepCalling();
    await expect.poll(added).toBe(2);
    await engine.close();
    await expect.poll(added).toBe(0);
  });
});

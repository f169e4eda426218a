import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { mustCommit, put } from '../../../src/testing/conformance/subject.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { Gateway } from '../gateway.ts';
import { freezable } from './freezable-clock.ts';
import { RedisFixture } from './redis-fixture.ts';

const LOGIN = { username: 'app', password: 'dummy' };
const DRIVERS = {
  ioredis: async (port) => {
    const client = new Redis({ host: '127.0.0.1', port, ...LOGIN }).on('error', () => {});
    onTestFinished(() => client.disconnect());
    return client;
  },
  'node-redis': (port) => {
    const client = createClient({ socket: { host: '127.0.0.1', port }, ...LOGIN }).on('error', () => {});
    onTestFinished(() => client.destroy());
    return client.connect();
  },
};

it.skipIf(!haveRedis())(
  'L5: replaces the engine’s own connection too if it has closed and the driver does not reconnect',
  async () => {
    const redis = new RedisFixture();
    await redis.server.start();
    const [gateway, { clock, freeze }] = [await new Gateway(redis.server.port).start(), freezable()];
    const client = new Redis({ host: '127.0.0.1', port: gateway.port, retryStrategy: null }).on(
      'error',
      () => {},
    );
    const engine = redisEngine({ client, clock });
    onTestFinished(() => engine.close().then(() => Promise.all([gateway.stop(), redis.stop()])));
    await engine.list('', 1);
    gateway.dropInSilence();
    freeze();
    await engine.list('', 1);
    await redis.connect().call('CLIENT', 'KILL', 'TYPE', 'normal');
    freeze();
    expect(await engine.list('', 1)).toEqual([]);
  },
);

describe.skipIf(!haveRedis()).each(Object.keys(DRIVERS))('silently dropped connections of %s', (driver) => {
  const redis = new RedisFixture();
  beforeAll(async () => {
    await redis.server.start();
    const admin = redis.connect();
    await admin.call('ACL', 'SETUSER', 'app', 'on', '>dummy', '~*', '&*', '+@all');
    await admin.call('ACL', 'SETUSER', 'default', 'off');
  });
  afterAll(() => redis.stop());

  async function start() {
    const [gateway, { clock, freeze }, prefix] = [
      await new Gateway(redis.server.port).start(),
      freezable(),
      redis.newPrefix(),
    ];
    onTestFinished(() => gateway.stop());
    const open = async (port, options = {}) => {
      const client = await DRIVERS[driver](port);
      await client.select(3);
      const engine = redisEngine({ client, prefix, ...options });
      onTestFinished(() => engine.close());
      return engine;
    };
    const [engine, other] = [await open(gateway.port, { clock }), await open(redis.server.port)];
    const heard = [];
    const listen = (inbox) => engine.subscribe(inbox, () => heard.push(inbox));
    const expectDelivery = async (inbox) => {
      const send = () => mustCommit(other, { ...put('y', 'any'), messages: [{ inbox, text: '' }] });
      await expect.poll(() => send().then(() => heard), { timeout: 10_000 }).toContain(inbox);
    };
    listen('early');
    await mustCommit(engine, put('x', 'any'));
    return { engine, way: gateway, freeze, listen, hears: expectDelivery };
  }

  it('L5: the next calls work, with the same login and database, and messages arrive again', async () => {
    const { engine, way: gateway, freeze, hears: expectDelivery } = await start();
    await engine.openSession('s', 60_000);
    for (let round = 0; round < 2; round += 1) {
      gateway.dropInSilence();
      freeze();
      const [alive, entries] = await Promise.all([engine.keepAlive(['s']), engine.list('x', 1)]);
      expect([alive, entries.length]).toEqual([new Set(['s']), 1]);
    }
    await expectDelivery('early');
  }, 30_000);

  it('L3: a new subscription replaces a dead subscriber connection', async () => {
    const { way: gateway, freeze, listen, hears: expectDelivery } = await start();
    gateway.dropInSilence();
    freeze();
    listen('late');
    await expectDelivery('late');
    await expectDelivery('early');
  }, 30_000);
});

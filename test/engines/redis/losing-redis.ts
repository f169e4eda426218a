import { Redis } from 'ioredis';
import { expect, onTestFinished } from 'vitest';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { connect } from '../../../src/index.ts';
import { systemClock } from '../../../src/runtime/clock.ts';
import { RedisServer } from '../../support/servers/redis-server.ts';
import { documentedUser } from './documented-acl.ts';

export const SUSPENDED = {
  code: 'PAWL_ENGINE_UNAVAILABLE',
  retryable: true,
  outcome: 'definite',
  message: expect.stringContaining('may have forgotten locks that are still held'),
};
/** Longer than any of these tests, so that a slow machine can't end a suspension. */
export const LONG = { ttlMs: 45_000 };
export const PATIENT = { timeout: 30_000, interval: 50 };

export function disconnectLater<C extends Pick<Redis, 'disconnect'> & NodeJS.EventEmitter>(client: C): C {
  onTestFinished(() => client.disconnect());
  return client.on('error', () => {});
}

/** Connects Pawl. `age` makes its engine believe that it has known the store for that many more ms. */
export async function witnessOn(client) {
  let agedMs = 0;
  const clock = new Proxy(systemClock, {
    get: (target, name) =>
      name === 'sinceBootMs' ? () => target.sinceBootMs() + agedMs : target[name].bind(target),
  });
  const pawl = await connect(redisEngine({ client, clock }), { log() {} });
  onTestFinished(() => pawl.close({ drainMs: 0 }));
  const age = (ms: number) => {
    agedMs += ms;
  };
  return Object.assign(pawl, { age });
}

/** Starts a Redis on which Pawl only has the manual's privileges. */
export async function startRedis({ persistent = false, flags = [] } = {}) {
  const server = new RedisServer();
  const start = () => server.start(persistent, [...flags, ...documentedUser(0)]);
  await start();
  onTestFinished(() => server.stop());
  const clients: Redis[] = [];
  const open = (login = {}) => {
    const client = new Redis({ host: '127.0.0.1', port: server.port, retryStrategy: () => 20, ...login });
    clients.push(client);
    return disconnectLater(client);
  };
  const client = () => open({ username: 'app', password: 'dummy' });
  return {
    port: server.port,
    admin: open(),
    client,
    connect: () => witnessOn(client()),
    async restart() {
      await server.kill();
      await start();
      await Promise.all(clients.map((each) => each.time()));
    },
  };
}

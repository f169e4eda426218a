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
  suspendedMs: expect.any(Number),
  message: expect.stringContaining('may have forgotten locks that are still held'),
};
/** Longer than any of these tests, so that a slow machine can't end a suspension. */
export const LONG = { ttlMs: 45_000 };
export const PATIENT = { timeout: 30_000, interval: 50 };

export function disconnectLater<C extends Pick<Redis, 'disconnect'> & NodeJS.EventEmitter>(client: C): C {
  onTestFinished(() => client.disconnect());
  return client.on('error', () => {});
}

/** Connects Pawl, whose calls don't wait unless they say so. `age` makes its engine believe that it has known the store for that many more ms. */
export async function witnessOn(client) {
  let agedMs = 0;
  const clock = new Proxy(systemClock, {
    get: (target, name) =>
      name === 'sinceBootMs' ? () => target.sinceBootMs() + agedMs : target[name].bind(target),
  });
  const logged = [];
  const log = (entry) => logged.push(entry);
  const pawl = await connect(redisEngine({ client, clock }), { log, defaults: { waitMs: 0 } });
  onTestFinished(() => pawl.close({ drainMs: 0 }));
  const age = (ms: number) => {
    agedMs += ms;
  };
  return Object.assign(pawl, { age, logged });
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
  const admin = open();
  return {
    port: server.port,
    admin,
    client,
    connect: () => witnessOn(client()),
    /** To Pawl, this looks like a failover that has lost nothing, because the server becomes its own successor. */
    async promote() {
      await admin.multi().replicaof('127.0.0.1', server.port).replicaof('NO', 'ONE').exec();
    },
    async restart() {
      await server.kill();
      await start();
      await Promise.all(clients.map((each) => each.time()));
    },
  };
}

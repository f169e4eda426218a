import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { createPawl } from 'pawl';
import { createClient } from 'redis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { loadSample } from './guide-sample.ts';

const CLIENTS = {
  // With these settings from docs/databases/redis.md, commands fail during an outage instead of waiting.
  ioredis: (port) =>
    new Redis(port, '127.0.0.1', { keepAlive: 10_000, socketTimeout: 10_000, maxRetriesPerRequest: 0 }),
  // This client sends commands while Redis is still loading its data.
  'node-redis': (port) =>
    createClient({ socket: { host: '127.0.0.1', port, reconnectStrategy: 100 } }).connect(),
};
const SLOW_LOADING = ['--key-load-delay', '200', '--loading-process-events-interval-bytes', '1024'];

/** Sends a message, whose response ends just after `fault` has struck. */
async function sendUntil(library: string, fault: (server: RedisServer) => unknown) {
  const server = new RedisServer();
  await server.start(true);
  onTestFinished(() => server.stop());
  const redis = (await CLIENTS[library](server.port)).on('error', () => {});
  await Promise.all(Array.from({ length: 8000 }, (_, i) => redis.set(`other:${i}`, '')));
  onTestFinished(() => redis.disconnect());
  // The client has no defaults, so that the test depends on the sample's own TTL.
  const pawl = createPawl(redis);
  onTestFinished(() => pawl.close());
  const sample = { page: 'docs/tasks/conversations.md', declares: 'function send', install: 'ai@7.1.25' };
  const send = await loadSample(sample, { pawl, redis, console: { error() {} } });

  const struck = Promise.withResolvers<void>();
  async function* parts() {
    yield { type: 'text-start', id: '1' };
    yield { type: 'text-delta', id: '1', delta: 'the response' };
    await fault(server);
    struck.resolve();
    yield { type: 'text-end', id: '1' };
    yield { type: 'finish', finishReason: { unified: 'stop' }, usage: { inputTokens: {}, outputTokens: {} } };
  }
  const model = {
    specificationVersion: 'v4',
    provider: 'test',
    modelId: 'test',
    doStream: async () => ({ stream: ReadableStream.from(parts()) }),
  };
  const body = (await send('1', model, 'hello')).text().catch(String);
  await struck.promise;

  async function expectSavedOnce() {
    expect(await body).toContain('"finish"');
    expect(await (redis.lrange ?? redis.lRange).call(redis, 'answers:1', 0, -1)).toEqual([
      expect.stringContaining('the response'),
    ]);
  }
  return { server, redis, expectSavedOnce };
}

describe.skipIf(!haveRedis()).each(Object.keys(CLIENTS))(
  'the chat with %s',
  { timeout: 300_000 },
  (library) => {
    it('saves a response that ends while Redis is restarting (docs/tasks/conversations.md)', async () => {
      const { server, redis, expectSavedOnce } = await sendUntil(library, (server) => server.kill());
      let reconnects = 0;
      redis.on('reconnecting', () => (reconnects += 1));
      await expect.poll(() => reconnects).toBeGreaterThan(4);
      await server.start(true, SLOW_LOADING);
      await expectSavedOnce();
    });

    it('saves a response that ends while Redis stalls for 15 seconds (docs/tasks/conversations.md)', async () => {
      const { server, expectSavedOnce } = await sendUntil(library, (server) => server.signal('SIGSTOP'));
      await sleep(15_000);
      server.signal('SIGCONT');
      await expectSavedOnce();
    });
  },
);

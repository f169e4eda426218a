import { connect as dial } from 'node:net';
import { Redis } from 'ioredis';
import { connect } from 'pawl';
import { redisEngine } from 'pawl/engines/redis';
import { describe, expect, it } from 'vitest';
import { relayTo } from '../libraries/databases/relay.ts';
import { OpeningRelay } from '../support/opening-relay.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { closing, quote, started } from './database-setup.ts';

const host = '127.0.0.1';
const BYTES_PER_MS = 1000;

const newClient = (url: string, options = {}) =>
  closing(
    new Redis(url, options).on('error', () => {}),
    'disconnect',
  );

/** Starts a relay that limits how fast each connection opens and sends. @returns its connection string */
async function slowLinkTo({ port }: RedisServer): Promise<string> {
  const relay = closing(await relayTo(port));
  relay.divert((client) => {
    const server = dial({ host, port }).on('error', () => {});
    const wait = (ms: number) => {
      client.pause();
      setTimeout(() => client.resume(), ms);
    };
    client.on('close', () => server.destroy());
    client.on('data', (data) => {
      server.write(data);
      wait(data.length / BYTES_PER_MS);
    });
    // On a fast link, Pawl can replace the busy connection just in time to renew its lease.
    wait(500);
    server.pipe(client);
  });
  return `redis://${host}:${relay.port}`;
}

describe.skipIf(!haveRedis())('a connection string for Redis', () => {
  it("keeps its lease while the application's client has a backlog (docs/databases/redis.md)", async () => {
    quote('databases/redis', /(A backlog [^\n]*give Pawl a connection string)/);
    const url = await slowLinkTo(await started(new RedisServer()));
    const client = newClient(url);
    await using separate = await connect(url);
    await using sharing = await connect(client);
    const { signal: kept } = await separate.acquire('kept');
    const { signal: lost } = await sharing.acquire('lost');
    // Sending these takes eight seconds.
    const value = Buffer.alloc(100 * BYTES_PER_MS);
    await Promise.all(Array.from({ length: 80 }, () => client.set('page', value)));
    expect([kept.aborted, lost.aborted]).toEqual([false, true]);
  });

  it.each([
    ['no prefix', false, (url) => newClient(url)],
    ['a keyPrefix', true, (url) => newClient(url, { keyPrefix: 'shop:' })],
    ["an engine's prefix", true, (url) => redisEngine({ client: newClient(url), prefix: 'shop' })],
  ])(
    'S2, J1: next to a client with %s, gets its lock and repeats its tick: %s (docs/databases/redis.md)',
    async (_, repeats, open) => {
      const url = `redis://${host}:${(await started(new RedisServer())).port}/3`;
      await using old = await connect(await open(url));
      await old.acquire('invoice', { ttlMs: 60_000 });
      await old.oncePer('report', { exactly: 1 }, () => {});

      await using pawl = await connect(url);
      const calls = [pawl.tryWithLock('invoice', () => {}), pawl.oncePer('report', { exactly: 1 }, () => {})];
      expect((await Promise.all(calls)).map(({ ran }) => ran)).toEqual([repeats, repeats]);
    },
  );

  it("S2: doesn't end another's lease after Redis has rejected SELECT, and neither does an ioredis client (docs/databases/redis.md)", async () => {
    quote('databases/redis', /(With `ioredis`, that doesn't affect the locks)/);

    /** Asks for a rival's lock before, during and after the fault. @returns whether the rival still holds it */
    async function survives(open: (url: string) => string | Redis): Promise<boolean> {
      const url = `redis://${host}:${(await started(new RedisServer())).port}/3`;
      using relay = new OpeningRelay('redis');
      await using rival = await connect(url);
      await rival.acquire('invoice', { ttlMs: 60_000 });
      await using pawl = await connect(open(await relay.urlTo(url)));
      const ask = () => pawl.withLock('invoice', { waitMs: 0 }, () => 'granted').catch(({ code }) => code);
      expect(await ask()).toBe('PAWL_HELD');

      relay.failure = { step: 'SELECT', fault: 'rejected' };
      await relay.cut();
      await expect.poll(() => relay.hits).toBeGreaterThan(0);
      expect(await ask()).not.toBe('granted');
      relay.failure = undefined;
      await relay.cut();
      await expect.poll(ask).toMatch(/PAWL_HELD|granted/);
      return (await rival.inspect('invoice')).holders.length === 1;
    }

    expect([await survives((url) => url), await survives(newClient)]).toEqual([true, true]);
  });
});

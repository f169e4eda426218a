import { once } from 'node:events';
import { createConnection, createServer, type Server } from 'node:net';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.ts';
import { RedisCluster } from '../support/servers/redis-cluster.ts';
import { RedisSentinel } from '../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { collectWarnings, connected, host, load, throughTx } from './redis-transactions.ts';

const INVALIDATION = '>2\r\n$10\r\ninvalidate\r\n*1\r\n$3\r\nkey\r\n';

/** Starts a relay to a server that drops the invalidations of `key`, as if they were still on their way. */
async function startRelay(port: number): Promise<Server> {
  const relay = createServer((client) => {
    const server = createConnection(port, host).setEncoding('latin1');
    client.on('error', () => server.destroy()).pipe(server);
    server.on('data', (data) => client.write(data.replaceAll(INVALIDATION, ''), 'latin1'));
    server.on('error', () => {}).on('close', () => client.destroy());
  });
  await once(relay.listen(0, host), 'listening');
  return relay;
}

describe.skipIf(!haveRedis())('with the client-side cache of node-redis', () => {
  const [server, cluster, sentinel] = [new RedisServer(), new RedisCluster(), new RedisSentinel()];
  let toServer: Server;
  let toCluster: Server;
  beforeAll(async () => {
    await Promise.all([cluster.start(), server.start()]);
    [toServer, toCluster] = await Promise.all([startRelay(server.port), startRelay(cluster.port)]);
    await sentinel.start(toServer.address().port);
  }, 180_000);
  afterAll(async () => {
    await Promise.all([cluster.stop(), sentinel.stop(), server.stop()]);
    for (const relay of [toServer, toCluster]) relay?.close();
  });

  const cache = { clientSideCache: { ttl: 0 } };
  const single = () => ({ RESP: 3, socket: { host, port: toServer.address().port } });
  const watched = () => ({
    RESP: 3,
    nodeClientOptions: { RESP: 3 },
    name: 'main',
    sentinelRootNodes: [{ host, port: sentinel.port }],
  });
  const one = { maximum: 1 };
  const clients = {
    'a client': (redis) => connected(redis.createClient({ ...single(), ...cache })),
    'a pool': (redis) => connected(redis.createClientPool(single(), { ...one, ...cache })),
    "a pool's connections": (redis) => connected(redis.createClientPool({ ...single(), ...cache }, one)),
    'a Sentinel client': (redis) => connected(redis.createSentinel({ ...watched(), ...cache })),
    "a Sentinel client's connections": (redis) =>
      connected(redis.createSentinel({ ...watched(), nodeClientOptions: { RESP: 3, ...cache } })),
    'a connection acquired from Sentinel': async (redis) =>
      (await clients['a Sentinel client'](redis)).acquire(),
    'a cluster': (redis) =>
      connected(
        redis.createCluster({
          RESP: 3,
          rootNodes: [{ socket: { host, port: cluster.port } }],
          nodeAddressMap: { [`${host}:${cluster.port}`]: { host, port: toCluster.address().port } },
          ...cache,
        }),
      ),
  };

  async function makeStale(client) {
    const isCluster = 'masters' in client;
    const writer = await connected(new Redis(isCluster ? cluster.port : server.port, host));
    await writer.set('key', 'old');
    await client.get('key');
    await writer.set('key', 'new');
  }

  const readBothWays = (client) =>
    throughTx(client, (tx) => Promise.all([client.get('key'), tx.get('key'), client.get('key')]));

  describe.each(['redis', 'redis-5', 'redis-5.1'])('%s', (name) => {
    const kinds = Object.keys(clients).filter((kind) => name !== 'redis-5.1' || kind !== 'a cluster');

    it.each(kinds)('S10: only tx bypasses the cache of %s', async (kind) => {
      const [client, warnings] = [await clients[kind](await load(name)), collectWarnings()];
      await makeStale(client);
      expect(await readBothWays(client)).toEqual(['old', 'new', 'old']);
      expect(await throughTx(client, (tx) => tx.multi().get('key').exec())).toEqual(['new']);
      expect(warnings).toEqual([]);
    });

    it('invalidates the cache after a fenced write', async () => {
      const client = await clients['a pool'](await load(name));
      const pawl = await connect(client);
      onTestFinished(() => pawl.close());
      expect(await client.get(name)).toBeNull();
      await pawl.transaction(name, client, async (tx) => [['SET', name, Number(await tx.get(name)) + 1]]);
      await expect.poll(() => client.get(name), { timeout: 20_000 }).toBe('1');
    });
  });

  it('S10: bypasses a cache that the client requests for every command', async () => {
    const { createClient } = await load('redis');
    const options = { clientSideCache: { strict: true }, commandOptions: { cache: true } };
    const client = await connected(createClient({ ...single(), ...options }));
    await makeStale(client);
    expect(await readBothWays(client)).toEqual(['old', 'new', 'old']);
  });

  it('S10: bypasses the cache of a client for several databases', async () => {
    const { createMultiDbClient } = await load('redis');
    const { client } = createMultiDbClient({ databases: [{ options: { ...single(), ...cache } }] });
    await makeStale(await connected(client));
    expect(await readBothWays(client)).toEqual(['old', 'new', 'old']);
  });

  it("S10: fails a read if it can't bypass the cache of a cluster of version 5.1", async () => {
    const client = await clients['a cluster'](await load('redis-5.1'));
    await makeStale(client);
    await expect(readBothWays(client)).rejects.toThrow('a replica or a cache');
  });
});

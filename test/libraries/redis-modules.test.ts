import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { collectWarnings, connected, host, load, modules, throughTx } from './redis-transactions.ts';

const VERSIONS = ['redis-oldest', 'redis-4', 'redis-5.1', 'redis-5', 'redis'];
const WRITES = {
  alone: (tx) => tx.json.numIncrBy('total'),
  'in a chain': (tx) => tx.multi().json.numIncrBy('total').exec(),
  "before a module's read": (tx) => tx.multi().incr('total').json.get('total').exec(),
  "after a module's read": (tx) => tx.multi().json.get('total').incr('total').exec(),
  "in a script after a module's read": (tx) =>
    tx.multi().json.get('total').addCommand(['EVAL', "redis.call('INCR', 'total')", '0']).exec(),
  'in a batch without chaining': (tx) => {
    const batch = tx.multi().get('total');
    batch.json.numIncrBy('total');
    return batch.exec();
  },
};

describe.skipIf(!haveRedis())('modules of node-redis through tx', () => {
  const server = new RedisServer();
  beforeAll(() => server.start());
  afterAll(() => server.stop());

  async function open(name) {
    const { createClient } = await load(name);
    const client = await connected(createClient({ socket: { host, port: server.port }, modules }));
    await client.set('total', '1');
    return client;
  }

  it.each(VERSIONS)('reads without a warning on %s', async (name) => {
    const [client, warnings] = [await open(name), collectWarnings()];
    const read = (tx) =>
      Promise.all([tx.json.get('total'), tx.multi().json.get('total').get('total').exec()]);
    expect(await throughTx(client, read)).toEqual(['1', ['1', '1']]);
    expect(warnings).toEqual([]);
  });

  describe.each(Object.entries(WRITES))('a write %s', (_, write) => {
    it.each(VERSIONS)('S7: is rejected on %s', async (name) => {
      const client = await open(name);
      await expect(throughTx(client, write)).rejects.toMatchObject({ code: 'PAWL_FENCE_USAGE' });
      expect(await client.get('total')).toBe('1');
    });
  });
});

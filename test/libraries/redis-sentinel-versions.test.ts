import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { RedisSentinel } from '../support/servers/redis-sentinel.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { connected, host, load, throughTx } from './redis-transactions.ts';

describe.skipIf(!haveRedis())("a Sentinel client of node-redis that can't open a second connection", () => {
  const [server, sentinel] = [new RedisServer(), new RedisSentinel()];
  beforeAll(() => server.start().then(() => sentinel.start(server.port)));
  afterAll(() => Promise.all([sentinel.stop(), server.stop()]));

  async function open(name: string) {
    const { createSentinel } = await load(name);
    return connected(createSentinel({ name: 'main', sentinelRootNodes: [{ host, port: sentinel.port }] }));
  }
  const rejection = (advice: string) => ({
    code: 'PAWL_INVALID_ARGUMENT',
    parameter: 'client',
    message: expect.stringContaining(advice),
  });

  it('needs version 6 to hold the locks, but can run a fenced transaction on version 5', async () => {
    const client = await open('redis-5');
    await expect(connect(client)).rejects.toMatchObject(rejection('version 6 or newer'));
    expect(await throughTx(client, (tx) => tx.get('missing'))).toBeNull();
  });

  it('is rejected with advice if it comes from acquire()', async () => {
    const client = await (await open('redis')).acquire();
    await expect(connect(client)).rejects.toMatchObject(rejection('not one from acquire()'));
  });
});

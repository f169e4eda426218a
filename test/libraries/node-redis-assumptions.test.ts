import { createSentinel } from 'redis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { haveRedis } from '../support/servers/redis-server.ts';
import { SentinelGroup } from '../support/servers/sentinel-group.ts';
import { freePort } from '../support/servers/server-tools.ts';

/*
 * What `src/adapters/node-redis-sentinel.ts` assumes about the Sentinel client of node-redis. These tests don't use Pawl. If one fails
 * after an upgrade, that check is now wrong, or can go.
 */

describe.skipIf(!haveRedis())('a Sentinel client of node-redis', { timeout: 120_000 }, () => {
  const group = new SentinelGroup(1);
  beforeAll(() => group.start(), 120_000);
  afterAll(() => group.stop());

  function connected(client) {
    onTestFinished(() => client.destroy());
    return client.on('error', () => {}).connect();
  }
  const open = () => connected(createSentinel({ name: 'main', sentinelRootNodes: group.nodes }));

  it('names its Sentinel and its primary', async () => {
    const client = await open();
    expect(client.getSentinelNode()).toMatchObject(group.nodes[0]);
    expect(client.getMasterNode()).toMatchObject({ host: '127.0.0.1', port: group.primary.options.port });
  });

  it('shares _self with its views, but not with a duplicate', async () => {
    const client = await open();
    expect(client._self).toBeDefined();
    expect(client.withTypeMapping({})._self).toBe(client._self);
    expect(client.duplicate()._self).not.toBe(client._self);
  });

  it('lets a duplicate ask another Sentinel, and fails in other words if that is down', async () => {
    const sentinelRootNodes = [{ host: '127.0.0.1', port: await freePort() }];
    const second = (await open()).duplicate({ sentinelRootNodes, maxCommandRediscovers: 0 });
    await expect(connected(second)).rejects.toThrow('None of the sentinels are available');
  });

  it('stays on the old primary while its Sentinel leads a failover, and a duplicate then fails in these words', async () => {
    const client = await open();
    const old = group.primary;
    await group.beginFailover();
    await expect(connected(client.duplicate({ maxCommandRediscovers: 0 }))).rejects.toThrow(
      /^no valid master node$/,
    );
    await client.set('visits', 1);
    expect(await old.get('visits')).toBe('1');
  });
});

import { describe, expect, it, onTestFinished } from 'vitest';
import { programsOf } from '../samples/assemble.ts';
import { RedisCluster } from '../support/servers/redis-cluster.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { documentedPrograms, runProgram } from '../support/servers/server-tools.ts';

const SLOTS = 16_384;

describe.skipIf(!haveRedis())('the Redis recipes of the manual', { timeout: 60_000 }, () => {
  it('S7: fencedMulti rejects a stale holder, and differs from MULTI as the page says', async () => {
    const redis = new RedisServer();
    onTestFinished(() => redis.stop());
    await redis.start();
    const [{ text: program }] = programsOf('examples/fenced-multi.md');
    expect(runProgram(program, { REDIS_URL: `redis://127.0.0.1:${redis.port}` })).toBe('log 1\n');
  });

  it("the prefixes put one store into each third of a cluster's slots", async () => {
    const cluster = new RedisCluster();
    onTestFinished(() => cluster.stop());
    await cluster.start();
    runProgram(documentedPrograms('reference/scaling')[0], { REDIS_PORT: `${cluster.port}` });
    const [node] = cluster.nodes;
    const slots = new Set(
      await Promise.all((await node.keys('*')).map((key) => node.cluster('KEYSLOT', key))),
    );
    expect([...slots].map((slot) => Math.floor((3 * slot) / SLOTS)).sort()).toEqual([0, 1, 2]);
  });
});

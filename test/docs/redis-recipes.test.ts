import { describe, expect, it, onTestFinished } from 'vitest';
import { programsOf } from '../samples/assemble.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';
import { runProgram } from '../support/servers/server-tools.ts';

describe.skipIf(!haveRedis())('the Redis recipes of the manual', { timeout: 60_000 }, () => {
  it('S7: fencedMulti rejects a stale holder, and differs from MULTI as the page says', async () => {
    const redis = new RedisServer();
    onTestFinished(() => redis.stop());
    await redis.start();
    const [{ text: program }] = programsOf('examples/fenced-multi.md');
    expect(runProgram(program, { REDIS_URL: `redis://127.0.0.1:${redis.port}` })).toBe('log 1\n');
  });
});

/** Locks and the fence on a Redis without persistence. */
import { haveRedis, RedisServer } from '../../test/support/servers/redis-server.ts';
import { compareColdStarts } from '../cold-start.ts';
import { portFor } from '../distance.ts';
import { compareHandOvers, compareLocks, measureMemory, pawlLocks } from '../locks.ts';
import { perRelease } from '../packages.ts';
import { redisClient, redisSemaphore, redlock } from '../redis-locks.ts';
import { started, suite } from '../resources.ts';
import { compareTasks } from '../turns.ts';

await suite(haveRedis(), async () => {
  const port = await portFor(await started(new RedisServer()));
  await measureMemory('Redis', redisClient(port));
  const locks = {
    ...(await pawlLocks(() => redisClient(port))),
    redlock: redlock(port),
    'redis-semaphore': redisSemaphore(port),
  };
  await compareLocks('Redis', locks);
  await compareHandOvers('Redis', locks);
  compareColdStarts('Redis', `redis://127.0.0.1:${port}`);

  const client = redisClient(port);
  const fenced = await perRelease(async (release) => {
    const fence = (await release.load('pawl/fences/redis')).redisFence(client);
    return (id: number) => fence.commands(`invoice:${id}`, BigInt(id), [['SET', `total:${id}`, 1]]);
  });
  const plain = (id: number) => client.set(`total:${id}`, 1);
  await compareTasks('Redis: a fenced write with a new token', { ...fenced, 'plain SET': plain }, [1]);
});

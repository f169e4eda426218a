/** What a permit costs on Redis if the callers of a semaphore have different limits, next to one limit for all. */
import { haveRedis, RedisServer } from '../../test/support/servers/redis-server.ts';
import { perRelease, TODAY } from '../packages.ts';
import { connected, started, suite } from '../resources.ts';
import { compare, repeat } from '../turns.ts';

await suite(haveRedis(), async () => {
  const url = `redis://127.0.0.1:${(await started(new RedisServer())).port}`;
  const clients = await perRelease((release) => connected(release, url));
  for (const callers of [8, 80]) {
    const turnOf = (pawl, name: string, limitOf: (id: number) => number) => (forMs: number) =>
      repeat((id) => pawl.semaphore(name, limitOf(id)).withPermit(() => {}), callers, forMs);
    const limit = callers / 2;
    await compare(`Redis: ${callers} callers of a semaphore with about ${limit} permits`, {
      ...(await perRelease(({ name }) => turnOf(clients[name], name, () => limit))),
      'mixed limits': turnOf(clients[TODAY.name], 'mixed', (id) => limit + (id % 3) - 1),
    });
  }
});

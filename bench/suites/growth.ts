/** The bytes that four paths read at their usual size and at ten times that. Linear growth gives a ratio of 10. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { haveRedis, RedisServer } from '../../test/support/servers/redis-server.ts';
import { PACKAGES, type TODAY } from '../packages.ts';
import { connected, started, suite } from '../resources.ts';
import { serve } from '../service.ts';
import { quick } from '../settings.ts';
import { printTable } from '../table.ts';

const ttlMs = 600_000;
const FACTOR = quick ? 2 : 10;
const times = <T>(count: number, make: () => T): T[] => Array.from({ length: count }, make);

/** A relay in front of a server, and a function that counts the bytes that the server sends during a task. */
async function relayTo(port: number) {
  let bytes = 0;
  const relay = createServer({ noDelay: true }, (near) => {
    const far = connect({ port, host: '127.0.0.1', noDelay: true });
    far.on('data', ({ length }) => {
      bytes += length;
    });
    for (const socket of [near, far]) socket.unref().on('error', () => {});
    near.pipe(far).pipe(near);
  }).unref();
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  const bytesOf = async (task: () => Promise<unknown>): Promise<number> => {
    const before = bytes;
    await task();
    return bytes - before;
  };
  return { port: (relay.address() as AddressInfo).port, bytesOf };
}

/** Each path gets a Redis of its own, and returns the bytes that it has read at this multiple of its usual size. */
const PATHS: Record<string, (release: typeof TODAY, port: number, size: number) => Promise<number>> = {
  async '15 preempting waiters'(release, port, size) {
    const relay = await relayTo(port);
    const pawl = await connected(release, `redis://127.0.0.1:${relay.port}`);
    const call = () => pawl.withLock('chat', { preemptAfterMs: 60_000 }, () => sleep(20));
    return relay.bytesOf(() => Promise.all(times(15 * size, call)));
  },
  async '20 timeouts at 30 permits, through a server'(release, port, size) {
    const relay = await relayTo((await serve(release, `redis://127.0.0.1:${port}`)).port);
    const semaphore = (await connected(release, `http://127.0.0.1:${relay.port}`)).semaphore(
      'api',
      30 * size,
    );
    await Promise.all(times(30 * size, () => semaphore.acquire({ ttlMs })));
    return relay.bytesOf(() =>
      Promise.allSettled(times(20 * size, () => semaphore.acquire({ waitMs: 1000 }))),
    );
  },
  async '5 idle instances, for 4 seconds'(release, port, size) {
    const [relay, stop] = [await relayTo(port), new AbortController()];
    const clients = await Promise.all(
      times(5 * size, () => connected(release, `redis://127.0.0.1:${relay.port}`)),
    );
    const settings = { shards: ['only'], ttlMs, signal: stop.signal };
    const runs = clients.map((pawl) =>
      pawl.spread('feeds', settings, (lease: { finishRequested: AbortSignal }) =>
        once(lease.finishRequested, 'abort'),
      ),
    );
    await sleep(quick ? 0 : 4000);
    const bytes = await relay.bytesOf(() => sleep(quick ? 500 : 4000));
    stop.abort();
    await Promise.all(runs);
    return bytes;
  },
  async 'a list of 100 locks with 10 holders, through a server'(release, port, size) {
    const [relay, holder] = [await relayTo(port), await connected(release, `redis://127.0.0.1:${port}`)];
    const reader = await connected(release, (await serve(release, `redis://127.0.0.1:${relay.port}`)).url);
    const settings = { mode: 'shared', ttlMs, owner: { note: 'x'.repeat(900) } };
    for (let i = 0; i < 100; i += 1)
      await Promise.all(times(10 * size, () => holder.acquire(`lock:${i}`, settings)));
    return relay.bytesOf(() => Array.fromAsync(reader.list()));
  },
};

await suite(haveRedis(), async () => {
  for (const release of PACKAGES) {
    const rows: (string | number)[][] = [];
    for (const [name, bytesAt] of Object.entries(PATHS)) {
      const usual = await bytesAt(release, (await started(new RedisServer())).port, 1);
      const large = await bytesAt(release, (await started(new RedisServer())).port, FACTOR);
      rows.push([name, usual / 1000, large / 1000, large / usual]);
    }
    printTable(`${release}: kB read`, [['', 'usual', `${FACTOR} times`, 'ratio'], ...rows]);
  }
});

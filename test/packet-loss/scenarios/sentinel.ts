import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { connect } from 'pawl';
import { createSentinel } from 'redis';
import { NO_REPLICA_SYNC_DELAY } from '../../support/servers/redis-pair.ts';
import { RedisSentinel } from '../../support/servers/redis-sentinel.ts';
import { RedisServer } from '../../support/servers/redis-server.ts';
import { eventually } from '../eventually.ts';
import type { Scene } from '../namespace.ts';

const host = '127.0.0.1';

/** The machine with the primary and the first Sentinel dies. With `closesEarly`, Pawl is closed while it is still reconnecting. */
export default async function sentinel(
  { network, keep }: Scene,
  { driver, closesEarly }: { driver: 'ioredis' | 'redis'; closesEarly?: boolean },
): Promise<void> {
  const [primary, replica] = [keep(new RedisServer()), keep(new RedisServer())];
  const [first, second] = [keep(new RedisSentinel()), keep(new RedisSentinel())];
  await primary.start(false, NO_REPLICA_SYNC_DELAY);
  await replica.start(false, ['--replicaof', host, `${primary.port}`]);
  await eventually(async () => assert.match(await ask(replica.port, 'INFO'), /master_link_status:up/));
  for (const each of [first, second]) await each.start(primary.port);
  await eventually(async () =>
    assert.match(await ask(second.port, 'SENTINEL', 'REPLICAS', 'main'), /link-status,ok/),
  );

  const sentinels = [first, second].map(({ port }) => ({ host, port }));
  const client =
    driver === 'ioredis'
      ? new Redis({ name: 'main', sentinels, failoverDetector: true }).on('error', () => {})
      : await createSentinel({ name: 'main', sentinelRootNodes: sentinels })
          .on('error', () => {})
          .connect();
  const pawl = await connect(client);
  const before = await pawl.withLock('before', ({ token }) => token);

  network.silence(primary.port, first.port);
  await Promise.all([primary.kill(), first.kill()]);
  // An idle client would leave each new connection alone for long enough, so keep this one busy.
  const traffic = setInterval(() => pawl.inspect('other').catch(() => {}), 250);
  await eventually(() => ask(second.port, 'SENTINEL', 'FAILOVER', 'main'));

  if (closesEarly) {
    // The spare connection opens after about 10 seconds, and needs at least 5 more.
    await sleep(12_000);
  } else {
    const after = await eventually(() => pawl.withLock('after', { waitMs: 5000 }, ({ token }) => token));
    assert.ok(after > before);
    // Once Pawl has unsubscribed, only the application's connection and one of Pawl's remain.
    await eventually(() =>
      assert.ok(network.connections().filter(({ to }) => to === replica.port).length <= 2),
    );
  }

  clearInterval(traffic);
  await pawl.close();
  await (client instanceof Redis ? client.disconnect() : client.destroy());
  await eventually(() => assert.deepEqual(network.connections(), []));
}

async function ask(port: number, command: string, ...args: string[]): Promise<string> {
  const client = new Redis(port, host);
  try {
    return String(await client.call(command, ...args));
  } finally {
    client.disconnect();
  }
}

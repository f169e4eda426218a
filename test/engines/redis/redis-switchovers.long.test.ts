import { fork } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { describe, it, type TestContext, vi } from 'vitest';
import { RedisSentinel } from '../../support/servers/redis-sentinel.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { RedisShard } from '../../support/servers/redis-shard.ts';

const WAIT = { timeout: 90_000, interval: 100 };
/** A failover can cost a call its connection, its session or its lease. It must not fail for any other reason. */
const OF_THE_SWITCH = [
  'PAWL_LEASE_LOST',
  'PAWL_SESSION_ENDED',
  'PAWL_ENGINE_UNAVAILABLE',
  'PAWL_OUTCOME_UNKNOWN',
];

interface Run {
  readonly name: string;
  readonly startMs: number;
  readonly endMs: number;
}

async function startShard({ onTestFinished }: TestContext, topology: 'cluster' | 'standalone') {
  const shard = new RedisShard();
  onTestFinished(() => shard.stop());
  await shard.start(topology);
  for (const client of [shard.primary, shard.replica]) client.on('error', () => {});
  /** Waits until the replica is connected, lets `promote` swap the two, and returns once the clients have had time to follow. */
  async function switchOver(promote: () => Promise<unknown>) {
    const says = async (client: Redis, text: string) => (await client.info('replication')).includes(text);
    await vi.waitUntil(() => says(shard.replica, 'master_link_status:up'), WAIT);
    await vi.waitFor(promote, WAIT);
    await vi.waitUntil(() => says(shard.replica, 'role:master'), WAIT);
    await sleep(3000);
    [shard.primary, shard.replica] = [shard.replica, shard.primary];
  }
  return { shard, switchOver };
}

/** Makes `count` failovers, each while the three processes are getting locks. */
async function underTraffic(
  { expect, onTestFinished, annotate }: TestContext,
  [topology, port]: [string, number],
  count: number,
  failOver: (round: number) => Promise<void>,
) {
  const runs: Run[] = [];
  const failures: { code: string; message: string }[] = [];
  const lastStartMs = ['ioredis', 'ioredis', 'redis'].map((driver, i) => {
    const worker = fork(new URL('switchover-worker.ts', import.meta.url), [topology, driver, `${port}`]);
    onTestFinished(() => void worker.kill('SIGKILL'));
    worker.on('message', (message) => {
      if ('code' in message) return failures.push(message);
      runs.push(message);
      lastStartMs[i] = message.startMs;
    });
    return 0;
  });
  const allWorkAfter = (ms: number) => vi.waitUntil(() => Math.min(...lastStartMs) > ms, WAIT);
  await allWorkAfter(0);
  for (let round = 0; round < count; round += 1) {
    await failOver(round);
    await allWorkAfter(Date.now());
    await sleep(1000);
  }

  const overlaps = [...Map.groupBy(runs, ({ name }) => name).values()].flatMap((ofLock) =>
    ofLock.sort((a, b) => a.startMs - b.startMs).filter(({ startMs }, i) => startMs < ofLock[i - 1]?.endMs),
  );
  const codes = Object.entries(Object.groupBy(failures, ({ code }) => code));
  await annotate(
    `${runs.length} callbacks. Failed: ${codes.map(([code, { length }]) => `${length} ${code}`)}`,
  );
  expect(overlaps).toEqual([]);
  expect(
    failures.filter(
      ({ code, message }) =>
        !OF_THE_SWITCH.includes(code) || /forgotten locks|did not respond to the request/.test(message),
    ),
  ).toEqual([]);
}

describe.skipIf(!haveRedis()).concurrent('under traffic from three processes', { timeout: 1_200_000 }, () => {
  it('S2: in 20 planned failovers with Sentinel, no callbacks overlap, and no call fails because of the wait', async (test) => {
    const { shard, switchOver } = await startShard(test, 'standalone');
    const sentinel = new RedisSentinel();
    test.onTestFinished(() => sentinel.stop());
    await sentinel.start(shard.port);
    const control = new Redis(sentinel.port, '127.0.0.1');
    test.onTestFinished(() => control.disconnect());
    await underTraffic(test, ['Sentinel', sentinel.port], 20, () =>
      switchOver(() => control.call('SENTINEL', 'FAILOVER', 'main')),
    );
  });

  it('S2: in 10 planned failovers in a cluster, no callbacks overlap, and no call fails because of the wait', async (test) => {
    const { shard, switchOver } = await startShard(test, 'cluster');
    // A node only stands for election again after four times this timeout.
    for (const node of [shard.primary, shard.replica]) await node.config('SET', 'cluster-node-timeout', 4000);
    // With TAKEOVER, the replica doesn't wait for the primary's last writes.
    await underTraffic(test, ['cluster', shard.port], 10, (round) =>
      switchOver(() => shard.replica.call('CLUSTER', 'FAILOVER', ...(round % 2 === 0 ? [] : ['TAKEOVER']))),
    );
  });
});

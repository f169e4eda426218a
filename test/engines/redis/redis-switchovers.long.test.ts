import { fork } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Redis } from 'ioredis';
import { describe, it, type TestContext, vi } from 'vitest';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { RedisShard } from '../../support/servers/redis-shard.ts';
import { SentinelGroup } from '../../support/servers/sentinel-group.ts';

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

async function startCluster({ onTestFinished }: TestContext) {
  const shard = new RedisShard();
  onTestFinished(() => shard.stop());
  await shard.start('cluster');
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

/** Makes `count` failovers, each while the processes are getting locks. Each process has the arguments of its client. */
async function underTraffic(
  { expect, onTestFinished, annotate }: TestContext,
  clients: [topology: string, driver: string, ...ports: number[]][],
  count: number,
  failOver: (round: number) => Promise<void>,
) {
  const runs: Run[] = [];
  const failures: { code: string; message: string }[] = [];
  const lastStartMs = clients.map((client, i) => {
    const worker = fork(new URL('switchover-worker.ts', import.meta.url), client.map(String));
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

describe
  .skipIf(!haveRedis())
  .concurrent('under traffic from several processes', { timeout: 1_200_000 }, () => {
    it('S2: in 20 planned failovers with Sentinel, no callbacks overlap, and no call fails because of the wait', async (test) => {
      const group = new SentinelGroup(3);
      test.onTestFinished(() => group.stop());
      await group.start();
      const [first, second, third] = group.nodes.map(({ port }) => port);
      // A client listens to the first Sentinel in its list, so each client's own one leads half of the failovers.
      const clients = ['ioredis', 'redis'].flatMap((driver) => [
        ['Sentinel', driver, first, second, third],
        ['Sentinel', driver, second, first, third],
      ]);
      await underTraffic(test, clients, 20, async (round) => {
        const finishFailover = await group.beginFailover(round % 2);
        // The second replica's copy outlasts the new primary's suspension.
        await sleep(14_000);
        await finishFailover();
      });
    });

    it('S2: in 10 planned failovers in a cluster, no callbacks overlap, and no call fails because of the wait', async (test) => {
      const { shard, switchOver } = await startCluster(test);
      // A node only stands for election again after four times this timeout.
      for (const node of [shard.primary, shard.replica])
        await node.config('SET', 'cluster-node-timeout', 4000);
      // With TAKEOVER, the replica doesn't wait for the primary's last writes.
      const clients = ['ioredis', 'ioredis', 'redis'].map((driver) => ['cluster', driver, shard.port]);
      await underTraffic(test, clients, 10, (round) =>
        switchOver(() => shard.replica.call('CLUSTER', 'FAILOVER', ...(round % 2 === 0 ? [] : ['TAKEOVER']))),
      );
    });
  });

/**
 * Measures `pawl serve`, Pawl's lock server, with its embedded store. Compares it with Redis, and with a server that has no
 * locks.
 *
 * - Speed: acquire with release from one client process, and hand-over between 2, 16 and 1,000 contenders.
 * - Scale: 10,000 sessions, 100,000 locks, and 10,000 waiters for one lock. Then the server is killed and started again.
 *
 * Run nothing else at the same time.
 *
 *   node bench/service.ts [--seconds N] [--only speed|scale]
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { setNxPx } from '../packages/lab/src/torture/peers/set-nx-px.ts';
import { connect } from '../packages/pawl/src/client/connect.ts';
import { haveRedis, RedisServer } from '../packages/pawl/test/engines/redis-server.ts';
import { ServerProcess } from '../packages/pawl/test/faults/server-process.ts';
import { bareService } from './bare-service.ts';
import type { Contestant, LockClient } from './contestant.ts';
import { type Cycles, cycle, measureHandOver, medianRun, quantiles } from './measure.ts';
import { pawlClient } from './pawl-client.ts';
import { peer } from './peer.ts';
import { onOneProcessor, processorTimeUs } from './processor-time.ts';
import { AT_ONCE } from './result.ts';
import { measureScale } from './service-scale.ts';

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '3' }, only: { type: 'string' } },
});
const forMs = Number(values.seconds) * 1000;
/**
 * The goals: Pawl's speed divided by the speed of a simple lock on Redis must be at least this number. The keys 1 and 64 say how
 * many acquires run at the same time. With `set-nx-px-flushed`, Redis flushes each write to its disk.
 */
const GOALS = { 'set-nx-px': {}, 'set-nx-px-flushed': { 1: 0.7, 64: 0.7 } } as const;

const folder = mkdtempSync(join(tmpdir(), 'pawl-bench-'));
const server = new ServerProcess(join(folder, 'pawl.db'));
try {
  await server.start();
  if (values.only !== 'scale') await measureSpeed();
  if (values.only !== 'speed') await measureScale(server);
} finally {
  await server.kill();
  rmSync(folder, { recursive: true, force: true });
}

function service(): Contestant {
  return {
    name: 'service',
    kind: 'engine',
    waits: 'queue',
    connect: async () => pawlClient(await connect(server.url)),
  };
}

async function measureSpeed(): Promise<void> {
  const own = await cyclesOf(service(), server.pid);
  await handOvers(service());
  const bare = await cyclesOf(bareService(folder));
  printRatios('service', own, 'bare', bare, {});
  if (!haveRedis()) return console.log('skipped: no Redis to compare with');
  for (const [name, flushed] of [
    ['set-nx-px', false],
    ['set-nx-px-flushed', true],
  ] as const) {
    const redis = new RedisServer();
    await redis.start(flushed);
    try {
      const redisRow = peer(name, 'retries', [redis.port], setNxPx);
      const theirs = await cyclesOf(redisRow, redis.pid);
      printRatios('service', own, name, theirs, GOALS[name]);
      printRatios('bare', bare, name, theirs, {});
      await handOvers(redisRow);
    } finally {
      await redis.stop();
    }
  }
}

function printRatios(
  ours: string,
  own: ReadonlyMap<number, Cycles>,
  name: string,
  theirs: ReadonlyMap<number, Cycles>,
  goals: Partial<Record<number, number>>,
): void {
  for (const atOnce of AT_ONCE) {
    const ratio = (own.get(atOnce)?.perSecond ?? 0) / (theirs.get(atOnce)?.perSecond ?? 1);
    const goal = goals[atOnce];
    const verdict = goal === undefined ? '' : `   goal >= ${goal}: ${ratio >= goal ? 'reached' : 'missed'}`;
    console.log(`${ours} / ${name}, ${atOnce} at once: ${ratio.toFixed(2)}${verdict}`);
  }
}

/**
 * Measures acquire with release, for each number of acquires in `AT_ONCE`.
 *
 * @param serverPid if given, the processor time of client and server is measured too. If only one acquire runs at a time, client
 * and server then share one processor.
 */
async function cyclesOf(contestant: Contestant, serverPid?: number): Promise<Map<number, Cycles>> {
  const results = new Map<number, Cycles>();
  const client = await contestant.connect(1);
  for (const atOnce of AT_ONCE) {
    const measure = () => medianRun(() => measureOnce(client, atOnce, serverPid));
    const isPinned = atOnce === 1 && serverPid !== undefined;
    const median = await (isPinned ? onOneProcessor([process.pid, serverPid], measure) : measure());
    results.set(atOnce, median);
    const { perSecond, p50Ms, p99Ms, serverUs, clientUs } = median;
    const processor =
      serverPid === undefined
        ? ''
        : `, processor time a cycle: server ${serverUs.toFixed(0)} µs, client ${clientUs.toFixed(0)} µs`;
    console.log(
      `${contestant.name.padEnd(18)} ${String(atOnce).padStart(4)} at once: ${perSecond.toFixed(0).padStart(7)} cycles/s, p50 ${p50Ms.toFixed(2)} ms, p99 ${p99Ms.toFixed(2)} ms${processor}`,
    );
  }
  await client.close();
  return results;
}

interface Measured extends Cycles {
  readonly serverUs: number;
  readonly clientUs: number;
}

async function measureOnce(client: LockClient, atOnce: number, serverPid = process.pid): Promise<Measured> {
  await cycle(client, atOnce, forMs / 2);
  const before = [processorTimeUs(serverPid), processorTimeUs(process.pid)] as const;
  const startedAt = performance.now();
  const timesMs = await cycle(client, atOnce, forMs);
  const perSecond = (timesMs.length * 1000) / (performance.now() - startedAt);
  const serverUs = (processorTimeUs(serverPid) - before[0]) / timesMs.length;
  const clientUs = (processorTimeUs(process.pid) - before[1]) / timesMs.length;
  return { perSecond, ...quantiles(timesMs), serverUs, clientUs };
}

async function handOvers(contestant: Contestant): Promise<void> {
  for (const contenders of [2, 16, 1000]) {
    const { p50Ms, p99Ms, count } = await measureHandOver(contestant, 1, forMs, contenders);
    console.log(
      `${contestant.name.padEnd(18)} hand-over with ${String(contenders).padStart(4)} contenders: p50 ${p50Ms.toFixed(2)} ms, p99 ${p99Ms.toFixed(2)} ms (${count})`,
    );
  }
}

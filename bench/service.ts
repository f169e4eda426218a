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
import { connect } from '../src/client/connect.ts';
import { haveRedis, RedisServer } from '../test/engines/redis-server.ts';
import { ServerProcess } from '../test/faults/server-process.ts';
import { startBare } from './bare-service.ts';
import { type Contestant, type LockClient, peer } from './contestant.ts';
import { cycle, measureHandOver, quantiles } from './measure.ts';
import { pawlClient } from './pawl-client.ts';
import { onOneProcessor, processorTimeUs } from './processor-time.ts';
import { AT_ONCE } from './result.ts';
import { measureScale } from './service-scale.ts';

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '3' }, only: { type: 'string' } },
});
const forMs = Number(values.seconds) * 1000;
/** How long one server is measured before the next server gets its turn, in ms. */
const TURN_MS = 500;
/** The name of the row in which Redis flushes each write to its disk. */
const FLUSHED = 'set-nx-px-flushed';
/** Pawl's speed divided by the speed of that Redis must be at least this. The keys say how many acquires run at the same time. */
const GOALS: Partial<Record<number, number>> = { 1: 0.7, 64: 0.7 };

/** A running server, and a client that is connected to it. */
interface Row {
  readonly name: string;
  readonly client: LockClient;
  readonly serverPid: number;
}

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
  await using running = new AsyncDisposableStack();
  const rows: Row[] = [];
  const add = (row: Row) => rows.push(running.adopt(row, ({ client }) => client.close()));
  const contestants = [service()];
  add({ name: 'service', client: await service().connect(1), serverPid: server.pid });
  add({ name: 'bare', ...(await startBare(folder)) });
  if (!haveRedis()) console.log('skipped: no Redis to compare with');
  for (const name of haveRedis() ? ['set-nx-px', FLUSHED] : []) {
    const redis = new RedisServer();
    await redis.start(name === FLUSHED);
    running.defer(() => redis.stop());
    const contestant = peer(name, 'retries', [redis.port], setNxPx);
    contestants.push(contestant);
    add({ name, client: await contestant.connect(1), serverPid: redis.pid });
  }
  // Node optimizes code only after many calls. So the measurement with the fewest calls comes last.
  for (const atOnce of AT_ONCE.toReversed()) {
    for (const { client } of rows) await cycle(client, atOnce, 2 * forMs);
    const pids = [process.pid, ...rows.map((row) => row.serverPid)];
    await (atOnce === 1 ? onOneProcessor(pids, () => compare(rows, 1)) : compare(rows, atOnce));
  }
  for (const contestant of contestants) await handOvers(contestant);
}

/** Prints the median of three runs for each row, and its speed divided by the speed of Redis in the same run. */
async function compare(rows: readonly Row[], atOnce: number): Promise<void> {
  const runs = [...(await run(rows, atOnce)), ...(await run(rows, atOnce)), ...(await run(rows, atOnce))];
  for (const [name, three] of Map.groupBy(runs, (each) => each.name)) {
    const median = (field: Exclude<keyof (typeof runs)[number], 'name'>) =>
      three.map((each) => each[field]).sort((a, b) => a - b)[1] ?? Number.NaN;
    const ratio = median('ratio');
    const goal = name === 'service' ? GOALS[atOnce] : undefined;
    const verdict = goal === undefined ? '' : ` (goal ${goal}: ${ratio >= goal ? 'reached' : 'missed'})`;
    console.log(
      `${name.padEnd(18)} ${String(atOnce).padStart(4)} at once: ${median('perSecond').toFixed(0).padStart(7)} cycles/s,`,
      `p50 ${median('p50Ms').toFixed(2)} ms, p99 ${median('p99Ms').toFixed(2)} ms,`,
      `processor time a cycle: server ${median('serverUs').toFixed(0)} µs, client ${median('clientUs').toFixed(0)} µs${Number.isNaN(ratio) ? '' : `; ${ratio.toFixed(2)} of ${FLUSHED}${verdict}`}`,
    );
  }
}

/** Measures acquire with release. The rows take short turns, because the speed of a shared machine changes within seconds. */
async function run(rows: readonly Row[], atOnce: number) {
  const sums = rows.map((row) => ({ ...row, turns: [] as number[][], tookMs: 0, serverUs: 0, clientUs: 0 }));
  for (let doneMs = 0; doneMs < forMs; doneMs += TURN_MS) {
    for (const sum of sums) {
      const [serverUs, clientUs] = [processorTimeUs(sum.serverPid), processorTimeUs(process.pid)];
      const startedAt = performance.now();
      sum.turns.push(await cycle(sum.client, atOnce, TURN_MS));
      sum.tookMs += performance.now() - startedAt;
      sum.serverUs += processorTimeUs(sum.serverPid) - serverUs;
      sum.clientUs += processorTimeUs(process.pid) - clientUs;
    }
  }
  const results = sums.map(({ name, turns, tookMs, serverUs, clientUs }) => {
    const timesMs = turns.flat();
    const cycles = timesMs.length;
    const perSecond = (cycles * 1000) / tookMs;
    return {
      name,
      perSecond,
      ...quantiles(timesMs),
      serverUs: serverUs / cycles,
      clientUs: clientUs / cycles,
    };
  });
  const redisPerSecond = results.find(({ name }) => name === FLUSHED)?.perSecond ?? Number.NaN;
  return results.map((result) => ({ ...result, ratio: result.perSecond / redisPerSecond }));
}

async function handOvers(contestant: Contestant): Promise<void> {
  for (const contenders of [2, 16, 1000]) {
    const { p50Ms, p99Ms, count } = await measureHandOver(contestant, 1, forMs, contenders);
    console.log(
      `${contestant.name.padEnd(18)} hand-over with ${String(contenders).padStart(4)} contenders: p50 ${p50Ms.toFixed(2)} ms, p99 ${p99Ms.toFixed(2)} ms (${count})`,
    );
  }
}

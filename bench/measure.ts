import { setTimeout as sleep } from 'node:timers/promises';
import type { Contestant, LockClient } from './contestant.ts';

const CONTENDERS = 16;
/** How long a holder keeps the lock, in ms. Meanwhile, former holders can join the queue again. */
const HOLD_MS = 2;
/**
 * Longest pause before a former holder asks for the lock again, in ms. The pause is random. Without it, all contenders of this
 * process would ask at the same moment. Separate processes would not do that.
 */
const PAUSE_MS = 10;
/** Duration of the warm-up, as a share of the measuring time. */
const WARM_UP_SHARE = 0.5;
/**
 * Fewest hand-overs in a measurement. If hand-overs are slow, the measurement takes longer than planned, but at most
 * `LONGEST_TIMES` times as long.
 */
const FEWEST_HAND_OVERS = 100;
const LONGEST_TIMES = 5;

export interface Cycles {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

export interface HandOver {
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly count: number;
}

/** Measures three times, and returns the run with the middle speed. */
export async function medianRun<T extends Cycles>(measure: () => Promise<T>): Promise<T> {
  const runs: [T, T, T] = [await measure(), await measure(), await measure()];
  return runs.sort((a, b) => a.perSecond - b.perSecond)[1];
}

/** Measures acquire with release. `atOnce` loops run at the same time, each with its own lock. */
export async function measureCycles(client: LockClient, atOnce: number, forMs: number): Promise<Cycles> {
  await cycle(client, atOnce, forMs * WARM_UP_SHARE);
  const startedAt = performance.now();
  const timesMs = await cycle(client, atOnce, forMs);
  const perSecond = (timesMs.length * 1000) / (performance.now() - startedAt);
  return { perSecond, ...quantiles(timesMs) };
}

/**
 * Acquires and releases locks until the time is over. `atOnce` loops run at the same time, each with its own lock.
 *
 * @param prefix the name of each lock begins with this text.
 * @returns how long each acquire with its release took, in ms.
 */
export async function cycle(
  client: LockClient,
  atOnce: number,
  forMs: number,
  prefix = 'own',
): Promise<number[]> {
  const timesMs: number[] = [];
  const until = performance.now() + forMs;
  const work = async (lock: string) => {
    for (let at = performance.now(); at < until; ) {
      const release = await client.acquire(lock);
      await release();
      const now = performance.now();
      timesMs.push(now - at);
      at = now;
    }
  };
  await Promise.all(Array.from({ length: atOnce }, (_, i) => work(`${prefix}-${i}`)));
  return timesMs;
}

/**
 * Measures how long the hand-over of a lock takes: from the call that releases the lock to the grant for the next client. Several
 * contenders want the same lock.
 */
export async function measureHandOver(
  contestant: Contestant,
  clients: number,
  forMs: number,
  contenders = CONTENDERS,
): Promise<HandOver> {
  const connected: LockClient[] = [];
  try {
    for (let i = 0; i < clients; i += 1) connected.push(await contestant.connect(clients));
    const timesMs = await handOver(connected, `contended-by-${contenders}-of-${clients}`, forMs, contenders);
    return { ...quantiles(timesMs), count: timesMs.length };
  } finally {
    for (const client of connected) await client.close();
  }
}

/** How many clients the contenders use. `shared`: all contenders use one client. `each`: each contender has its own client. */
export const HAND_OVER_CLIENTS = { shared: 1, each: CONTENDERS } as const;

async function handOver(
  clients: readonly LockClient[],
  lock: string,
  forMs: number,
  contending: number,
): Promise<number[]> {
  const timesMs: number[] = [];
  const startedAt = performance.now();
  const warmUntil = startedAt + forMs * WARM_UP_SHARE;
  const over = () => {
    const passedMs = performance.now() - warmUntil;
    return passedMs >= forMs && (timesMs.length >= FEWEST_HAND_OVERS || passedMs >= forMs * LONGEST_TIMES);
  };
  let released: { atMs: number; granted: () => void } | undefined;
  const contend = async (client: LockClient) => {
    while (!over()) {
      const release = await client.acquire(lock);
      const now = performance.now();
      if (released !== undefined && now >= warmUntil) timesMs.push(now - released.atMs);
      released?.granted();
      await sleep(HOLD_MS);
      const next = Promise.withResolvers<void>();
      released = { atMs: performance.now(), granted: next.resolve };
      await release();
      if (over()) break;
      // Wait until another contender has the lock. If the lock has no queue, this contender could otherwise get it again at once.
      await next.promise;
      await sleep(Math.random() * PAUSE_MS);
    }
    released?.granted();
  };
  const contenders = Array.from({ length: contending }, (_, i) => clients[i % clients.length]);
  await Promise.all(contenders.filter((client) => client !== undefined).map(contend));
  return timesMs;
}

export function quantiles(timesMs: readonly number[]): { p50Ms: number; p99Ms: number } {
  const sorted = Float64Array.from(timesMs).sort();
  const at = (share: number) => sorted[Math.floor(sorted.length * share)] ?? Number.NaN;
  return { p50Ms: at(0.5), p99Ms: at(0.99) };
}

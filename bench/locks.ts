import { setTimeout as sleep } from 'node:timers/promises';
import type { OpenPeer } from '../packages/lab/src/torture/peers/peer.ts';
import type { Release } from '../test/releases/release.ts';
import { perRelease } from './packages.ts';
import { connected, resources } from './resources.ts';
import { isMainRun, scaled } from './settings.ts';
import { median, quantile } from './statistics.ts';
import { printTable } from './table.ts';
import { compareTasks, RUNS } from './turns.ts';

/** The TTL of the other libraries' locks, which matches Pawl's default. */
export const TTL_MS = 10_000;

const HAND_OVERS = 120;
/** Fewer than a pool's 10 connections, because a native Postgres or MySQL lock occupies a connection. */
const CONCURRENT_HAND_OVERS = 8;
/** The longest time that a holder keeps its lock. A waiter that polls has backed off by then. */
const MAX_HOLD_MS = 200;
const HELD_LOCKS = 5000;

export type WithLock = (name: string, callback: () => unknown) => Promise<unknown>;

/** Opens a client of a lock, with its own connections. */
export type Lock = () => WithLock | Promise<WithLock>;

/** Returns Pawl's lock for each release. @param where returns the argument that a client passes to `connect`. */
export function pawlLocks(
  where: (release: Release) => unknown,
  packages?: readonly Release[],
): Promise<Record<string, Lock>> {
  return perRelease(
    (release) => async (): Promise<WithLock> => {
      const pawl = await connected(release, await where(release));
      return (name, callback) => pawl.withLock(name, callback);
    },
    packages,
  );
}

/** Wraps one of the lab's clients for other lock libraries. */
export function labLock(open: OpenPeer, port: number): Lock {
  return async () => {
    const client = resources.adopt(await open([port], TTL_MS), (opened) => opened.close());
    return async (name, callback) => {
      const release = await client.acquire(name);
      await callback();
      await release();
    };
  };
}

/** Acquires and releases free locks, each with a new name. */
export async function compareLocks(store: string, locks: Record<string, Lock>, counts?: readonly number[]) {
  const tasks = {};
  for (const [name, open] of Object.entries(locks)) {
    const withLock = await open();
    tasks[name] = (id: number) => withLock(`invoice:${id}`, noop);
  }
  await compareTasks(`${store}: a free lock`, tasks, counts);
}

/** Measures the time from the end of a holder's callback to the start of a waiter's callback in another client. */
export async function compareHandOvers(store: string, locks: Record<string, Lock>): Promise<void> {
  if (!isMainRun) return;
  const rows = [];
  for (const [name, open] of Object.entries(locks)) {
    const [holder, waiter] = [await open(), await open()];
    const runs: number[][] = [];
    while (runs.length < RUNS) runs.push(await handOversMs(holder, waiter));
    rows.push([name, ...[0.5, 0.99].map((share) => median(runs.map((timesMs) => quantile(timesMs, share))))]);
  }
  printTable(`${store}: from a release to the waiter's grant`, [['', 'p50 ms', 'p99 ms'], ...rows]);
}

async function handOversMs(holder: WithLock, waiter: WithLock): Promise<number[]> {
  const timesMs: number[] = [];
  let begun = 0;
  const loop = async () => {
    while (begun < scaled(HAND_OVERS)) timesMs.push(await handOverMs(`queue:${++begun}`, holder, waiter));
  };
  await Promise.all(Array.from({ length: CONCURRENT_HAND_OVERS }, loop));
  return timesMs;
}

async function handOverMs(name: string, holder: WithLock, waiter: WithLock): Promise<number> {
  let waiting: Promise<unknown> | undefined;
  let [releasedMs, grantedMs] = [0, 0];
  await holder(name, async () => {
    waiting = waiter(name, () => {
      grantedMs = performance.now();
    });
    await sleep(MAX_HOLD_MS * (0.1 + 0.9 * Math.random()));
    releasedMs = performance.now();
  });
  await waiting;
  if (grantedMs < releasedMs) throw new Error(`Two clients held ${name} at once.`);
  return grantedMs - releasedMs;
}

/** Measures the client's memory per held lock. Call it first, before other benchmarks leave garbage behind. */
export async function measureMemory(store: string, where: unknown): Promise<void> {
  if (!isMainRun) return;
  const count = scaled(HELD_LOCKS);
  // Keep all leases until the end, so that collecting one release's garbage doesn't distort the next measurement.
  await using clients = new AsyncDisposableStack();
  const leases = [];
  const sizes = await perRelease(async (release) => {
    const pawl = clients.use(await connected(release, where));
    await pawl.acquire(`${release.name}:first`);
    const [before, first] = [usedBytes(), leases.length];
    while (leases.length - first < count) {
      const batch = Array.from({ length: 50 }, (_, i) => pawl.acquire(`held:${leases.length + i}`));
      leases.push(...(await Promise.all(batch)));
    }
    return (usedBytes() - before) / (leases.length - first) / 1024;
  });
  printTable(`${store}: ${count} held locks, memory of the client`, [
    ['', 'KiB a lock'],
    ...Object.entries(sizes),
  ]);
}

function usedBytes(): number {
  globalThis.gc?.();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

async function noop(): Promise<void> {}

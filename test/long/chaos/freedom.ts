import { open } from '../../../src/client/open.ts';
import type { Engine } from '../../../src/engines/engine.ts';
import { listLocks } from '../../../src/node/inspection.ts';
import { pause } from './cage.ts';
import { LOCK_DELAY_MS, TTL_MS } from './fleet.ts';
import { LOCKS, OWN, PERMITS } from './locks.ts';

/** How much longer than promised a lock may stay unavailable on a busy machine, in ms. */
const SLACK_MS = 3000;
/** If nobody waits for a lock, the clean-up after an ended session may take this much longer, in ms. */
const IDLE_CLEANUP_MS = 20_000;
/** The longest time that one check can count for, in ms. If a check takes longer, the whole machine was paused. */
const MAX_POLL_MS = 2000;

/** How long a lock may stay unavailable after its last user has exited, in ms (L1). */
function limitMs({ guarantees }: Engine): number {
  return TTL_MS + LOCK_DELAY_MS + guarantees.sweepMs + SLACK_MS;
}

/** Locks that are held although all clients have released them, with their state in words. */
async function closedLocks(engine: Engine): Promise<string[]> {
  const { locks } = await listLocks(engine, { method: 'list', prefix: '', limit: 1000 }, Date.now());
  return locks
    .filter(({ name, holders }) => !name.startsWith(OWN) && holders.length > 0)
    .map(({ name, holders, waiters }) => `${name}: ${JSON.stringify({ holders, waiters }, bigintToString)}`);
}

/** All stored records of locks, waiters and requests. */
async function leftRecords(engine: Engine): Promise<string[]> {
  const lists = ['lock/', 'wait/', 'req/', 'break/'].map((prefix) => engine.list(prefix, 1000));
  return (await Promise.all(lists)).flat().map(({ key, value }) => `${key}: ${value}`);
}

export interface WaitResult {
  /** What was still there at the end, in words. */
  readonly left: readonly string[];
  readonly tookMs: number;
}

/** Checks until nothing is left, or until {@link limitMs} is over. @param passedMs how much of that time has already passed. */
async function untilNothing(
  engine: Engine,
  poll: (engine: Engine) => Promise<string[]>,
  passedMs = 0,
): Promise<WaitResult> {
  for (let tookMs = passedMs; ;) {
    const fromMs = performance.now();
    const left = await poll(engine);
    if (left.length === 0 || tookMs > limitMs(engine)) return { left, tookMs: Math.round(tookMs) };
    await pause(50);
    tookMs += Math.min(performance.now() - fromMs, MAX_POLL_MS);
  }
}

/**
 * Waits until every lock is free, except the one that each live client keeps. First, the store must show no holders. Then this
 * function must get each lock without waiting.
 */
export async function untilFree(engine: Engine): Promise<WaitResult> {
  const closed = await untilNothing(engine, closedLocks);
  // A client that died while it waited keeps its place in the queue until its session ends.
  return closed.left.length > 0 ? closed : untilNothing(engine, refusedLocks, closed.tookMs);
}

/** Waits until nothing at all is left, after all clients have ended. */
export function untilEmpty(engine: Engine): Promise<WaitResult> {
  return untilNothing(engine, leftRecords, -IDLE_CLEANUP_MS);
}

/** Tries to acquire each lock once. @returns the locks that were refused, and why. */
async function refusedLocks(engine: Engine): Promise<string[]> {
  const pawl = open(engine);
  const refused: string[] = [];
  const attempt = async (name: string, acquire: () => Promise<unknown>) => {
    const failure = await acquire().then(
      (lease) => (lease === null ? 'it is held' : undefined),
      (error) => String(error),
    );
    if (failure !== undefined) refused.push(`${name}: ${failure}`);
  };
  const settings = { ttlMs: TTL_MS };
  for (const name of [...LOCKS.jobs, ...LOCKS.pages])
    await attempt(name, () => pawl.tryAcquire(name, settings));
  for (const name of LOCKS.rushes)
    await attempt(name, () => pawl.tryAcquire(name, { ...settings, barging: true }));
  for (const name of LOCKS.pools)
    for (let permit = 0; permit < PERMITS; permit += 1)
      await attempt(name, () => pawl.semaphore(name, PERMITS).tryAcquire(settings));
  // Closing the client releases all locks that this function has acquired.
  await pawl.close();
  return refused;
}

function bigintToString(_key: string, value: unknown): unknown {
  return typeof value === 'bigint' ? String(value) : value;
}

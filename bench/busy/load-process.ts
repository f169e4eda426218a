/**
 * One measurement of the suite `busy`. It takes a {@link Load} and prints a {@link LoadResult}, both as JSON. It has a process
 * of its own, so that the calls that are left over from an overload can't disturb the next measurement.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { WithLock } from '../locks.ts';
import { type ClientOptions, PEERS, pawlClient } from './contestants.ts';

export interface Load extends ClientOptions {
  /** The clients are divided among these. Each is the name of a peer, or the URL of the main module of a release of Pawl. */
  readonly contestants: readonly string[];
  readonly clients: number;
  readonly workMs: number;
  /** Calls arrive at this average rate, whether or not earlier ones have finished. Without it, each client calls in a loop. */
  readonly callsPerSecond?: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
}

export interface LoadResult {
  /** One rate for each contestant. */
  readonly callbacksPerSecond: readonly number[];
  /** How long it took until a client logged `lockOverloaded`, if one did. */
  readonly loggedAfterMs?: number;
}

const load: Load = JSON.parse(process.argv[2]);
const { contestants, clients: count, workMs, callsPerSecond, warmUpMs, measureMs, ...options } = load;
let loggedAfterMs: number | undefined;
const callbacks = contestants.map(() => 0);
let holders = 0;

// The first client creates the tables.
const clients = [
  await open(0),
  ...(await Promise.all(Array.from({ length: count - 1 }, (_, i) => open(i + 1)))),
];
const startMs = performance.now();
if (callsPerSecond === undefined) for (const index of clients.keys()) void callInLoop(index);
else void callAtRandom(callsPerSecond);
await sleep(warmUpMs);
callbacks.fill(0);
const fromMs = performance.now();
await sleep(measureMs);
const callbacksPerSecond = callbacks.map((each) => (1000 * each) / (performance.now() - fromMs));
const result: LoadResult = { callbacksPerSecond, loggedAfterMs };
process.stdout.write(JSON.stringify(result), () => process.exit());

async function open(index: number): Promise<WithLock> {
  const onOverloaded = () => {
    loggedAfterMs ??= performance.now() - startMs;
  };
  const contestant = contestants[index % contestants.length];
  const client = PEERS[contestant]?.(options) ?? (await pawlClient(contestant, options, onOverloaded));
  await client(`first:${index}`, () => {}).catch(() => {});
  return client;
}

async function call(index: number): Promise<void> {
  // A call that times out or is rejected just doesn't count.
  await clients[index]('busy', () => work(index)).catch(() => {});
}

async function work(index: number): Promise<void> {
  holders += 1;
  if (holders > (options.permits ?? 1)) {
    console.error('Too many clients held the lock at the same time.');
    process.exit(1);
  }
  await sleep(workMs);
  holders -= 1;
  callbacks[index % contestants.length] += 1;
}

async function callInLoop(index: number): Promise<never> {
  for (;;) await call(index);
}

async function callAtRandom(perSecond: number): Promise<never> {
  for (let dueMs = startMs; ; dueMs -= (1000 * Math.log(1 - Math.random())) / perSecond) {
    const delayMs = dueMs - performance.now();
    if (delayMs > 0) await sleep(delayMs);
    void call(Math.floor(Math.random() * count));
  }
}

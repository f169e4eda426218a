/**
 * One measurement of the suite `busy`. It takes a {@link Load} and prints a {@link LoadResult}, both as JSON. It has a process
 * of its own, so that the calls that are left over from an overload can't disturb the next measurement.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { WithLock } from '../locks.ts';
import { type ClientOptions, PEERS, pawlClient } from './contestants.ts';

const WORK_MS = 5;

export interface Load extends ClientOptions {
  /** The name of a peer, or the URL of the main module of a release of Pawl. */
  readonly contestant: string;
  readonly clients: number;
  /** Calls arrive at this average rate, whether or not earlier ones have finished. Without it, each client calls in a loop. */
  readonly callsPerSecond?: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
}

export interface LoadResult {
  readonly callbacksPerSecond: number;
  /** How long it took until a client logged `lockOverloaded`, if one did. */
  readonly loggedAfterMs?: number;
}

const load: Load = JSON.parse(process.argv[2]);
const { contestant, clients: count, callsPerSecond, warmUpMs, measureMs, ...options } = load;
let loggedAfterMs: number | undefined;
let callbacks = 0;
let isHeld = false;

// The first client creates the tables.
const clients = [
  await open(0),
  ...(await Promise.all(Array.from({ length: count - 1 }, (_, i) => open(i + 1)))),
];
const startMs = performance.now();
if (callsPerSecond === undefined) for (const client of clients) void callInLoop(client);
else void callAtRandom(callsPerSecond);
await sleep(warmUpMs);
const [before, fromMs] = [callbacks, performance.now()];
await sleep(measureMs);
const callbacksPerSecond = (1000 * (callbacks - before)) / (performance.now() - fromMs);
const result: LoadResult = { callbacksPerSecond, loggedAfterMs };
process.stdout.write(JSON.stringify(result), () => process.exit());

async function open(index: number): Promise<WithLock> {
  const onOverloaded = () => {
    loggedAfterMs ??= performance.now() - startMs;
  };
  const client = PEERS[contestant]?.(options) ?? (await pawlClient(contestant, options, onOverloaded));
  await client(`first:${index}`, () => {}).catch(() => {});
  return client;
}

async function call(client: WithLock): Promise<void> {
  // A call that times out or is rejected just doesn't count.
  await client('busy', work).catch(() => {});
}

async function work(): Promise<void> {
  if (isHeld) {
    console.error('Two clients held the lock at the same time.');
    process.exit(1);
  }
  isHeld = true;
  await sleep(WORK_MS);
  isHeld = false;
  callbacks += 1;
}

async function callInLoop(client: WithLock): Promise<never> {
  for (;;) await call(client);
}

async function callAtRandom(perSecond: number): Promise<never> {
  for (let dueMs = startMs; ; dueMs -= (1000 * Math.log(1 - Math.random())) / perSecond) {
    const delayMs = dueMs - performance.now();
    if (delayMs > 0) await sleep(delayMs);
    void call(clients[Math.floor(Math.random() * count)]);
  }
}

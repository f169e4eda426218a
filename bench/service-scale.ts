import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../src/client/connect.ts';
import type { Pawl } from '../src/client/pawl.ts';
import type { ServerProcess } from '../test/faults/server-process.ts';
import { quantiles } from './measure.ts';

const SESSIONS = 10_000;
const LOCKS = 100_000;
const WAITERS = 10_000;
const FEW_WAITERS = 10;
/** How many grants to measure for each queue length. */
const GRANTS = 200;
/** How many locks one client acquires. One session can hold at most 10,000 locks. */
const LOCKS_PER_CLIENT = 5000;
const AT_ONCE = 256;
const TTL_MS = 120_000;

/**
 * Measures a server with many sessions, locks and waiters. Then kills and restarts the server, and measures how soon it is ready.
 */
export async function measureScale(server: ServerProcess): Promise<void> {
  const clients: Pawl[] = [];
  const newClient = async () => {
    const pawl = await connect(server.url);
    clients.push(pawl);
    return pawl;
  };
  const emptyBytes = residentBytes(server);
  const one = await newClient();
  await inParallel(SESSIONS, async () => {
    const body = JSON.stringify({ ttlMs: TTL_MS });
    const headers = { 'content-type': 'application/json' };
    await (await fetch(`${server.url}/v1/sessions`, { method: 'POST', body, headers })).text();
  });
  console.log(`${SESSIONS} sessions are open`);
  const startedAt = performance.now();
  for (let i = 0; i < LOCKS; i += LOCKS_PER_CLIENT) {
    const pawl = await newClient();
    await inParallel(LOCKS_PER_CLIENT, async (k) => {
      await pawl.acquire(`lock-${i + k}`, { ttlMs: TTL_MS });
    });
  }
  const seconds = (performance.now() - startedAt) / 1000;
  console.log(`${LOCKS} locks are held, acquired at ${(LOCKS / seconds).toFixed(0)} a second`);
  const perPair = (residentBytes(server) - emptyBytes) / (LOCKS + SESSIONS);
  console.log(`memory of the server: ${perPair.toFixed(0)} bytes for each session or lock   goal < 1024`);
  const waiting = [await newClient(), await newClient(), await newClient()];
  const few = await grantMs(waiting, FEW_WAITERS, one);
  const many = await grantMs(waiting, WAITERS, one);
  const ratio = many / few;
  console.log(
    `a grant with ${WAITERS} waiters took ${ratio.toFixed(2)} times as long as with ${FEW_WAITERS} (${many.toFixed(2)} and ${few.toFixed(2)} ms)   goal <= 1.5 (L4)`,
  );
  await server.kill();
  const killedAt = performance.now();
  await server.start();
  const readyMs = performance.now() - killedAt;
  const lease = await (await newClient()).acquire('after the restart', { ttlMs: TTL_MS });
  const grantedMs = performance.now() - killedAt;
  await lease.release();
  console.log(
    `ready ${readyMs.toFixed(0)} ms after it was killed, first grant after ${grantedMs.toFixed(0)} ms   goal < 2000`,
  );
}

/**
 * Measures the median time from a release to the next grant.
 *
 * @param clients the waiters are spread over these clients. Each holder joins the queue again after its release.
 * @param waiters how many requests wait for the lock.
 * @param observer checks that all waiters are in the queue.
 */
async function grantMs(clients: readonly Pawl[], waiters: number, observer: Pawl): Promise<number> {
  const lock = `queue-of-${waiters}`;
  const abort = new AbortController();
  const [first] = clients;
  if (first === undefined) throw new Error('there is no client');
  const held = await first.acquire(lock, { ttlMs: TTL_MS });
  const granted: { client: Pawl; release: () => Promise<void>; atMs: number }[] = [];
  let hear: (() => void) | undefined;
  const ask = (client: Pawl) => {
    client
      .acquire(lock, { ttlMs: TTL_MS, signal: abort.signal })
      .then((lease) => {
        granted.push({ client, release: () => lease.release(), atMs: performance.now() });
        hear?.();
      })
      .catch(() => {});
  };
  for (let i = 0; i < waiters; i += 1) ask(clients[i % clients.length] ?? first);
  while ((await observer.inspect(lock)).waiting < waiters) await sleep(20);
  const timesMs: number[] = [];
  let holder = { client: first, release: () => held.release() };
  for (let i = 0; i < GRANTS; i += 1) {
    const next = new Promise<void>((resolve) => {
      hear = resolve;
    });
    const atMs = performance.now();
    const releasing = holder.release();
    await next;
    const grant = granted.shift();
    if (grant === undefined) break;
    timesMs.push(grant.atMs - atMs);
    await releasing;
    ask(holder.client);
    holder = grant;
  }
  abort.abort();
  await holder.release();
  return quantiles(timesMs).p50Ms;
}

async function inParallel(count: number, work: (index: number) => Promise<void>): Promise<void> {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: AT_ONCE }, worker));
}

function residentBytes(server: ServerProcess): number {
  const [, pages = '0'] = readFileSync(`/proc/${server.pid}/statm`, 'utf8').split(' ');
  return Number(pages) * 4096;
}

/** One lock that always has waiters, with 5 ms of work and a round trip of 2 ms. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Gateway } from '../../test/engines/gateway.ts';
import type { Release } from '../../test/releases/release.ts';
import type { Load, LoadResult } from '../busy/load-process.ts';
import { STORES, type Store } from '../busy/stores.ts';
import { PACKAGES, TODAY } from '../packages.ts';
import { suite } from '../resources.ts';
import { serve } from '../service.ts';
import { isChosen, quick, scaled } from '../settings.ts';
import { median } from '../statistics.ts';
import { printTable } from '../table.ts';
import { RUNS } from '../turns.ts';

const LOAD_PROCESS = join(import.meta.dirname, '../busy/load-process.ts');
const ROUND_TRIP_MS = 2;
/** The number of clients whose rate in a loop counts as the lock's capacity. */
const CLIENTS = 8;
const CLIENT_COUNTS = quick ? [CLIENTS] : [2, CLIENTS, 32];
const MAX_WAITERS = 10;

/** A release of Pawl, or the name of a peer. */
type Contestant = Release | string;
type Measure = (contestant: Contestant, load: Omit<Load, 'contestant' | 'url'>) => Promise<LoadResult>;

const chosen = Object.entries(STORES).filter(([title, { have }]) => isChosen(title) && have());

await suite(chosen.length > 0, async () => {
  for (const [title, store] of chosen) {
    const measure = await start(store);
    const peers = store.peer === undefined ? [] : [store.peer];
    const capacity = await compareLoops(title, measure, [...PACKAGES, ...peers]);
    await compareOverloads(title, measure, peers, capacity);
  }
});

async function start(store: Store): Promise<Measure> {
  const createDatabase = await store.start();
  let databases = 0;
  return async (contestant, load) => {
    await using stack = new AsyncDisposableStack();
    const delayed = async (target: string): Promise<string> => {
      const url = new URL(target);
      const gateway = await new Gateway(Number(url.port), ROUND_TRIP_MS / 2).start();
      stack.defer(() => gateway.stop());
      url.port = String(gateway.port);
      return url.href;
    };
    let url = await delayed(await createDatabase(++databases));
    const isPeer = typeof contestant === 'string';
    if (store.isServed && !isPeer) {
      const server = await serve(contestant, url);
      stack.defer(server.kill);
      url = await delayed(server.url);
    }
    const input: Load = { ...load, url, contestant: isPeer ? contestant : contestant.resolve('pawl') };
    const { stdout } = await promisify(execFile)(process.execPath, [LOAD_PROCESS, JSON.stringify(input)]);
    return JSON.parse(stdout);
  };
}

/** @returns the capacity of the first contestant, in callbacks a second */
async function compareLoops(title: string, measure: Measure, contestants: Contestant[]): Promise<number> {
  const times = { waitMs: 30_000, warmUpMs: scaled(1500), measureMs: scaled(2500) };
  const rates = contestants.map(() => CLIENT_COUNTS.map((): number[] => []));
  for (let run = 0; run < scaled(RUNS); run += 1)
    for (const [column, clients] of CLIENT_COUNTS.entries())
      for (const [row, contestant] of contestants.entries())
        rates[row][column].push((await measure(contestant, { ...times, clients })).callbacksPerSecond);
  printTable(`${title}: callbacks a second on one lock, with each client calling in a loop`, [
    ['', ...CLIENT_COUNTS.map((clients) => `${clients} clients`)],
    ...contestants.map((contestant, row) => [String(contestant), ...rates[row].map(median)]),
  ]);
  return median(rates[0][CLIENT_COUNTS.indexOf(CLIENTS)]);
}

async function compareOverloads(
  title: string,
  measure: Measure,
  peers: string[],
  capacity: number,
): Promise<void> {
  // The warm-up is longer than the wait, so that calls are already timing out when the measurement begins.
  const common = { clients: CLIENTS, waitMs: 2000, warmUpMs: scaled(5000), measureMs: scaled(10_000) };
  const rows: (string | number)[][] = [['', 'calls a second', 'callbacks a second', 'logged after s']];
  const addRow = async (label: string, contestant: Contestant, factor: number, maxWaiters?: number) => {
    const callsPerSecond = Math.max(1, factor * capacity);
    const { callbacksPerSecond, loggedAfterMs } = await measure(contestant, {
      ...common,
      callsPerSecond,
      maxWaiters,
    });
    rows.push([
      label,
      callsPerSecond,
      callbacksPerSecond,
      loggedAfterMs === undefined ? 'never' : loggedAfterMs / 1000,
    ]);
  };
  await addRow('Pawl, at half its capacity', TODAY, 0.5);
  await addRow('Pawl', TODAY, 5);
  await addRow(`Pawl, maxWaiters: ${MAX_WAITERS}`, TODAY, 5, MAX_WAITERS);
  for (const peer of peers) await addRow(peer, peer, 5);
  printTable(`${title}: calls that arrive at random, at five times Pawl's capacity`, rows);
}

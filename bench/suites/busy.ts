/** One lock that always has waiters, with 5 ms of work and a round trip of 2 ms. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Gateway } from '../../test/engines/gateway.ts';
import { PYTHON, PYTHON_ENV } from '../../test/python/holder.ts';
import type { Release } from '../../test/releases/release.ts';
import type { Load, LoadResult } from '../busy/load-process.ts';
import { STORES, type Store } from '../busy/stores.ts';
import { PACKAGES, TODAY } from '../packages.ts';
import { suite } from '../resources.ts';
import { serve } from '../service.ts';
import { isChosen, quick, scaled } from '../settings.ts';
import { median, sum } from '../statistics.ts';
import { printTable } from '../table.ts';
import { RUNS } from '../turns.ts';

const LOAD_PROCESS = join(import.meta.dirname, '../busy/load-process.ts');
const PYTHON_LOAD_PROCESS = join(import.meta.dirname, '../busy/load_process.py');
const ROUND_TRIP_MS = 2;
const WORK_MS = 5;
/** With less work, the handovers of a semaphore would be its only limit, as for a lock. */
const PERMIT_WORK_MS = 30;
/** The number of clients whose rate in a loop counts as the lock's capacity. */
const CLIENTS = 8;
const CLIENT_COUNTS = quick ? [CLIENTS] : [2, CLIENTS, 32];
const MAX_WAITERS = 10;
const LOOP = { waitMs: 30_000, warmUpMs: scaled(1500), measureMs: scaled(2500) };
/** The warm-up is longer than the wait, so that calls are already timing out when the measurement begins. */
const OVERLOAD = { clients: CLIENTS, waitMs: 2000, warmUpMs: scaled(5000), measureMs: scaled(10_000) };

/** A release of Pawl, or the name of a peer. */
type Contestant = Release | string;
type Measure = (
  contestants: readonly Contestant[],
  load: Omit<Load, 'contestants' | 'url' | 'workMs'>,
) => Promise<LoadResult>;

const chosen = Object.entries(STORES).filter(([title, { have }]) => isChosen(title) && have());

await suite(chosen.length > 0, async () => {
  for (const [title, store] of chosen) {
    const measure = await start(store);
    const peers = store.peer === undefined ? [] : [store.peer];
    // The Python client is always that of this checkout.
    const packages = store.isPython ? [TODAY] : PACKAGES;
    const capacity = await compareLoops(title, measure, [...packages, ...peers]);
    await compareOverloads(title, measure, [...packages.slice(1), ...peers], capacity);
    if (packages.length > 1) await compareHalves(title, measure, capacity);
  }
});

async function start(store: Store): Promise<Measure> {
  const createDatabase = await store.start();
  let databases = 0;
  return async (contestants, load) => {
    await using stack = new AsyncDisposableStack();
    const delayed = async (target: string): Promise<string> => {
      const url = new URL(target);
      const gateway = await new Gateway(Number(url.port), ROUND_TRIP_MS / 2).start();
      stack.defer(() => gateway.stop());
      url.port = String(gateway.port);
      return url.href;
    };
    let url = await delayed(await createDatabase(++databases));
    const [first] = contestants;
    if (store.isServed && typeof first !== 'string') {
      const server = await serve(first, url);
      stack.defer(server.kill);
      url = await delayed(server.url);
    }
    const input: Load = {
      ...load,
      warmUpMs: load.warmUpMs + scaled((store.joinMs ?? 0) * load.clients),
      url,
      permits: store.permits,
      workMs: store.permits === undefined ? WORK_MS : PERMIT_WORK_MS,
      contestants: contestants.map((each) => (typeof each === 'string' ? each : each.resolve('pawl'))),
    };
    const [program, script] = store.isPython
      ? [PYTHON, PYTHON_LOAD_PROCESS]
      : [process.execPath, LOAD_PROCESS];
    const { stdout } = await promisify(execFile)(program, [script, JSON.stringify(input)], {
      env: PYTHON_ENV,
    });
    return JSON.parse(stdout);
  };
}

/** @returns the capacity of the first contestant, in callbacks a second */
async function compareLoops(title: string, measure: Measure, contestants: Contestant[]): Promise<number> {
  const rates = contestants.map(() => CLIENT_COUNTS.map((): number[] => []));
  for (let run = 0; run < scaled(RUNS); run += 1)
    for (const [column, clients] of CLIENT_COUNTS.entries())
      for (const [row, contestant] of contestants.entries())
        rates[row][column].push(sum((await measure([contestant], { ...LOOP, clients })).callbacksPerSecond));
  printTable(`${title}: callbacks a second on one lock, with each client calling in a loop`, [
    ['', ...CLIENT_COUNTS.map((clients) => `${clients} clients`)],
    ...contestants.map((contestant, row) => [String(contestant), ...rates[row].map(median)]),
  ]);
  return median(rates[0][CLIENT_COUNTS.indexOf(CLIENTS)]);
}

async function compareOverloads(
  title: string,
  measure: Measure,
  others: Contestant[],
  capacity: number,
): Promise<void> {
  const rows: (string | number)[][] = [['', 'calls a second', 'callbacks a second', 'logged after s']];
  const addRow = async (contestant: Contestant, factor: number, maxWaiters?: number) => {
    const callsPerSecond = Math.max(1, factor * capacity);
    const { callbacksPerSecond, loggedAfterMs } = await measure([contestant], {
      ...OVERLOAD,
      callsPerSecond,
      maxWaiters,
    });
    rows.push([
      `${contestant}, ${factor} times${maxWaiters === undefined ? '' : `, maxWaiters: ${maxWaiters}`}`,
      callsPerSecond,
      sum(callbacksPerSecond),
      loggedAfterMs === undefined ? 'never' : loggedAfterMs / 1000,
    ]);
  };
  for (const factor of [0.5, 2, 5]) await addRow(TODAY, factor);
  for (const factor of [2, 5]) await addRow(TODAY, factor, MAX_WAITERS);
  for (const other of others) await addRow(other, 5);
  printTable(`${title}: calls that arrive at random, at a multiple of Pawl's capacity`, rows);
}

/** Shows whether one release starves the other during an upgrade. */
async function compareHalves(title: string, measure: Measure, capacity: number): Promise<void> {
  const loads = {
    '32 clients in a loop': { ...LOOP, clients: 32 },
    'twice the capacity': { ...OVERLOAD, callsPerSecond: Math.max(1, 2 * capacity) },
  };
  const rows: (string | number)[][] = [['', ...PACKAGES.map(String)]];
  for (const [label, load] of Object.entries(loads))
    rows.push([label, ...(await measure(PACKAGES, load)).callbacksPerSecond]);
  printTable(`${title}: callbacks a second, with half of the clients on each release`, rows);
}

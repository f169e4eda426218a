import { checkHistory, checkLinearizable, HistoryUndecidedError } from '../../src/testing/index.ts';
import { CROWDED_LOCK } from './crowd.ts';
import type { StoreWatcher } from './invariants.ts';
import type { SimulatedProcess } from './process.ts';
import type { WatchedStore } from './stored-acquires.ts';
import { Violation } from './timeline.ts';
import { LOCK_DELAY_MS, LOCKS, PERMITS, TTLS_MS, type Workload } from './workload.ts';

/** Longest time until everything has settled after the last fault, in ms. */
const CALM_MS = 120_000;
/** The check of one lock gives up after this many states. This takes some seconds. */
const MAX_STATES = 100_000;
/**
 * L1: the longest time until nothing is left of clients that died or lost their locks, in ms. This includes 250 ms for the
 * clean-up.
 */
const FREE_AFTER_MS = Math.max(...TTLS_MS) + LOCK_DELAY_MS + 250;

export interface RestOptions {
  /** All live processes. There are no faults any more. */
  readonly processes: readonly SimulatedProcess[];
  readonly store: WatchedStore;
  readonly watcher: StoreWatcher;
  readonly workload: Workload;
  /** Lets this many ms pass, and checks for broken promises. */
  readonly pass: (ms: number) => Promise<void>;
  /** Starts one more process. */
  readonly startNode: () => void;
}

/**
 * L1, S6: without faults, all clients must get their locks. When all clients have released everything, nothing may be left in the
 * store.
 *
 * @returns how many operations of clients were checked. `undefined` if the check would take too long, for example because many
 * shared holders died at once.
 * @throws Violation
 */
export async function comeToRest(options: RestOptions): Promise<number | undefined> {
  const { processes, store, watcher, workload } = options;
  workload.releaseForgotten();
  workload.careful = true;
  const before = watcher.grants;
  await until(
    options,
    () => watcher.grants > before + 20,
    'L1: nobody gets a lock although there are no faults',
  );
  await keepSessionsAlive(options);
  workload.over = true;
  const idle = () => {
    workload.releaseForgotten();
    return workload.idle;
  };
  const who = () => `L1: ${workload.unfinished.join(', ')} did not end\n${watcher.describe()}`;
  await until(options, idle, who);
  await expectAllFree(options);
  const judged = judge(workload);
  for (const lease of workload.delayed) lease.check(store);
  await settled(options, Promise.all(processes.map(({ pawl }) => pawl.close())));
  // A node must be running to clean up after dead clients.
  options.startNode();
  await until(
    options,
    () => watcher.isEmpty,
    () => `S6: left behind:\n${watcher.describe()}`,
  );
  return judged;
}

function judge({ grants, effects, observations }: Workload): number | undefined {
  const wrong = checkHistory({ grants, effects });
  if (wrong.length > 0) throw new Violation(wrong.join('\n'));
  const operations = observations.operations();
  try {
    const [contradiction] = checkLinearizable(operations, { maxStates: MAX_STATES });
    if (contradiction !== undefined) throw new Violation(`S1–S4, S7: ${contradiction.message}`);
    return operations.length;
  } catch (error) {
    if (error instanceof HistoryUndecidedError) return undefined;
    throw error;
  }
}

/**
 * Acquires a lock in each session of each client, and keeps it. So no session ends, and the test can see what is left in the
 * sessions.
 */
async function keepSessionsAlive(options: RestOptions): Promise<void> {
  const keep = async ({ name, pawl }: SimulatedProcess, ttlMs: number) => {
    // The simulation has no more faults now. But the first calls can still fail because of earlier faults.
    while ((await pawl.acquire(`own ${name} ${ttlMs}`, { ttlMs }).catch(() => undefined)) === undefined);
  };
  const kept = options.processes.flatMap((process) => TTLS_MS.map((ttlMs) => keep(process, ttlMs)));
  await settled(options, Promise.all(kept));
}

/** L1: all clients have released everything, so a single attempt must get each lock. */
async function expectAllFree(options: RestOptions): Promise<void> {
  const { processes, watcher, pass } = options;
  await pass(FREE_AFTER_MS);
  const leases = [];
  for (const [i, name] of [...LOCKS, CROWDED_LOCK, ...Array<string>(PERMITS).fill('permits')].entries()) {
    const pawl = processes[i % processes.length]?.pawl;
    const attempt = name === 'permits' ? pawl?.semaphore(name, PERMITS).tryAcquire() : pawl?.tryAcquire(name);
    const lease = await settled(options, Promise.resolve(attempt));
    if (!lease)
      throw new Violation(
        `L1: "${name}" is not free ${FREE_AFTER_MS} ms after all was released\n${watcher.describe()}`,
      );
    leases.push(lease);
  }
  await settled(options, Promise.all(leases.map((lease) => lease.release())));
}

/** Lets time pass until `work` is done. @returns its result. */
async function settled<T>(options: RestOptions, work: Promise<T>): Promise<T> {
  let isDone = false;
  const done = () => {
    isDone = true;
  };
  work.then(done, done);
  await options.pass(0);
  await until(options, () => isDone, 'L1: a call does not end although there are no faults');
  return work;
}

async function until(
  { pass }: RestOptions,
  condition: () => boolean,
  otherwise: string | (() => string),
): Promise<void> {
  for (let passedMs = 0; !condition(); passedMs += 100) {
    if (passedMs > CALM_MS) throw new Violation(typeof otherwise === 'string' ? otherwise : otherwise());
    await pass(100);
  }
}

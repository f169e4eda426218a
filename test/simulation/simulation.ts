import { newRequestId } from '../../src/leases/requests/request.ts';
import { SimulatedTime } from '../../src/testing/index.ts';
import { Chance, drawIdsFrom } from './chance.ts';
import { CROWD_SIZE, Crowd } from './crowd.ts';
import { type FaultKind, faultsOf } from './fault-kinds.ts';
import { FinishRequests } from './finish-requests.ts';
import { Injuries } from './injuries.ts';
import { StoreWatcher } from './invariants.ts';
import { LOSSES, SimulatedProcess } from './process.ts';
import { comeToRest } from './rest.ts';
import { WatchedStore } from './stored-acquires.ts';
import { Timeline, Violation } from './timeline.ts';
import { Workload } from './workload.ts';

const POSTGRES_HINTS = { commitsAtOnce: 3, openConnections: 2, maxOfOneKind: 2 };

export interface RunOptions {
  /** A whole number from 0 to 2^32 - 1. The same seed gives the same run. */
  readonly seed: number;
  /** The number of steps. In each step, some simulated ms pass, and a fault may be injected. */
  readonly steps: number;
  /** The kinds of faults that may happen. By default, the seed chooses them. Without faults, no client may lose anything. */
  readonly faults?: ReadonlySet<FaultKind>;
}

export interface RunResult {
  /** The broken promise, or `undefined`. */
  readonly violation: string | undefined;
  /** The step in which the broken promise was noticed. */
  readonly step: number;
  readonly simulatedMs: number;
  readonly grants: number;
  /** How many operations of clients were checked at the end. */
  readonly operations: number;
  /** How often each fault was injected. */
  readonly injected: ReadonlyMap<FaultKind, number>;
  /** How often each other event happened. */
  readonly counts: ReadonlyMap<string, number>;
  readonly timeline: string;
}

const PROCESSES = 3;
const CLIENTS = 3;

/** Runs one simulation. The core, nodes, clients and fences are real. Time, network and faults are simulated. */
export async function simulate(options: RunOptions): Promise<RunResult> {
  const run = new Run(options);
  // The first id of a process draws random bytes. If they came from the seed, the first run would differ from later ones.
  newRequestId();
  const restore = drawIdsFrom(run.chance);
  const onRejection = (error: unknown) => run.reject(error);
  process.on('unhandledRejection', onRejection);
  try {
    return await run.play();
  } finally {
    process.off('unhandledRejection', onRejection);
    restore();
  }
}

class Run {
  readonly chance: Chance;
  readonly #options: RunOptions;
  readonly #faults: ReadonlySet<FaultKind>;
  readonly #time = new SimulatedTime();
  readonly #store = new WatchedStore();
  readonly #timeline = new Timeline(() => this.#time.nowMs);
  readonly #watcher = new StoreWatcher(this.#store);
  readonly #workload: Workload;
  readonly #finishRequests: FinishRequests;
  readonly #crowd: Crowd;
  readonly #processes: SimulatedProcess[] = [];
  readonly #injuries: Injuries;
  #started = 0;
  #step = 0;
  #operations = 0;
  #rejection: unknown;

  constructor(options: RunOptions) {
    this.#options = options;
    this.chance = new Chance(options.seed);
    this.#faults = options.faults ?? faultsOf(options.seed);
    const shared = {
      chance: this.chance,
      time: this.#time,
      store: this.#store,
      watcher: this.#watcher,
      timeline: this.#timeline,
    };
    this.#workload = new Workload({ ...shared, limitsQueues: options.seed % 4 === 2 });
    this.#finishRequests = new FinishRequests(shared, this.#faults);
    this.#crowd = new Crowd(shared);
    this.#injuries = new Injuries({
      ...shared,
      faults: this.#faults,
      processes: this.#processes,
      longestOutageMs: 4000,
      replicate: () => {
        const snapshot = this.#store.snapshot();
        return () => this.#rollBack(snapshot);
      },
      restart: (process) => {
        process.crash();
        this.#processes.splice(this.#processes.indexOf(process), 1);
        return this.#startProcess();
      },
    });
  }

  /** C6: Pawl must never end a process with an unhandled rejection. */
  reject(error: unknown): void {
    this.#rejection ??= error;
  }

  async play(): Promise<RunResult> {
    let violation: string | undefined;
    try {
      for (let i = 0; i < PROCESSES; i += 1) this.#startProcess();
      for (this.#step = 1; this.#step <= this.#options.steps; this.#step += 1) {
        this.#injuries.maybeHurt();
        await this.#pass(this.chance.from(5, 120));
      }
      if (this.#faults.has('rollbacks')) {
        const snapshot = this.#store.snapshot();
        await this.#pass(this.chance.from(20, 1000));
        this.#rollBack(snapshot);
      }
      await this.#comeToRest();
    } catch (error) {
      violation = error instanceof Violation ? error.message : `unexpected: ${(error as Error).stack}`;
    }
    return {
      violation,
      step: this.#step,
      simulatedMs: this.#time.nowMs,
      grants: this.#watcher.grants,
      operations: this.#operations,
      injected: this.#timeline.faults,
      counts: this.#timeline.counts,
      timeline: this.#timeline.last(60),
    };
  }

  #startProcess(): SimulatedProcess {
    const process = this.#newProcess(this.#started % 2 === 1);
    this.#processes.push(process);
    this.#workload.start(process, CLIENTS);
    // In every second run, so that the other runs spend all their time on the locks themselves.
    if (this.#options.seed % 2 === 0)
      this.#workload.start(process, 1, (client) => this.#finishRequests.step(process, client));
    // Only in some runs, because a long queue makes them several times slower.
    if (this.#options.seed % 8 === 3)
      this.#workload.start(process, CROWD_SIZE, (client) => this.#crowd.step(process, client));
    return process;
  }

  #newProcess(isFrugal = false): SimulatedProcess {
    this.#started += 1;
    return new SimulatedProcess({
      name: `process-${this.#started}`,
      chance: this.chance,
      time: this.#time,
      store: this.#store,
      faults: this.#faults,
      timeline: this.#timeline,
      isFrugal,
      hasFastPath: (this.#started + this.#options.seed) % 3 > 0,
      // Every other process batches its commands as it would on Postgres.
      extendEngine: (engine) => this.#started % 2 === 0 && Object.assign(engine, POSTGRES_HINTS),
    });
  }

  async #pass(ms: number): Promise<void> {
    this.#injuries.healWithin(ms);
    await this.#time.advance(ms);
    this.#store.endStep();
    this.#watcher.check();
    this.#workload.check();
    if (this.#rejection !== undefined) throw new Violation(`C6: an unhandled rejection: ${this.#rejection}`);
    const loss = this.#faults.size === 0 ? LOSSES.find((kind) => this.#timeline.counts.has(kind)) : undefined;
    if (loss !== undefined)
      throw new Violation(`S6, C3: a client said "${loss}" although nothing went wrong`);
  }

  /** Simulates a failover to a replica that has nothing newer than the snapshot. */
  #rollBack(snapshot: ReturnType<WatchedStore['snapshot']>): void {
    const releases = this.#store.rollBack(snapshot, this.#time.nowMs);
    this.#watcher.noteRollback();
    this.#timeline.note('rolledBack', `${releases} releases are lost`);
    for (let i = 0; i < releases; i += 1) this.#timeline.note('lostRelease');
  }

  /** Ends all faults, and then checks that all clients get their locks and that nothing is left. */
  async #comeToRest(): Promise<void> {
    this.#injuries.healAll();
    const judged = await comeToRest({
      processes: this.#processes,
      store: this.#store,
      watcher: this.#watcher,
      workload: this.#workload,
      pass: (ms) => this.#pass(ms),
      startNode: () => {
        this.#newProcess().calm = true;
      },
    });
    if (judged === undefined) this.#timeline.note('undecided');
    else this.#operations = judged;
  }
}

import { Pawl } from '../../src/client/pawl.ts';
import type { Engine } from '../../src/engines/engine.ts';
import { LockNode } from '../../src/node/lock-node.ts';
import {
  type EngineMethod,
  type Fault,
  MemoryFaults,
  type MemoryStore,
  memoryEngine,
  type SimulatedClock,
  type SimulatedTime,
} from '../../src/testing/index.ts';
import type { Chance } from './chance.ts';
import type { FaultKind } from './fault-kinds.ts';
import type { Timeline } from './timeline.ts';

/** Longest time that an engine waits for an answer, in ms. */
const SILENCE_MS = 5000;

/** Events that no client may report as long as nothing goes wrong. */
export const LOSSES = ['orphaned', 'atRisk', 'lost', 'renewFailed'] as const;

export interface ProcessOptions {
  readonly name: string;
  readonly chance: Chance;
  readonly time: SimulatedTime;
  readonly store: MemoryStore;
  readonly faults: ReadonlySet<FaultKind>;
  readonly timeline: Timeline;
  /** Whether the node listens only when it has to, as on a store in another process. */
  readonly isFrugal: boolean;
  readonly makeClient?: (node: LockNode, clock: SimulatedClock) => Pawl;
  /** Changes the engine's methods before the node uses it. */
  readonly extendEngine?: (engine: Engine, faults: MemoryFaults, clock: SimulatedClock) => void;
  /** False for a process that decides each command the general way, as earlier releases do. */
  readonly hasFastPath?: boolean;
}

/** One simulated process: a client and a node on the common store, with its own clock and network. */
export class SimulatedProcess {
  readonly name: string;
  readonly clock: SimulatedClock;
  readonly node: LockNode;
  readonly pawl: Pawl;
  readonly #engineClock: SimulatedClock;
  readonly #faults = new MemoryFaults();
  readonly #timeline: Timeline;
  readonly #crash = Promise.withResolvers<void>();
  readonly crashed = this.#crash.promise;
  #dead = false;
  stopped = false;
  /** While this is true, the network has no faults. */
  calm = false;

  constructor(options: ProcessOptions) {
    const { name, chance, time, store, faults, timeline, isFrugal, hasFastPath = true } = options;
    this.name = name;
    this.#timeline = timeline;
    const rate = faults.has('drift') ? this.#count('drift', 1 + (chance.share() - 0.5) / 1000) : 1;
    this.clock = time.clock({ rate });
    makeImprecise(this.clock, chance);
    // This clock does not stop when the process is paused. Calls that were already sent are in the network, and still arrive.
    this.#engineClock = time.clock();
    this.#faults.onCall = (method) => this.#fault(chance, faults, method);
    this.#faults.onMessage = () => {
      // Messages may get lost even if there are no other faults, because Pawl does not rely on them. If a message is lost, the
      // node finds the change at its next poll.
      if (faults.has('lostMessages') && chance.happens(this.calm ? 0.5 : 0.1))
        return this.#count('lostMessages', 0);
      if (faults.has('doubledMessages') && chance.happens(0.1)) return this.#count('doubledMessages', 2);
      return 1;
    };
    const engine = memoryEngine({ store, clock: this.#engineClock, faults: this.#faults });
    Object.assign(engine, { isInProcess: !isFrugal });
    options.extendEngine?.(engine, this.#faults, this.#engineClock);
    this.node = new LockNode(engine, { clock: this.clock, isPrivate: true, hasFastPath });
    this.pawl =
      options.makeClient?.(this.node, this.clock) ?? new Pawl(this.node, { clock: this.clock, log() {} });
    for (const event of LOSSES) this.pawl.on(event, () => timeline.note(event, name));
  }

  get alive(): boolean {
    return !this.#dead;
  }

  get isReachable(): boolean {
    return !this.#faults.unreachable;
  }

  /** Pauses the process, like SIGSTOP. Its timers do not fire, and it sees messages later. */
  pause(): void {
    this.clock.stall();
  }

  resume(): void {
    this.clock.resume();
  }

  setReachable(reachable: boolean): void {
    this.#faults.unreachable = !reachable;
  }

  /** Closes the client, as on SIGTERM. */
  stop(): void {
    this.stopped = true;
    this.pawl.close().catch(() => {});
  }

  /** Ends the process at once. It sends nothing any more. */
  crash(): void {
    this.#dead = true;
    this.#crash.resolve();
    this.#faults.onCall = () => ({ kind: 'never' });
    this.#faults.onMessage = () => 0;
    this.clock.stall();
    this.#engineClock.stall();
  }

  #fault(chance: Chance, faults: ReadonlySet<FaultKind>, method: EngineMethod): Fault | undefined {
    if (this.calm) return undefined;
    const some = () => (faults.has('delays') && chance.happens(0.3) ? chance.from(1, 60) : 0);
    // Sometimes an answer takes as long as a lease lasts. If a client counts its lease from the answer, it believes in the lease
    // for too long.
    const late = faults.has('delays') && chance.happens(0.05) ? chance.from(200, 2000) : 0;
    const usual = { delayMs: some(), replyDelayMs: some() + late };
    if (usual.delayMs + usual.replyDelayMs > 0) this.#timeline.countFault('delays');
    if (faults.has('lostReplies') && chance.happens(0.02))
      return this.#count('lostReplies', { ...usual, kind: 'lost' });
    if (faults.has('refusals') && chance.happens(0.02))
      return this.#count('refusals', { ...usual, kind: 'refused' });
    if (method === 'commit' && faults.has('lateArrivals') && chance.happens(0.01))
      return this.#count('lateArrivals', { kind: 'late', delayMs: chance.from(100, 4000) });
    if (faults.has('silences') && chance.happens(0.005)) {
      // A real engine does not let its callers wait forever.
      const gaveUp: Fault = chance.happens(0.5)
        ? { kind: 'lost', replyDelayMs: SILENCE_MS }
        : { kind: 'refused', delayMs: SILENCE_MS };
      return this.#count('silences', gaveUp);
    }
    return usual;
  }

  #count<T>(kind: FaultKind, value: T): T {
    this.#timeline.noteFault(kind, this.name);
    return value;
  }
}

/** As in a real process, a timer may fire a little early, and time passes while code runs. */
function makeImprecise(clock: SimulatedClock, chance: Chance): void {
  const setTimer = clock.setTimer.bind(clock);
  clock.setTimer = (ms, fire) => setTimer(ms - 2 * chance.share(), fire);
  const monotonicMs = clock.monotonicMs.bind(clock);
  let lastMs = 0;
  clock.monotonicMs = () => {
    lastMs = Math.max(monotonicMs(), lastMs + 0.01);
    return lastMs;
  };
}

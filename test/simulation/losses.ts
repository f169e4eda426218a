/**
 * The simulation of a store that loses its data: it is flushed, restarts empty, restarts from a snapshot, or fails over to a replica
 * that lags, while three processes compete under random faults. No process starts in between, because a new one can't tell a loss
 * from a first start.
 */
import { isPawlError } from '../../src/errors/index.ts';
import type { Lease } from '../../src/leases/lease.ts';
import { newRequestId } from '../../src/leases/requests/request.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { SimulatedTime } from '../../src/testing/index.ts';
import { Chance, withIdsFrom } from './chance.ts';
import { type FaultKind, faultsOf } from './fault-kinds.ts';
import { ForgetfulStore } from './forgetful-store.ts';
import { Injuries } from './injuries.ts';
import { SimulatedProcess } from './process.ts';
import { Timeline } from './timeline.ts';

const STEPS = 600;
const TTLS_MS = [1000, 3000];
/** From this many ms after the start, a few flushes no longer look like those of a test. */
const ESTABLISHED_MS = 31_000;
const MAX_FLUSHES = 2;
const LEFT_OUT: readonly FaultKind[] = ['crashes', 'restartLoops', 'rollbacks'];

/** @returns the first broken promise with the last events, and how often each kind of event happened */
export async function simulateLosses(seed: number) {
  // What happens only once in a process would make the first run differ from later ones.
  newRequestId();
  const history = new History(seed);
  await withIdsFrom(history.chance, () => history.play());
  return { violation: history.violation, counts: history.timeline.counts };
}

class History {
  readonly chance: Chance;
  readonly #time = new SimulatedTime();
  readonly timeline = new Timeline(() => this.#time.nowMs);
  readonly #store = new ForgetfulStore(() => this.#time.nowMs);
  readonly #processes: SimulatedProcess[];
  readonly #injuries: Injuries;
  readonly #leases = new Set<Lease>();
  #restartFromSnapshot: (() => void) | undefined;
  #failOver: (() => void) | undefined;
  #isOver = false;
  violation: string | undefined;

  constructor(seed: number) {
    this.chance = new Chance(seed);
    const faults = new Set([...faultsOf(seed)].filter((kind) => !LEFT_OUT.includes(kind)));
    const shared = { chance: this.chance, time: this.#time, timeline: this.timeline, faults };
    this.#processes = [1, 2, 3].map(
      (number) =>
        new SimulatedProcess({
          ...shared,
          name: `process-${number}`,
          store: this.#store,
          isFrugal: number > 1,
          extendEngine: (...args) => this.#store.addWitness(...args),
        }),
    );
    this.#injuries = new Injuries({
      ...shared,
      processes: this.#processes,
      longestOutageMs: 4000,
      replicate: undefined,
      restart: undefined,
    });
  }

  async play(): Promise<void> {
    await this.#meetStore();
    for (const process of this.#processes) for (let i = 0; i < 2; i += 1) void this.#compete(process);
    for (let step = 0; step < STEPS && this.violation === undefined; step += 1) {
      this.#injuries.maybeHurt();
      this.#maybeLose();
      const ms = this.chance.from(5, 200);
      this.#injuries.healWithin(ms);
      await this.#time.advance(ms);
    }
    this.#injuries.healAll();
    await this.#time.advance(10_000);
    const before = this.#count('granted');
    await this.#time.advance(5000);
    if (this.#count('granted') === before) this.#fail('L1: no lock is granted although all faults are over');
    this.#isOver = true;
  }

  /** Lets every process see the store, and its longest TTL. */
  async #meetStore(): Promise<void> {
    for (const process of this.#processes) {
      process.calm = true;
      void process.pawl.withLock(process.name, { ttlMs: Math.max(...TTLS_MS) }, () => {});
      await this.#time.advance(10);
      process.calm = false;
    }
    this.#restartFromSnapshot = this.#store.save();
  }

  #maybeLose(): void {
    const happens = (kind: string, probability: number) => {
      if (!this.chance.happens(probability)) return false;
      this.timeline.note(kind);
      return true;
    };
    const mayFlush = this.#time.nowMs > ESTABLISHED_MS && this.#count('flush') < MAX_FLUSHES;
    const lose = (how: () => void) => {
      how();
      // The replica has to synchronize with the new server first.
      this.#failOver = undefined;
    };
    if (happens('snapshot', 0.05)) this.#restartFromSnapshot = this.#store.save();
    else if (happens('replication', 0.1)) this.#failOver = this.#store.replicate();
    else if (this.#failOver !== undefined && happens('failover', 0.01)) lose(this.#failOver);
    else if (happens('restart from a snapshot', 0.005)) lose(this.#restartFromSnapshot);
    else if (happens('empty restart', 0.005)) lose(() => this.#store.restartEmpty());
    else if (mayFlush && happens('flush', 0.005)) lose(() => this.#store.flush());
  }

  async #compete(process: SimulatedProcess): Promise<void> {
    const { chance } = this;
    while (!this.#isOver) {
      try {
        const options = { ttlMs: chance.pick(TTLS_MS), waitMs: chance.pick([0, 2000, 5000]) };
        const lease = await process.pawl.acquire(chance.pick(['a', 'b']), options);
        this.#begin(process, lease);
        await sleep(process.clock, chance.from(1, 2500));
        this.#leases.delete(lease);
        await lease.release();
      } catch (error) {
        if (!isPawlError(error)) this.#fail(`unexpected: ${error?.stack}`);
      }
      await sleep(process.clock, chance.from(1, 300));
    }
  }

  #begin(process: SimulatedProcess, lease: Lease): void {
    this.timeline.note('granted', `${process.name} ${lease.name} token ${lease.token}`);
    const rival = [...this.#leases].find((other) => other.name === lease.name && isHeld(other));
    if (rival !== undefined && isHeld(lease))
      this.#fail(`S2: "${lease.name}" is held with both token ${rival.token} and token ${lease.token}`);
    this.#leases.add(lease);
  }

  #count(kind: string): number {
    return this.timeline.counts.get(kind) ?? 0;
  }

  #fail(what: string): void {
    this.violation ??= `${what}\n${this.timeline.last(40)}`;
  }
}

function isHeld(lease: Lease): boolean {
  try {
    lease.assertHeld();
    return true;
  } catch {
    return false;
  }
}

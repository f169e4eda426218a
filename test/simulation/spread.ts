import { once } from 'node:events';
import { isPawlError } from '../../src/errors/index.ts';
import { Fence } from '../../src/fences/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { MemoryStore, SimulatedTime } from '../../src/testing/index.ts';
import { Chance, drawIdsFrom } from './chance.ts';
import { faultsOf } from './fault-kinds.ts';
import { SimulatedProcess } from './process.ts';
import { Timeline } from './timeline.ts';

const STEPS = 25;
/** After the last fault, the group must be even within this time, in ms. A shard that has failed often rests for long. */
const SETTLE_MS = 90_000;

/**
 * One run of a group of `spread`. Replicas join, leave, crash, pause and lose the network, the list changes, and some works fail or
 * ignore the request to finish. Then the faults end, and the shares must become even.
 *
 * @returns the first broken promise, with the last events
 */
export async function simulateSpread(seed: number): Promise<string | undefined> {
  const chance = new Chance(seed);
  const restoreIds = drawIdsFrom(chance);
  try {
    return await new GroupRun(chance, seed).play();
  } finally {
    restoreIds();
  }
}

class GroupRun {
  readonly #chance: Chance;
  readonly #faults;
  readonly #time = new SimulatedTime();
  readonly #store = new MemoryStore();
  readonly #timeline = new Timeline(() => this.#time.nowMs);
  readonly #replicas = [];
  readonly #works = new Set();
  readonly #resources = new Map();
  #shards: string[] = [];
  #joined = 0;
  #isCalm = false;
  #violation: string | undefined;

  constructor(chance: Chance, seed: number) {
    this.#chance = chance;
    this.#faults = faultsOf(seed);
  }

  async play(): Promise<string | undefined> {
    this.#changeList();
    for (let step = 0; step < STEPS && this.#violation === undefined; step += 1) {
      this.#step();
      await this.#time.advance(this.#chance.from(50, 2500));
    }
    this.#isCalm = true;
    if (this.#replicas.length === 0) this.#join();
    for (const { process } of this.#replicas) {
      process.calm = true;
      process.resume();
      process.setReachable(true);
    }
    for (let ms = 0; ms < SETTLE_MS && !this.#isEven(); ms += 1000) await this.#time.advance(1000);
    if (!this.#isEven()) this.#fail(`L1: the shares of ${this.#shards.length} shards are ${this.#shares()}`);
    for (const { process } of this.#replicas) process.crash();
    return this.#violation;
  }

  #step(): void {
    const chance = this.#chance;
    const replicas = this.#replicas;
    if (replicas.length === 0 || (replicas.length < 5 && chance.happens(0.3))) {
      this.#join();
      return;
    }
    const replica = chance.pick(replicas);
    const { process, stop } = replica;
    const event = chance.pick(['leave', 'close', 'crash', 'pause', 'partition', 'list', 'requestFinish']);
    this.#timeline.note(event, process.name);
    const later = (undo: () => void) =>
      this.#time.clock().setTimer(chance.from(200, 6000), () => process.alive && undo());
    if (['leave', 'close', 'crash'].includes(event)) replicas.splice(replicas.indexOf(replica), 1);
    if (event === 'leave') stop.abort();
    else if (event === 'close') process.stop();
    else if (event === 'crash') process.crash();
    else if (event === 'list') this.#changeList();
    else if (event === 'requestFinish')
      process.pawl.requestFinish(`g/shard/${chance.pick(this.#shards)}`).catch(() => {});
    else if (event === 'pause') {
      process.pause();
      later(() => process.resume());
    } else {
      process.setReachable(false);
      later(() => process.setReachable(true));
    }
  }

  #changeList(): void {
    this.#shards = Array.from({ length: 16 }, (_, i) => `${i}`).filter(
      (name) => name === '0' || this.#chance.happens(0.8),
    );
  }

  #join(): void {
    const name = `p${++this.#joined}`;
    const [chance, timeline] = [this.#chance, this.#timeline];
    const options = { name, chance, time: this.#time, store: this.#store, faults: this.#faults, timeline };
    const process = new SimulatedProcess({ ...options, isFrugal: chance.happens(0.5) });
    const stop = new AbortController();
    const onError = (error: unknown) => {
      if (!isPawlError(error) && error !== 'planned') this.#fail(`C5: ${name} reported ${error}`);
    };
    const settings = {
      shards: () => this.#shards,
      signal: stop.signal,
      ttlMs: 3000,
      finishMs: 1000,
      onError,
    };
    timeline.note('join', name);
    this.#replicas.push({ process, stop });
    const hasLeft = () => stop.signal.aborted || process.stopped;
    process.pawl
      .spread('g', settings, (lease, shard) => this.#work(process, lease, shard))
      .then(
        () => hasLeft() || this.#fail(`C6: spread of ${name} ended by itself`),
        (error) => hasLeft() || this.#fail(`C6: spread of ${name} failed with ${error}`),
      );
  }

  async #work(process: SimulatedProcess, lease, shard: string): Promise<void> {
    const chance = this.#chance;
    this.#timeline.note('start', `${process.name} ${shard} token ${lease.token}`);
    for (const other of this.#works)
      if (other.shard === shard && other.process.alive && other.lease.held && lease.held)
        this.#fail(`S2: ${process.name} and ${other.process.name} both run ${shard}`);
    const resource = this.#resources.get(shard) ?? { fence: new Fence(shard), value: 0 };
    this.#resources.set(shard, resource);
    const work = { process, lease, shard };
    this.#works.add(work);
    try {
      resource.fence.raise(lease);
      const before = resource.value;
      if (!this.#isCalm && chance.happens(0.05)) throw 'planned';
      await once(lease.finishRequested, 'abort');
      await sleep(process.clock, chance.happens(0.1) ? 4000 : chance.from(1, 200));
      resource.fence.write(lease, () => {
        if (resource.value !== before)
          this.#fail(`S8: ${process.name} wrote over a value of ${shard} that it had not read`);
        resource.value += 1;
      });
    } catch (error) {
      if (error.code === 'PAWL_STALE_TOKEN' && lease.held)
        this.#fail(`S1: the token of the owner of ${shard} is not the highest`);
      throw error;
    } finally {
      this.#works.delete(work);
    }
  }

  #shares(): number[] {
    const running = [...this.#works].filter(
      ({ lease, shard }) => lease.held && !lease.finishRequested.aborted && this.#shards.includes(shard),
    );
    return this.#replicas.map(({ process }) => running.filter((work) => work.process === process).length);
  }

  #isEven(): boolean {
    const shares = this.#shares();
    return (
      shares.reduce((a, b) => a + b) === this.#shards.length && Math.max(...shares) - Math.min(...shares) <= 1
    );
  }

  #fail(violation: string): void {
    this.#violation ??= `${violation}\n${this.#timeline.last(60)}`;
  }
}

/**
 * The simulation of the recipes. All of them run at once in three replicas, with the faults of the lock's simulation, and with user
 * code that is hostile. Then the faults end, and nothing may be left behind.
 */
import { newRequestId } from '../../../src/leases/requests/request.ts';
import { turn } from '../../../src/runtime/clock.ts';
import { withIdsFrom } from '../chance.ts';
import { Injuries } from '../injuries.ts';
import { FlightUsers } from './flights.ts';
import { HoldWatcher } from './holds.ts';
import { JobUsers } from './jobs.ts';
import { ALL_LOCKS, Operator } from './operator.ts';
import { Replica } from './replica.ts';
import { OWNED_WITHIN_MS, ShardUsers } from './shards.ts';
import { Stage } from './stage.ts';
import { loadFence, Works } from './works.ts';

const STEPS = 250;
const REPLICAS = 3;
/** The longest time until everything has ended after the last fault, in ms. */
const CALM_MS = 120_000;

/** @returns the first broken promise with the last events, and how often each kind of event happened */
export async function simulateRecipes(seed: number) {
  // What happens only once in a process would make the first run differ from later ones.
  newRequestId();
  await loadFence();
  const stage = new Stage(seed);
  const onRejection = (error) => stage.fail(`C6: an unhandled rejection: ${error?.stack ?? typeof error}`);
  process.on('unhandledRejection', onRejection);
  try {
    await withIdsFrom(stage.chance, () => new Run(stage, seed % 3 === 0).play());
  } finally {
    process.off('unhandledRejection', onRejection);
  }
  return { violation: stage.violation, counts: stage.timeline.counts };
}

class Run {
  readonly #stage: Stage;
  readonly #works: Works;
  readonly #flights: FlightUsers;
  readonly #jobs: JobUsers;
  readonly #shards: ShardUsers | undefined;
  readonly #operator: Operator;
  readonly #injuries: Injuries;
  readonly #replicas: Replica[] = [];
  /** The instances that are draining or have drained. They get no further faults. */
  readonly #leaving: Replica[] = [];
  #started = 0;

  /** @param hasShards whether to include `spread`, whose polling takes most of a run's time */
  constructor(stage: Stage, hasShards: boolean) {
    this.#stage = stage;
    this.#works = new Works(stage, new HoldWatcher(stage));
    this.#flights = new FlightUsers(this.#works);
    this.#jobs = new JobUsers(this.#works);
    this.#shards = hasShards ? new ShardUsers(this.#works) : undefined;
    this.#operator = new Operator(this.#works);
    this.#injuries = new Injuries({
      ...stage,
      processes: this.#replicas,
      longestOutageMs: 15_000,
      replicate: () => {
        const snapshot = stage.store.snapshot();
        return () => stage.store.rollBack(snapshot, stage.time.nowMs);
      },
      restart: (replica) => {
        replica.crash();
        return this.#replicas.includes(replica) ? this.#replace(replica) : replica;
      },
    });
  }

  async play(): Promise<void> {
    const stage = this.#stage;
    for (let i = 0; i < REPLICAS; i += 1) this.#start();
    for (let step = 0; step < STEPS && stage.violation === undefined; step += 1) {
      this.#injuries.maybeHurt();
      this.#act();
      await this.#pass(stage.chance.from(5, 160));
    }
    stage.isCalm = true;
    stage.calm.resolve();
    this.#injuries.healAll();
    for (const replica of this.#leaving) replica.setReachable(true);
    await this.#comeToRest();
    for (const each of [...this.#replicas, ...this.#leaving, this.#operator.process]) each.crash();
  }

  #start(): Replica {
    const replica = new Replica(this.#stage, `replica-${++this.#started}`);
    this.#replicas.push(replica);
    this.#operator.watch(replica);
    replica.after(0, () => Promise.all([this.#jobs.lead(replica), this.#shards?.join(replica)]));
    return replica;
  }

  #replace(replica: Replica): Replica {
    this.#replicas.splice(this.#replicas.indexOf(replica), 1);
    return this.#start();
  }

  #act(): void {
    const { chance } = this.#stage;
    const replica = chance.pick(this.#replicas);
    const shards = this.#shards;
    const anyLock = () => (shards && chance.happens(0.3) ? shards.pick() : chance.pick(ALL_LOCKS));
    const acts = {
      lock: () => replica.after(0, () => this.#works.lock(replica, undefined)),
      fly: () =>
        replica.after(0, () => Array.from({ length: chance.from(1, 3) }, () => this.#flights.get(replica))),
      progress: () => replica.after(0, () => this.#works.progress(replica)),
      meddle: () => this.#flights.meddle(),
      tick: () => this.#jobs.fire(this.#replicas),
      stop: () => this.#operator.stop(anyLock()),
      break: () => this.#operator.break(anyLock()),
      occupy: () => this.#operator.occupy(chance.pick(['cache', 'summary'])),
      list: () => shards?.changeList(),
      deploy: () => replica.stopped || this.#drain(replica, chance.pick([0, 1000, 20_000]), true),
      nothing: () => {},
    };
    const weights = {
      lock: 20,
      fly: 18,
      progress: 0.5,
      meddle: 12,
      tick: 3,
      stop: 3,
      break: 2,
      list: 1,
      deploy: 1,
    };
    acts[this.#stage.weigh({ ...weights, occupy: 1, nothing: 40 })]();
  }

  #drain(replica: Replica, drainMs: number, isReplaced: boolean): void {
    this.#leaving.push(replica);
    if (isReplaced) this.#replace(replica);
    replica.after(0, async () => {
      if (replica.stopped) return;
      replica.drainUntilMs = replica.clock.monotonicMs() + drainMs;
      const closing = replica.call(`drain ${drainMs}`, () => replica.pawl.close({ drainMs }));
      void this.#works.lock(replica, undefined);
      await closing;
      replica.isClosed = true;
    });
  }

  async #pass(ms: number): Promise<void> {
    const { time, store } = this.#stage;
    this.#injuries.healWithin(ms);
    for (const replica of [...this.#replicas, ...this.#leaving]) replica.observe(time.nowMs + ms);
    await time.advance(ms);
    // Some reads yield to the real event loop, which never gets a turn while simulated time advances.
    await turn();
    store.endStep();
    this.#works.holds.check();
    this.#flights.check();
  }

  /** Lets time pass until `problem` gives nothing. */
  async #until(
    limitMs: number,
    problem: () => Promise<string | undefined> | string | undefined,
  ): Promise<void> {
    const stage = this.#stage;
    for (const untilMs = stage.time.nowMs + limitMs; stage.violation === undefined; await this.#pass(500)) {
      const found = await problem();
      if (found === undefined) return;
      if (stage.time.nowMs >= untilMs) stage.fail(found);
    }
  }

  async #locks() {
    const listed = Array.fromAsync(this.#operator.process.pawl.list());
    await this.#pass(0);
    return (await listed).filter(({ holders, waiting }) => holders.length + waiting > 0);
  }

  async #comeToRest(): Promise<void> {
    const shards = this.#shards;
    const all = () => [...new Set([...this.#replicas, ...this.#leaving])].filter(({ alive }) => alive);
    const endless = /^\S+ (elect|spread|released of (shard|elect)|reader of elect)/;
    if (shards !== undefined)
      await this.#until(OWNED_WITHIN_MS, async () => {
        const held = (await this.#locks()).filter(({ name }) => name.startsWith('g/shard/'));
        const owners = held.flatMap(({ name, holders }) =>
          holders.map(({ owner }) => [name, owner['pawl.replica']]),
        );
        return shards.unsettled(new Map(owners), REPLICAS);
      });
    // A request to finish frees the lock of a response body that nobody reads.
    const stopAll = async () => {
      const names = (await this.#locks()).map(({ name }) => name).filter((name) => !name.startsWith('g/'));
      for (const name of names) this.#operator.stop(name);
      return names.filter((name) => name !== 'leader');
    };
    await this.#until(CALM_MS, async () => {
      const [locks, { wasted }] = [await stopAll(), this.#flights];
      const calls = all().flatMap((each) => each.calls.filter((call) => !endless.test(call)));
      if (calls.length > 0) return `L1: these calls do not end: ${calls.join(', ')}`;
      if (wasted.length > 0) return `G5: these inputs were never used, but count as spent: ${wasted}`;
      return locks.length > 0 ? `L1: these locks stay held: ${locks}` : undefined;
    });
    for (const replica of this.#replicas) this.#drain(replica, 15_000, false);
    await this.#until(CALM_MS, async () => {
      const [locks, calls] = [await this.#locks(), all().flatMap((each) => each.calls)];
      const timers = all().filter(({ clock }) => clock.pendingTimers > 0);
      if (calls.length > 0) return `C8: these calls outlast the close: ${calls.join(', ')}`;
      if (locks.length > 0) return `L1: these locks outlast the close: ${locks.map(({ name }) => name)}`;
      return timers.length > 0
        ? `C8: timers outlast the close of ${timers.map(({ name }) => name)}`
        : undefined;
    });
  }
}

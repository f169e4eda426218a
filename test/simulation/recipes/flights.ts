/** Hostile callers of `singleFlight`, and the promises G1 to G5. */
import { createHash } from 'node:crypto';
import { memoryOnceStore } from '../../../src/once/index.ts';
import { type Call, chainOf } from './holds.ts';
import { PLANNED, type Replica } from './replica.ts';
import type { Works } from './works.ts';

const NAMES = ['cache', 'cache', 'summary', 'token'];
/** G2 and G4, with some time for the reads themselves, in ms. */
const STORED_WITHIN_MS = 2000;
const OPEN_WITHIN_MS = 2500;

export class FlightUsers {
  readonly #works: Works;
  /** Since when each value is stored. */
  readonly #stored = new Map<string, number>();
  /** When a `compute` that had only stored its value last failed to read it back, because somebody had deleted it. */
  readonly #vanishedAtMs = new Map<string, number>();
  readonly #callers = new Set();
  /** For each instance and name: how many slow reads or callbacks are running, and when the last one ended. */
  readonly #troubles = new Map();
  readonly #once;
  /** The records of `once` that have no result, by key. */
  readonly #records = new Map();
  readonly #spent = new Set<string>();
  #input = 0;
  #events = 0;

  constructor(works: Works) {
    this.#works = works;
    this.#once = memoryOnceStore({ monotonicMs: () => works.stage.time.nowMs });
    works.fly = (replica, outer) => this.get(replica, outer);
  }

  /** Somebody deletes a value, or stores one without the lock. */
  meddle(): void {
    const { chance, timeline } = this.#works.stage;
    const name = chance.pick(NAMES);
    const deletes = name === 'token' || chance.happens(0.85);
    timeline.note(deletes ? 'deleted' : 'stored', name);
    if (deletes) this.#stored.delete(name);
    else this.#store(name);
  }

  async get(replica: Replica, outer: Call | undefined): Promise<void> {
    const { stage } = this.#works;
    const { chance, time, timeline } = stage;
    const name = chance.pick(NAMES);
    const what = `flight ${name} #${timeline.counts.get('call')}`;
    const failOpen = chance.happens(0.4);
    const above = chainOf(outer);
    const waiter = { name, leftAtMs: Number.POSITIVE_INFINITY };
    for (const call of above) call.waiters = [...(call.waiters ?? []), waiter];
    const isAwaitedIn = (call: Call) =>
      [...this.#callers].some((each) => each.name === name && !each.hasLeft && each.above.includes(call));
    const caller = {
      above,
      isAwaitedIn,
      replica,
      name,
      what,
      failOpen,
      sinceMs: time.nowMs,
      number: ++this.#events,
      hasLeft: false,
      hasOnlyStored: false,
    };
    const settings = {
      read: async () => {
        const answer = await this.#read(replica, name);
        if (answer == null && caller.hasOnlyStored) this.#vanishedAtMs.set(name, time.nowMs);
        return answer;
      },
      compute: (given) => this.#compute(caller, given, above),
      singleUse: name === 'token' ? this.#singleUse(replica) : undefined,
      failOpen,
      ttlMs: chance.pick([2000, 20_000, 20_000]),
      waitMs:
        outer !== undefined || name === 'token' || chance.happens(0.3)
          ? chance.pick([0, 500, 8000])
          : undefined,
      maxHoldMs: chance.happens(0.4) ? chance.from(200, 5000) : undefined,
      signal: replica.leaving(outer === undefined ? 0.2 : 0.6),
    };
    // Pawl ends the nesting when it decides the call, a moment before the caller hears of it.
    settings.signal?.addEventListener('abort', () => Object.assign(caller, { hasLeft: true }));
    this.#callers.add(caller);
    const { value, error } = await replica.call(what, () => replica.pawl.singleFlight(name, settings));
    this.#callers.delete(caller);
    caller.hasLeft = true;
    waiter.leftAtMs = time.nowMs;
    if (value?.read < caller.number) stage.fail(`G1: ${what} got a read that began before its call`);
    if (value === undefined && error === undefined && this.#vanishedAtMs.get(name) !== time.nowMs)
      stage.fail(`G2: ${what} got undefined in place of the stored value`);
    // The user signs in again.
    if (error?.code === 'PAWL_ONCE_UNFINISHED' && this.#spent.has(error.resource)) this.#input += 1;
    const { computed } = caller;
    const isLimited = /maxHoldMs/.test(error?.message ?? '') || error?.code === 'PAWL_ACQUIRE_ABORTED';
    if (computed !== undefined && !isLimited && (computed.value !== value || computed.error !== error))
      stage.fail(`G3: ${what} did not get the result of its compute`);
  }

  check(): void {
    const { stage } = this.#works;
    const { nowMs } = stage.time;
    for (const { replica, name, what, sinceMs, failOpen, computed } of this.#callers) {
      if (!replica.mustServe || replica.isClosed || computed !== undefined) continue;
      const calmSinceMs = Math.max(sinceMs, replica.stalledAtMs, this.#troubledAtMs('read', replica, name));
      const isSpending =
        name === 'token' && this.#troubledAtMs('record', replica, name) >= nowMs - STORED_WITHIN_MS;
      if (nowMs - Math.max(calmSinceMs, this.#stored.get(name) ?? nowMs) > STORED_WITHIN_MS && !isSpending)
        stage.fail(`G2: ${what} of ${replica.name} does not get the stored value`);
      const workedAtMs = Math.max(
        ...['work', 'record'].map((kind) => this.#troubledAtMs(kind, replica, name)),
      );
      if (failOpen && nowMs - Math.max(calmSinceMs, workedAtMs, replica.reachedAtMs) > OPEN_WITHIN_MS)
        stage.fail(`G4: ${what} of ${replica.name} waits through an outage`);
    }
  }

  /** The inputs that are recorded as spent, although no `compute` got them and their process lives. */
  get wasted(): string[] {
    const records = [...this.#records].filter(
      ([key, { replica }]) => !this.#spent.has(key) && !replica.isEnding,
    );
    return records.map(([key]) => key);
  }

  #store(name: string): void {
    if (!this.#stored.has(name)) this.#stored.set(name, this.#works.stage.time.nowMs);
  }

  #troubledAtMs(kind: string, replica: Replica, name: string): number {
    const { count = 0, atMs = 0 } = this.#troubles.get(`${kind} ${replica.name} ${name}`) ?? {};
    return count > 0 ? this.#works.stage.time.nowMs : atMs;
  }

  async #trouble(kind: string, replica: Replica, name: string, code: () => unknown) {
    const key = `${kind} ${replica.name} ${name}`;
    const trouble = this.#troubles.get(key) ?? { count: 0, atMs: 0 };
    this.#troubles.set(key, trouble);
    trouble.count += 1;
    try {
      return await code();
    } finally {
      trouble.count -= 1;
      trouble.atMs = this.#works.stage.time.nowMs;
    }
  }

  async #read(replica: Replica, name: string) {
    const { stage } = this.#works;
    const { chance } = stage;
    const answer = this.#stored.has(name) ? { read: ++this.#events } : chance.pick([undefined, null]);
    const habits = {
      slow: () => replica.sleep(chance.from(200, 3000)),
      hangs: () => Promise.race([stage.calm.promise, replica.sleep(15_000)]),
      throws: () => Promise.reject(chance.pick(PLANNED)),
      asksAgain: () => replica.pawl.singleFlight(name, { read: () => undefined, compute: () => 1 }),
    };
    const habit = stage.weigh({ prompt: 60, slow: 2, hangs: 0.2, throws: 1, asksAgain: 0.3 });
    if (habit === 'prompt') await replica.sleep(chance.from(0, 80));
    else await this.#trouble('read', replica, name, habits[habit]);
    return answer;
  }

  async #compute(caller, given, above: Call[]) {
    const { stage } = this.#works;
    const { replica, name, what } = caller;
    const lease = typeof given === 'string' ? undefined : given;
    const key =
      typeof given === 'string'
        ? `token ${createHash('sha256').update(`token\0${given}`).digest('hex')}`
        : undefined;
    if (key !== undefined && this.#spent.has(key)) stage.fail(`G5: ${what} spends an input again`);
    if (key !== undefined) this.#spent.add(key);
    const call = { replica, what, lease, names: [name], above, caller, running: 0 };
    caller.computed = { isRunning: true };
    try {
      await this.#trouble('work', replica, name, async () => {
        await this.#works.work(call, stage.chance.happens(0.2));
        if (key !== undefined) this.#input += 1;
        this.#store(name);
        if (stage.chance.happens(0.4))
          await this.#works.holds.run({ call, kind: 'work' }, () => this.#works.step(call));
      });
    } catch (error) {
      // After a `compute` fails under a lost lease, its caller reads and tries again.
      caller.computed = lease?.signal.aborted ? undefined : { error };
      Object.assign(caller, { sinceMs: stage.time.nowMs });
      if (key !== undefined && error === PLANNED[0]) this.#spent.delete(key);
      throw error;
    }
    if (stage.chance.happens(0.3)) {
      // The caller goes back to waiting for a read.
      Object.assign(caller, { hasOnlyStored: true, computed: undefined, sinceMs: stage.time.nowMs });
      return undefined;
    }
    caller.computed = { value: { computed: what } };
    return caller.computed.value;
  }

  /** The store of `once` fails with the store of the locks, and sometimes alone. */
  #singleUse(replica: Replica) {
    const { stage } = this.#works;
    const { chance } = stage;
    let downUntilMs = 0;
    const over =
      (method: string, after) =>
      (key, run, ...rest) =>
        this.#trouble('record', replica, 'token', async () => {
          await replica.sleep(chance.from(0, 30));
          if (!replica.isReachable || stage.time.nowMs < downUntilMs) throw PLANNED[1];
          const answer = this.#once[method](key, run, ...rest);
          after(key, run, answer);
          if (stage.isCalm || !chance.happens(0.15)) return answer;
          downUntilMs = stage.time.nowMs + chance.from(0, 1500);
          throw PLANNED[1];
        });
    const store = {
      begin: over(
        'begin',
        (key, run, { state }) => state === 'begun' && this.#records.set(key, { run, replica }),
      ),
      finish: over('finish', (key) => this.#records.delete(key)),
      forget: over('forget', (key, run) => this.#records.get(key)?.run === run && this.#records.delete(key)),
      giveUp: over('giveUp', () => {}),
    };
    const input = () => replica.sleep(chance.from(0, 50)).then(() => `input ${this.#input}`);
    return { store, input, runMs: 8000, didNothing: (error) => error === PLANNED[0] };
  }
}

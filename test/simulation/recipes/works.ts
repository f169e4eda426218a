/** Hostile callbacks: they are slow, hang, throw, ignore their signals, outlast their call, and call Pawl again. */
import { DatabaseSync } from 'node:sqlite';
import { adapt } from '../../../src/adapters/index.ts';
import { fencedTransaction } from '../../../src/fences/transaction.ts';
import { type Call, chainOf, type HoldWatcher, wasCutOff } from './holds.ts';
import { PLANNED, type Replica } from './replica.ts';
import type { Stage } from './stage.ts';

export const LOCKS = ['a', 'b', 'c'];
const DEEPEST = 3;

export class Works {
  readonly stage: Stage;
  readonly holds: HoldWatcher;
  /** Calls `singleFlight` from a callback. `FlightUsers` sets this. */
  fly: (replica: Replica, outer: Call | undefined) => Promise<unknown>;
  /** The lock-delay of each lease that has one, by its name and token. */
  readonly delays = new Map<string, number>();

  constructor(stage: Stage, holds: HoldWatcher) {
    this.stage = stage;
    this.holds = holds;
  }

  /** One call of `withLock`. */
  async lock(replica: Replica, outer: Call | undefined): Promise<void> {
    const { chance, timeline } = this.stage;
    const above = chainOf(outer);
    const held = above.flatMap(({ names }) => names.filter((name) => LOCKS.includes(name)));
    // Also the locks of a caller that has left its flight.
    const known = (outer?.above ?? []).flatMap(({ names }) => names.filter((name) => LOCKS.includes(name)));
    const first = chance.pick(
      held.length + known.length > 0 && chance.happens(0.8) ? [...held, ...known] : LOCKS,
    );
    const names = [...new Set([first, ...(chance.happens(0.25) ? [chance.pick(LOCKS)] : [])])];
    const maybe = (probability: number, value: unknown) => (chance.happens(probability) ? value : undefined);
    const settings = {
      ttlMs: chance.pick([2000, 6000, undefined]),
      // Nested calls could deadlock, which is the user's fault.
      waitMs: outer === undefined ? maybe(0.5, chance.from(1, 6000)) : chance.from(1, 6000),
      maxHoldMs: maybe(0.5, chance.from(100, 4000)),
      lockDelayMs: maybe(0.2, chance.from(500, 2500)),
      // A list preempts the holders of its locks one by one, which the operator's check would mistake for needless breaks.
      preemptAfterMs: maybe(
        names.length > 1 && this.stage.faults.size === 0 ? 0 : 0.25,
        chance.from(0, 1000),
      ),
      reentrant: outer !== undefined && chance.happens(0.85),
      signal: replica.leaving(0.15),
    };
    const what = `withLock ${names} #${timeline.counts.get('call')}${outer ? ` in ${outer.what.split(' in ')[0]}` : ''}`;
    const isInside = above.some(({ running, lease }) => running > 0 && lease?.held);
    const isRefused = replica.drainUntilMs !== undefined && outer === undefined;
    const askedAtMs = this.stage.time.nowMs;
    let hasBegun = false;
    const { error } = await replica.call(what, () =>
      replica.pawl.withLock(names.length === 1 ? first : names, settings, (lease) => {
        hasBegun = true;
        if (settings.lockDelayMs && outer === undefined && names.length === 1)
          this.delays.set(`${first} ${lease.token}`, settings.lockDelayMs);
        return this.work({ replica, what, lease, names, above, askedAtMs, running: 0 });
      }),
    );
    if (hasBegun && isRefused) this.stage.fail(`C8: ${replica.name} let ${what} in during its drain`);
    if (hasBegun) return;
    if (error?.code === 'PAWL_REENTRANT_ACQUIRE' && !names.some((name) => held.includes(name)))
      this.stage.fail(`H1: ${what} of ${replica.name} counts as nested in a call that has left`);
    const isNeeded = isInside && chainOf(outer).some(({ running, lease }) => running > 0 && lease?.held);
    if (error?.code === 'PAWL_CLOSED' && isNeeded && replica.mustServe)
      this.stage.fail(`C8: the drain of ${replica.name} refused ${what}`);
  }

  /** Runs a callback of a few random steps, which may leave a `waitUntil` promise behind. */
  work(call: Call, mayProlong = true): Promise<void> {
    const { chance } = this.stage;
    return this.holds.run({ call, kind: 'work' }, async () => {
      if (call.lease !== undefined && chance.happens(0.3)) this.#listen(call);
      for (let steps = chance.from(1, 4); steps > 0; steps -= 1) {
        const prolongs = mayProlong && call.lease !== undefined && chance.happens(0.3);
        if (!prolongs) await this.step(call);
        else this.waitUntil(call, () => this.step(call));
      }
    });
  }

  waitUntil(call: Call, code: () => Promise<unknown>): void {
    const { replica, lease, what } = call;
    const { released } = lease.waitUntil(this.holds.run({ call, kind: 'promise' }, code));
    void replica
      .call(`released of ${what}`, () => released)
      .then(({ error }) => {
        if (error !== undefined || lease.held) this.stage.fail(`H2: released of ${what} is wrong`);
      });
  }

  async step(call: Call): Promise<void> {
    const { stage } = this;
    const { chance } = stage;
    const { replica, lease, above } = call;
    const signals = lease === undefined ? [] : [lease.signal, lease.finishRequested];
    const nests = stage.isCalm || above.length >= DEEPEST ? 0 : 1;
    const onLease = stage.isCalm || lease === undefined ? 0 : 1;
    const steps = {
      quick: () => replica.sleep(chance.from(0, 150)),
      obeys: () => replica.sleep(chance.from(200, 3000), signals),
      ignores: () => replica.sleep(chance.from(200, 3000)),
      hangs: () => Promise.race([stage.calm.promise, replica.sleep(chance.from(5000, 20_000))]),
      throws: () => Promise.reject(chance.pick(PLANNED)),
      locks: () => this.lock(replica, call),
      locksAtOnce: () => Promise.all([this.lock(replica, call), this.lock(replica, call)]),
      forgets: () => void this.lock(replica, call),
      flies: () => this.fly(replica, call),
      fliesAndGoesOn: () => this.fly(replica, call).then(() => replica.sleep(chance.from(500, 4000))),
      writes: () => this.#transaction(call),
      extends: () => lease.extendHold(chance.from(200, 3000)),
    };
    const weights = { quick: 6, obeys: 2, ignores: 2, hangs: 0.3, throws: 1 };
    // A `compute` that has lost its caller is rare, so it calls Pawl more often.
    const locks = call.caller?.hasLeft && above.length > 0 ? 30 : 3;
    const nested = {
      locks: locks * nests,
      locksAtOnce: nests,
      forgets: nests / 2,
      flies: nests,
      fliesAndGoesOn: 2 * nests,
    };
    await steps[stage.weigh({ ...weights, ...nested, writes: 1.5 * onLease, extends: onLease / 2 })]();
  }

  /** Runs a callback that keeps calling `extendHold`, and checks that it isn't cut off (H4). */
  async progress(replica: Replica): Promise<void> {
    const { stage } = this;
    const fromMs = stage.time.nowMs;
    const { error } = await replica.call('progress', () =>
      replica.pawl.withLock(`progress ${replica.name}`, { maxHoldMs: 500, waitMs: 0 }, async (lease) => {
        for (let steps = 0; steps < 6; steps += 1) await replica.sleep(300).then(() => lease.extendHold(500));
      }),
    );
    if (
      /maxHoldMs/.test(error?.message ?? '') &&
      replica.stalledAtMs < fromMs &&
      !/The cause|session/.test(error.message)
    )
      stage.fail(`H4: ${replica.name} was cut off although it made progress`);
  }

  /** Calls Pawl from a listener, which runs in the async context of whoever asks the lease to finish. */
  #listen({ replica, lease, what }: Call): void {
    lease.finishRequested.addEventListener('abort', async () => {
      const { error } = await replica.call(`listener of ${what}`, () => replica.pawl.inspect('a'));
      if (error?.code === 'PAWL_CLOSED' && lease.held && replica.mustServe)
        this.stage.fail(`C8: the drain of ${replica.name} refused the listener of ${what}`);
    });
  }

  /** A real fenced transaction, on a database of its own. */
  async #transaction(call: Call): Promise<void> {
    const { lease, what } = call;
    const beforeCommit = () => {
      if (isCutOff) this.stage.fail(`H3: a transaction of ${what} commits after its lease was cut off`);
      this.stage.timeline.note('committed', what);
    };
    let isCutOff = false;
    const work = async () => {
      await this.step(call).catch(() => {});
      await call.replica.sleep(this.stage.chance.from(0, 500));
      isCutOff = wasCutOff(lease);
    };
    await lease.transaction(newDatabase(beforeCommit), work);
  }
}

function newDatabase(beforeCommit: () => void) {
  const database = new DatabaseSync(':memory:');
  const statements = {
    rows: async (text, values = []) => database.prepare(text).all(...values),
    change: async (text, values = []) => Number(database.prepare(text).run(...values).changes),
  };
  const transaction = async (body) => {
    database.exec('BEGIN');
    const value = await body({}, statements).catch((error) => {
      database.exec('ROLLBACK');
      throw error;
    });
    beforeCommit();
    database.exec('COMMIT');
    return value;
  };
  return adapt({ dialect: 'sqlite', ...statements, transaction });
}

/** Loads the code of the fence, which takes real time. */
export async function loadFence(): Promise<void> {
  await fencedTransaction(
    newDatabase(() => {}),
    [{ resource: 'r', bearer: 1n }],
    () => {},
  );
}

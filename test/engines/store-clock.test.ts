import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { StoreClock, type TimedResponse } from '../../src/engines/store-clock.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { type SimulatedClock, SimulatedTime } from '../../src/testing/index.ts';

const TTL_MS = 10_000;
const HOUR_MS = 3_600_000;

/** Simulates a store whose wall clock can jump. It follows the rules that are described in store-clock.ts. */
class Store {
  readonly clock: SimulatedClock;
  readonly #expiry = new Map<string, number>();
  #correction = 0;
  #renewedMs = 0;
  corrections = 0;

  constructor(time: SimulatedTime) {
    this.clock = time.clock();
  }

  has(id: string): boolean {
    return this.#expiry.has(id);
  }

  /** Ends expired sessions, then renews one. */
  renew(latestMs: number, id?: string): TimedResponse<boolean> {
    if (this.#nowMs < this.#renewedMs) this.#correction += this.#renewedMs - this.#nowMs;
    const [storeMs, correction] = [this.#nowMs, this.#correction];
    const due = [...this.#expiry].filter(([, expiresMs]) => expiresMs <= storeMs);
    if (due.length > 0 && storeMs > latestMs) return { storeMs, correction, value: undefined };
    for (const [ended] of due) this.#expiry.delete(ended);
    if (id === undefined) return { storeMs, correction, value: true };
    const value = !due.some(([ended]) => ended === id);
    if (value) this.#expiry.set(id, storeMs + TTL_MS);
    this.#renewedMs = storeMs;
    return { storeMs, correction, value };
  }

  correct(correction: number, aheadMs: number): void {
    if (this.#correction !== correction) return;
    this.corrections += 1;
    this.#correction -= aheadMs;
    this.#renewedMs = Math.min(this.#renewedMs, this.#nowMs);
    for (const [id, expiresMs] of this.#expiry)
      this.#expiry.set(id, Math.min(expiresMs, this.#nowMs + TTL_MS));
  }

  get #nowMs(): number {
    return this.clock.wallMs() + this.#correction;
  }
}

/** A client of the store. Each call takes `delayMs` on its way to the store, and `delayMs` on its way back. */
class Client {
  delayMs = 1;
  readonly #store: Store;
  readonly #clock: SimulatedClock;
  readonly #storeClock: StoreClock;

  constructor(time: SimulatedTime, store: Store) {
    this.#store = store;
    this.#clock = time.clock();
    this.#storeClock = new StoreClock(this.#clock);
  }

  /** Stops the process for some time, while the store's clock goes on. */
  async pause(time: SimulatedTime, forMs: number): Promise<void> {
    this.#clock.stall();
    await time.advance(forMs);
    this.#clock.resume();
  }

  /** Suspends the machine, which also stops its monotonic clock. */
  suspend(_: SimulatedTime, forMs: number): Promise<void> {
    return this.#clock.sleep(forMs);
  }

  async renew(id?: string): Promise<boolean> {
    const travel = () => sleep(this.#clock, this.delayMs);
    return this.#storeClock.ask({
      ask: async (latestMs) => {
        await travel();
        const answer = this.#store.renew(latestMs, id);
        await travel();
        return answer;
      },
      correct: async (correction, aheadMs) => {
        await travel();
        this.#store.correct(correction, aheadMs);
        await travel();
      },
    });
  }
}

async function finish<T>(time: SimulatedTime, work: Promise<T>): Promise<T> {
  let done = false;
  const finished = work.finally(() => {
    done = true;
  });
  finished.catch(() => {});
  while (!done) await time.advance(50);
  return finished;
}

function world(clients: number) {
  const time = new SimulatedTime();
  const store = new Store(time);
  return { time, store, clients: Array.from({ length: clients }, () => new Client(time, store)) };
}

it('S2: when the clock jumps an hour forward, two running clients correct it once, and expire no healthy session', async () => {
  const { time, store, clients } = world(2);
  const [one, other] = clients as [Client, Client];
  await finish(time, Promise.all([one.renew('a'), other.renew('b')]));
  await time.advance(TTL_MS / 3);
  store.clock.jumpWall(HOUR_MS);
  expect(await finish(time, Promise.all([one.renew(), other.renew('b')]))).toEqual([true, true]);
  expect([store.has('a'), store.has('b'), store.corrections]).toEqual([true, true, 1]);
  await time.advance(TTL_MS);
  await finish(time, one.renew());
  expect([store.has('a'), store.has('b')]).toEqual([false, false]);
});

it('L1: when the clock jumps an hour back, a dead session expires on time, even for a new client', async () => {
  const { time, store, clients } = world(2);
  const [one, newcomer] = clients as [Client, Client];
  await finish(time, one.renew('dead'));
  store.clock.jumpWall(-HOUR_MS);
  await finish(time, newcomer.renew());
  await time.advance(TTL_MS);
  await finish(time, newcomer.renew());
  expect(store.has('dead')).toBe(false);
});

it('L1: slow responses are not mistaken for a clock jump, and dead sessions still expire', async () => {
  const { time, store, clients } = world(2);
  const [dead, slow] = clients as [Client, Client];
  await finish(time, Promise.all([dead.renew('dead'), slow.renew()]));
  for (const delayMs of [2 * TTL_MS, 3000, 50]) {
    slow.delayMs = delayMs;
    await finish(time, slow.renew());
  }
  expect([store.has('dead'), store.corrections]).toEqual([false, 0]);
});

it.each(
  ['pause', 'suspend'].flatMap((how) => [
    [how, 'before its call arrives', 5],
    [how, 'before the response arrives', 15],
    [how, 'between two calls', 25],
  ]),
)('L1: a client does not see a clock jump if we %s it %s', async (how, _, afterMs) => {
  const { time, store, clients } = world(2);
  const [dead, paused] = clients as [Client, Client];
  await finish(time, Promise.all([dead.renew('dead'), paused.renew()]));
  paused.delayMs = 10;
  const call = paused.renew();
  await time.advance(afterMs);
  await paused[how](time, HOUR_MS);
  await finish(
    time,
    call.then(() => paused.renew()),
  );
  expect([store.has('dead'), store.corrections]).toEqual([false, 0]);
});

it('S2, L1: under random jumps and delays, renewed sessions survive, and each jump delays an expiry by at most one renewal', async () => {
  const jump = fc.oneof(
    fc.integer({ min: -3000, max: 3000 }),
    fc.constantFrom(-HOUR_MS, HOUR_MS, 24 * HOUR_MS),
  );
  const steps = fc.array(fc.record({ jumpMs: jump, delayMs: fc.integer({ min: 0, max: 400 }) }), {
    minLength: 1,
    maxLength: 20,
  });
  await fc.assert(
    fc.property(steps, async (moments) => {
      const { time, store, clients } = world(3);
      const [one, other, dead] = clients as [Client, Client, Client];
      await finish(time, Promise.all([one.renew('a'), other.renew('b'), dead.renew('dead')]));
      const diedAtMs = time.nowMs;
      for (const [jumps, { jumpMs, delayMs }] of moments.entries()) {
        store.clock.jumpWall(jumpMs);
        one.delayMs = delayMs;
        await finish(time, Promise.all([one.renew('a'), other.renew('b')]));
        expect([store.has('a'), store.has('b')]).toEqual([true, true]);
        if (time.nowMs - diedAtMs > TTL_MS + (jumps + 1) * (TTL_MS / 3 + 1000))
          expect(store.has('dead')).toBe(false);
        await time.advance(TTL_MS / 3);
      }
    }),
    { numRuns: 200 },
  );
});

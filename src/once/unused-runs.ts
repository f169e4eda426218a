import { type Clock, type Timer, within } from '../runtime/clock.ts';
import type { OnceStore } from './store.ts';
import { traitsOf } from './traits.ts';

/** The delay before a retry. */
const DELAY_MS = 250;
const RESPONSE_TIMEOUT_MS = 10_000;
/** A `begin` that got no response may still reach the store, so we delete its record once more after this delay. */
const REPEAT_DELAY_MS = 5000;
/** When to stop retrying, because the store may have been closed for good. */
const GIVE_UP_MS = 3_600_000;
/** Only the first runs of an outage can have reached the store, so later ones are dropped, unless they are more likely to have. */
const MAX_RUNS = 1000;

/**
 * What is known about the record of a run. It is `unconfirmed` if its start got no response, and `unlikely` if that start has failed
 * for lack of a connection. Even then, an earlier statement of the start may have written it.
 */
type Recorded = 'confirmed' | 'unconfirmed' | 'unlikely';

interface UnusedRun {
  readonly store: OnceStore;
  readonly key: string;
  readonly run: string;
  readonly sinceMs: number;
  readonly isRepeat: boolean;
  readonly isUnlikely: boolean;
  onDeleted(): void;
}

/** Deletes the records of runs whose operation never happened. Such a record would otherwise block the operation forever. */
export class UnusedRuns {
  /** The clock of the client whose calls these are. */
  readonly clock: Clock;
  readonly #backgroundClock: Pick<Clock, 'setTimer'>;
  readonly #queue: UnusedRun[] = [];
  readonly #timers = new Set<Timer>();
  #isRetrying = false;
  #inFlight = 0;
  #isClosed = false;

  constructor(clock: Clock) {
    this.clock = clock;
    this.#backgroundClock = { setTimer: (ms, fire) => clock.setTimer(ms, fire, { keepProcess: false }) };
  }

  /** Whether the store has confirmed each run as forgotten. */
  get isIdle(): boolean {
    return this.#inFlight === 0 && this.#queue.every(({ isRepeat }) => isRepeat);
  }

  /** Deletes the record of a run, and keeps trying while the store fails. Resolves after the first attempt. Never rejects. */
  async forget(store: OnceStore, key: string, run: string, recorded: Recorded): Promise<void> {
    const { promise: deleted, resolve: onDeleted } = Promise.withResolvers<void>();
    const isUnlikely = recorded === 'unlikely';
    if (!isUnlikely) traitsOf(store)?.calls?.addCleanup(deleted);
    const unused = {
      store,
      key,
      run,
      sinceMs: this.clock.monotonicMs(),
      isRepeat: false,
      isUnlikely,
      onDeleted,
    };
    if (!(await this.#attempt(unused))) this.#enqueue(unused);
    else if (recorded !== 'confirmed') this.#scheduleRepeat(unused);
  }

  close(): void {
    this.#isClosed = true;
    this.#queue.length = 0;
    for (const timer of this.#timers) timer.cancel();
  }

  async #attempt({ store, key, run, isRepeat, onDeleted }: UnusedRun): Promise<boolean> {
    this.#inFlight += Number(!isRepeat);
    try {
      const deleting = Promise.resolve(store.forget(key, run)).then(onDeleted);
      return (await within(this.#backgroundClock, RESPONSE_TIMEOUT_MS, deleting)) !== undefined;
    } catch {
      return false;
    } finally {
      this.#inFlight -= Number(!isRepeat);
    }
  }

  #scheduleRepeat(unused: UnusedRun): void {
    if (this.#timers.size < MAX_RUNS)
      this.#later(REPEAT_DELAY_MS, () => this.#enqueue({ ...unused, isRepeat: true }));
  }

  #enqueue(unused: UnusedRun): void {
    const isOld = this.clock.monotonicMs() - unused.sinceMs > GIVE_UP_MS;
    if (this.#isClosed || isOld || (this.#queue.length >= MAX_RUNS && !this.#makeRoomFor(unused))) return;
    this.#queue.push(unused);
    if (this.#isRetrying) return;
    this.#isRetrying = true;
    this.#later(DELAY_MS, () => void this.#retry());
  }

  /** In a second outage, the queue may still be full of the calls that got no connection in the first. */
  #makeRoomFor({ isUnlikely }: UnusedRun): boolean {
    const at = isUnlikely ? -1 : this.#queue.findLastIndex((queued) => queued.isUnlikely);
    // The first run is being retried.
    if (at > 0) this.#queue.splice(at, 1);
    return at > 0;
  }

  /** Retries one run at a time, so that a store that is down gets few requests, however many runs are queued. */
  async #retry(): Promise<void> {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      // The run keeps its place during the attempt. Otherwise a later run would take it, and this one would be dropped.
      const isDeleted = await this.#attempt(next);
      this.#queue.shift();
      if (!isDeleted) {
        this.#enqueue(next);
        return this.#later(DELAY_MS, () => void this.#retry());
      }
      if (!next.isRepeat) this.#scheduleRepeat(next);
    }
    this.#isRetrying = false;
  }

  #later(ms: number, run: () => void): void {
    if (this.#isClosed) return;
    const timer = this.#backgroundClock.setTimer(ms, () => {
      this.#timers.delete(timer);
      run();
    });
    this.#timers.add(timer);
  }
}

import { LazyService } from '../../../src/client/lazy-service.ts';
import { Pawl } from '../../../src/client/pawl.ts';
import { EngineUnavailableError, isPawlError } from '../../../src/errors/index.ts';
import { SimulatedProcess } from '../process.ts';
import type { Stage } from './stage.ts';

/** What the user's code throws on purpose. */
export const PLANNED = ['planned', new Error('planned'), Object.create(null)];

const CAUSES =
  /store was silent|did not run for \d+ ms|clock of this machine|broken|broke the lock|maxHoldMs|finishMs|engine ended it/;
/** The most entries of one log in 10 s, whatever happens. */
const MAX_ENTRIES = 40;

/** A process of the user's service. */
export class Replica extends SimulatedProcess {
  readonly hasDefaults: boolean;
  /** Set once it drains: when its time is over, by its own clock. */
  drainUntilMs: number | undefined;
  isClosed = false;
  /** When it was last paused or asleep, and when it last reached the store, in true time. */
  stalledAtMs = 0;
  reachedAtMs = 0;
  userTimers = 0;
  readonly #stage: Stage;
  readonly #calls = new Set<{ what: string }>();

  constructor(stage: Stage, name: string) {
    const { chance, time } = stage;
    const hasDefaults = chance.happens(0.3);
    const loggedAtMs: number[] = [];
    const log = (entry) => {
      stage.timeline.note('log', `${name} ${entry.message.slice(0, 120)}`);
      if (JSON.stringify(JSON.parse(JSON.stringify(entry))) !== JSON.stringify(entry) || !entry.message)
        stage.fail(`C7: ${name} logged ${entry.event} without a sentence, or not as JSON`);
      if (loggedAtMs.push(time.nowMs) > MAX_ENTRIES && time.nowMs - loggedAtMs.at(-MAX_ENTRIES) < 10_000)
        stage.fail(`C7: ${name} floods its log`);
      if (chance.happens(0.1)) throw PLANNED[1];
    };
    const makeClient = (node, clock) => {
      const connect = async () => {
        if (!this.isReachable) throw new EngineUnavailableError('It is down.', 'definite');
        return { service: node };
      };
      const defaults = hasDefaults ? { ttlMs: 4000, waitMs: 3000, maxHoldMs: 5000, owner: { name } } : {};
      const service = chance.happens(0.5) ? new LazyService(connect, clock) : node;
      return new Pawl(service, { clock, log, defaults }, () => node.close());
    };
    super({ ...stage, name, isFrugal: chance.happens(0.5), makeClient });
    this.#stage = stage;
    this.hasDefaults = hasDefaults;
    this.reachedAtMs = time.nowMs;
    this.pawl.on(
      'lost',
      ({ error }) => CAUSES.test(error.message) || stage.fail(`C7: no cause in: ${error.message}`),
    );
  }

  get isEnding(): boolean {
    return this.stopped || this.drainUntilMs !== undefined || !this.alive;
  }

  /** Whether its client must still serve the callbacks that are running. */
  get mustServe(): boolean {
    return !this.stopped && this.alive && this.clock.monotonicMs() < (this.drainUntilMs ?? Infinity) - 5;
  }

  /** The calls of Pawl that have not settled. */
  get calls(): string[] {
    return [...this.#calls].map(({ what }) => `${this.name} ${what}`);
  }

  /** The end of a pause must not bring a dead process back. */
  override resume(): void {
    if (this.alive) super.resume();
  }

  /** Call this before time passes. */
  observe(untilMs: number): void {
    const before = this.clock.setTimer(0, () => {});
    if (this.clock.nextDueMs() === undefined) this.stalledAtMs = untilMs;
    before.cancel();
    if (this.isReachable) this.reachedAtMs = untilMs;
  }

  /** The user's timer. Its callback runs outside of all async contexts. */
  after(ms: number, run: () => unknown): void {
    this.userTimers += 1;
    this.clock.setTimer(ms, () => {
      this.userTimers -= 1;
      run();
    });
  }

  sleep(ms: number, signals: readonly AbortSignal[] = []): Promise<void> {
    return new Promise((resolve) => {
      this.after(ms, resolve);
      for (const signal of signals) {
        if (signal.aborted) resolve();
        signal.addEventListener('abort', () => resolve());
      }
    });
  }

  /** With this probability, returns a signal that aborts at a random moment. */
  leaving(probability = 0.3): AbortSignal | undefined {
    const { chance } = this.#stage;
    if (!chance.happens(probability)) return undefined;
    const controller = new AbortController();
    this.after(chance.from(0, 1500), () => controller.abort(PLANNED[0]));
    return controller.signal;
  }

  /** Makes a call of Pawl, which must settle in the end, and fail only with the user's errors or Pawl's own. */
  async call(what: string, call: () => Promise<unknown>): Promise<{ value?; error? }> {
    const entry = { what };
    this.#calls.add(entry);
    this.#stage.timeline.note('call', `${this.name} ${what}`);
    try {
      return { value: await call() };
    } catch (error) {
      if (!PLANNED.includes(error) && !isPawlError(error) && error?.name !== 'AbortError')
        this.#stage.fail(`C5: ${what} of ${this.name} failed with ${error?.stack}`);
      this.#stage.timeline.note('failed', `${this.name} ${what} ${error?.code ?? ''}`);
      return { error };
    } finally {
      this.#calls.delete(entry);
    }
  }
}

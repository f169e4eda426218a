import type { SetupChecks } from '../engines/setup-checks.ts';
import { InvalidArgumentError, StoreCorruptError } from '../errors/index.ts';
import { MAX_PAGE_SIZE } from '../protocol/arguments.ts';
import type { Inspection, Reply } from '../protocol/service.ts';
import { type Clock, soon, type Timer } from '../runtime/clock.ts';
import { readLockStates } from './inspection.ts';

/** How long a read keeps the next one waiting, in ms. Without a limit, one dead connection would hold up every caller. */
const TURN_MS = 250;

/** A lock's name, and the callers that want its state. */
type Wanted = readonly [name: string, callers: readonly Reply<Inspection>[]];

/**
 * Reads the state of locks for many callers. Every timeout inspects its lock to name the holder, and thousands of waiters can time
 * out together. A read for each would occupy all connections, and make calls on free locks fail. So the reads take turns, and
 * each serves all callers that have arrived since the last, for up to a page of different locks.
 *
 * Nobody joins a read that has already begun, because it could show a state from before the call.
 */
export class SharedInspections {
  readonly #engine: SetupChecks;
  readonly #clock: Clock;
  readonly #waiting = new Map<string, Reply<Inspection>[]>();
  #isBusy = false;
  #turn: Timer | undefined;

  constructor(engine: SetupChecks, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Each caller gets its own copy of the state. */
  inspect(name: string): Promise<Inspection> {
    return new Promise((answered, failed) => {
      this.#waiting.getOrInsert(name, []).push({ answered, failed });
      if (this.#isBusy) return;
      this.#isBusy = true;
      soon(() => this.#nextTurn());
    });
  }

  /** Sends the remaining reads immediately, because the engine may be closed next. */
  close(): void {
    this.#turn?.cancel();
    while (this.#waiting.size > 0) void this.#read(this.#takePage());
  }

  #nextTurn(): void {
    this.#turn?.cancel();
    this.#turn = undefined;
    this.#isBusy = this.#waiting.size > 0;
    if (!this.#isBusy) return;
    const turn = this.#clock.setTimer(TURN_MS, () => this.#nextTurn(), { keepProcess: false });
    this.#turn = turn;
    void this.#read(this.#takePage()).then(() => {
      if (this.#turn === turn) this.#nextTurn();
    });
  }

  #takePage(): Wanted[] {
    const page: Wanted[] = [];
    for (const wanted of this.#waiting) {
      this.#waiting.delete(wanted[0]);
      if (page.push(wanted) === MAX_PAGE_SIZE) break;
    }
    return page;
  }

  /** Never rejects. If the read is too large or meets a corrupt record, reads each half, so that only one lock fails. */
  async #read(page: readonly Wanted[]): Promise<void> {
    try {
      const names = page.map(([name]) => name);
      const states = await readLockStates(this.#engine, names, this.#clock.wallMs());
      // Ask after the read, so that a restart in between can't go unnoticed. No tick starts while a job is running.
      const hasIdleJob = states.some(({ job }) => job !== undefined && !job.running);
      const restoredAgoMs = hasIdleJob ? await this.#engine.restoredAgoMs?.() : undefined;
      for (const [i, state] of states.entries()) {
        const inspection = restoredAgoMs === undefined || !state.job ? state : { ...state, restoredAgoMs };
        for (const caller of page[i]?.[1] ?? []) caller.answered(copyOf(inspection));
      }
    } catch (error) {
      if (page.length > 1 && (error instanceof InvalidArgumentError || error instanceof StoreCorruptError)) {
        const half = Math.ceil(page.length / 2);
        await this.#read(page.slice(0, half));
        await this.#read(page.slice(half));
      } else for (const caller of page.flatMap(([, callers]) => callers)) caller.failed(error);
    }
  }
}

/** Copies plain data. Under Jest, `structuredClone` would return objects of another realm, which `toStrictEqual` rejects. */
function copyOf<T>(value: T): T {
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(copyOf) as T;
  return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, copyOf(each)])) as T;
}

import {
  AcquireAbortedError,
  AcquireTimeoutError,
  EngineUnavailableError,
  HeldError,
  InvalidArgumentError,
  isPawlError,
} from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import { OnceRunningError } from '../../fences/errors.ts';
import type { Lease } from '../../leases/lease.ts';
import type { AcquireSettings, CheckedSettings } from '../../leases/options.ts';
import { NEVER_MS } from '../../leases/retries.ts';
import { checkFlag } from '../../protocol/arguments.ts';
import { withResolvers } from '../../runtime/builtins.ts';
import { type Clock, pause, within } from '../../runtime/clock.ts';
import { checkSingleUse, type SingleUse, Spending } from './single-use.ts';

/** With `failOpen`: how long the store may stay silent before a caller computes without the lock, in ms. */
const SILENCE_MS = 1000;
/** How often a replica looks for the result of a holder that has lost its lease, in ms. */
const POLL_MS = 100;
/** A flight whose `read` has given no answer for this long, in ms, gets no more callers. Its connection may be dead. */
const STALLED_MS = 5000;

type Awaitable<T> = T | PromiseLike<T>;

/** What all forms of `singleFlight` take. `waitMs` and `signal` limit each caller's own wait. */
export interface FlightSettings<T>
  extends Pick<AcquireSettings, 'ttlMs' | 'waitMs' | 'maxHoldMs' | 'signal' | 'owner' | 'lockDelayMs'> {
  /** Gives the value from your store, or `undefined` or `null` if it is missing or too old. Read the primary, not a replica. */
  readonly read: () => Awaitable<T | undefined | null>;
  /**
   * If the store of the locks fails or is silent for a second, compute without the lock, and without a lease. Then each process
   * may compute. Default: false.
   */
  readonly failOpen?: boolean | undefined;
}

/** `singleFlight` for a value that may be computed again, such as an entry of a cache. */
export interface ComputeSettings<T, L = Lease> extends FlightSettings<T> {
  /** Makes the value, stores it where `read` finds it, and returns it. Store it through a fence, such as `lease.transaction`. */
  readonly compute: (lease: L) => Awaitable<T>;
  /** With this, the settings are {@link SingleUseSettings}. */
  readonly singleUse?: undefined;
}

/** `singleFlight` for a value that uses up an input, such as a refresh token. */
export interface SingleUseSettings<T> extends FlightSettings<T> {
  /** The input, and where its attempts are recorded. */
  readonly singleUse: SingleUse;
  /**
   * Spends the input, stores the result and the next input, and returns the value. Store them on the condition that the stored input
   * is still this one, and not through a fence: a late result is the only valid one.
   */
  readonly compute: (input: string) => Awaitable<T>;
}

export type AnyFlightSettings<T> = Omit<ComputeSettings<T, never>, 'singleUse'> & {
  readonly singleUse?: SingleUse | undefined;
};

/** What flights need of their client. */
export interface FlightContext {
  readonly clock: Clock;
  /** @throws if the caller may not ask for this lock with these settings */
  check(name: string, settings: AcquireSettings): CheckedSettings;
  /** Runs `work` under the lock. A lost lease is no error. */
  withLock(name: string, settings: CheckedSettings, work: (lease: Lease) => Promise<void>): Promise<void>;
}

/** The calls of `singleFlight` of one client. Those with the same name share a flight, and so one place in the lock's queue. */
export class Flights {
  readonly #context: FlightContext;
  readonly #flying = new Map<string, Flight>();

  constructor(context: FlightContext) {
    this.#context = context;
  }

  async get<T>(name: string, settings: AnyFlightSettings<T>): Promise<T> {
    const checked = this.#context.check(name, lockSettingsOf(settings));
    const { clock } = this.#context;
    const timers = quietTimers(clock);
    const { signal, waitMs = NEVER_MS } = checked;
    let untilMs: number | undefined;
    for (;;) {
      if (signal?.aborted) throw new AcquireAbortedError(name, signal.reason);
      // A wait that is used up must not become 0, which sets no limit for a queued request.
      const leftMs = untilMs === undefined ? waitMs : Math.max(1, Math.ceil(untilMs - clock.monotonicMs()));
      const listed = this.#flying.get(name);
      const joined = listed?.isStalled ? undefined : listed;
      const flight = joined ?? this.#start(name, settings, checked, leftMs);
      flight.callers += 1;
      try {
        await within(timers, NEVER_MS, flight.hasRead, signal);
        untilMs ??= clock.monotonicMs() + waitMs;
        // The flight itself ends the wait of the caller that started it, unless it computes by then.
        const end = (await within(timers, joined ? leftMs : NEVER_MS, flight.ended, signal))?.value;
        if (end === undefined && signal?.aborted) throw new AcquireAbortedError(name, signal.reason);
        if (end === undefined) throw flight.timeout(waitMs);
        if ('value' in end) return end.value as T;
        if (joined === undefined || !end.isTimeout) throw end.error;
        if (clock.monotonicMs() >= untilMs) throw flight.timeout(waitMs);
      } finally {
        flight.leave();
      }
    }
  }

  #start(name: string, settings: AnyFlightSettings<unknown>, checked: CheckedSettings, leftMs: number) {
    const flight = new Flight(this.#context, name, settings, checked, () => {
      if (this.#flying.get(name) === flight) this.#flying.delete(name);
    });
    this.#flying.set(name, flight);
    flight.fly(leftMs);
    return flight;
  }
}

/** The lock and the user's functions keep the process running as long as they need it. So after `close()`, nothing of Pawl does. */
function quietTimers(clock: Clock): Pick<Clock, 'setTimer'> {
  return { setTimer: (delayMs, fire) => clock.setTimer(delayMs, fire, { keepProcess: false }) };
}

/** A timeout concerns only the caller that started the flight. The others may want to wait for longer. */
type End = { readonly value: unknown } | { readonly error: unknown; readonly isTimeout?: true };

/** One process's attempt to get one value. */
class Flight {
  callers = 0;
  readonly #context: FlightContext;
  readonly #name: string;
  readonly #settings: AnyFlightSettings<unknown>;
  readonly #checked: CheckedSettings;
  readonly #spending: Spending | undefined;
  readonly #unlist: () => void;
  readonly #read = withResolvers<void>();
  readonly #end = withResolvers<End>();
  /** Ends the wait for the lock. */
  #waiting: AbortController | undefined;
  #isOver = false;
  #isWorking = false;
  #mayRepeat = true;
  #readingSinceMs = Number.POSITIVE_INFINITY;
  /** Set while another replica has spent the input, and its result is missing. */
  #awaited: OnceRunningError | undefined;

  constructor(
    context: FlightContext,
    name: string,
    settings: AnyFlightSettings<unknown>,
    checked: CheckedSettings,
    unlist: () => void,
  ) {
    this.#context = context;
    this.#name = name;
    this.#settings = settings;
    this.#checked = checked;
    this.#unlist = unlist;
    this.#spending = settings.singleUse && new Spending(name, settings.singleUse, checked.waitMs);
  }

  /** Resolves after the first `read`. Only then does a caller's `waitMs` begin. */
  get hasRead(): Promise<void> {
    return this.#read.promise;
  }

  get ended(): Promise<End> {
    return this.#end.promise;
  }

  /** Under the lock, `maxHoldMs` limits a `read`, and another flight could only queue behind it. */
  get isStalled(): boolean {
    return !this.#isWorking && this.#context.clock.monotonicMs() - this.#readingSinceMs >= STALLED_MS;
  }

  fly(waitMs: number): void {
    this.#fly(waitMs).catch((error) => this.#finish({ error }));
  }

  /** A flight that nobody waits for leaves the queue. If it has the lock, it goes on, and later callers can join it. */
  leave(): void {
    this.callers -= 1;
    if (this.callers > 0 || this.#isWorking) return;
    this.#finish({ value: undefined });
    this.#waiting?.abort();
  }

  timeout(waitMs: number): Error {
    return (
      this.#awaited ??
      (waitMs === 0 ? new HeldError(this.#name) : new AcquireTimeoutError(this.#name, waitMs))
    );
  }

  #finish(end: End): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#unlist();
    this.#read.resolve();
    this.#end.resolve(end);
  }

  async #fly(waitMs: number): Promise<void> {
    const { clock } = this.#context;
    await this.#look();
    this.#read.resolve();
    const untilMs = clock.monotonicMs() + waitMs;
    for (let leftMs = waitMs; !this.#isOver; ) {
      await this.#attempt(this.#checked.waitMs === undefined ? undefined : leftMs);
      if (this.#isOver) return;
      await pause(clock, this.#awaited === undefined ? 0 : POLL_MS, undefined);
      await this.#look();
      leftMs = Math.ceil(untilMs - clock.monotonicMs());
      if (leftMs <= 0 || this.callers === 0) this.#finish({ error: this.timeout(waitMs), isTimeout: true });
    }
  }

  async #look(): Promise<void> {
    this.#readingSinceMs = this.#context.clock.monotonicMs();
    const value = await this.#settings.read();
    this.#readingSinceMs = Number.POSITIVE_INFINITY;
    if (value !== undefined && value !== null) this.#finish({ value });
  }

  /** Asks for the lock once, and works. The callers get the value before the release, which an outage may delay. */
  async #attempt(waitMs: number | undefined): Promise<void> {
    const { failOpen = false } = this.#settings;
    const waiting = new AbortController();
    this.#waiting = waiting;
    const heard = withResolvers<void>();
    let hasLease = false;
    const settings = { ...this.#checked, waitMs, signal: waiting.signal, onQueued: heard.resolve };
    const locked = this.#context.withLock(this.#name, settings, async (lease) => {
      if (waiting.signal.aborted) return;
      hasLease = true;
      heard.resolve();
      await this.#work(lease);
    });
    try {
      const isSilent =
        failOpen && !(await within(this.#context.clock, SILENCE_MS, Promise.race([heard.promise, locked])));
      if (!isSilent) return await locked;
      waiting.abort();
    } catch (error) {
      if (hasLease || !isPawlError(error)) throw error;
      // This process was paused in the queue. That is no reason to fail.
      if (error.code === 'PAWL_SESSION_ENDED') return;
      if (error.code === 'PAWL_HELD' || error.code === 'PAWL_ACQUIRE_TIMEOUT')
        return this.#finish({ error: this.#awaited ?? error, isTimeout: true });
      if (!failOpen || !['PAWL_ENGINE_UNAVAILABLE', 'PAWL_OUTCOME_UNKNOWN'].includes(error.code)) throw error;
    }
    if (!this.#isOver) await this.#workWithoutLock();
  }

  async #workWithoutLock(): Promise<void> {
    const { maxHoldMs = NEVER_MS } = this.#checked;
    if (await within(quietTimers(this.#context.clock), maxHoldMs, this.#work(undefined))) return;
    throw new EngineUnavailableError(
      `The engine does not answer, so "${this.#name}" was computed without its lock. That has not ended within its maxHoldMs of ${maxHoldMs} ms, and may go on.`,
      'indefinite',
    );
  }

  async #work(lease: Lease | undefined): Promise<void> {
    const compute = this.#settings.compute as (given: unknown) => unknown;
    const spending = this.#spending;
    this.#isWorking = true;
    try {
      // In this order, an input that a late holder has just stored is never spent for nothing: `read` then finds its value.
      const input = await spending?.input();
      await this.#look();
      if (this.#isOver) return;
      const made =
        spending === undefined ? { value: await compute(lease) } : await spending.spend(input, compute);
      this.#awaited = made instanceof OnceRunningError ? made : undefined;
      if (made === undefined || made instanceof OnceRunningError) return;
      if (made.value === undefined) await this.#look();
      this.#finish(made);
    } catch (error) {
      // A later holder has the value, or is making it.
      const wasDeposed = lease?.signal.aborted || (isPawlError(error) && error.code === 'PAWL_STALE_TOKEN');
      if (wasDeposed && spending === undefined && this.#mayRepeat) this.#mayRepeat = false;
      else this.#finish({ error });
    } finally {
      this.#isWorking = false;
    }
  }
}

/** Checks the options of the flight, and returns those of its lock. @throws InvalidArgumentError, UnknownOptionError */
function lockSettingsOf(settings: AnyFlightSettings<unknown>): AcquireSettings {
  checkOptions(settings, {
    read: 1,
    compute: 1,
    singleUse: 1,
    failOpen: 1,
    ttlMs: 1,
    waitMs: 1,
    maxHoldMs: 1,
    signal: 1,
    owner: 1,
    lockDelayMs: 1,
  });
  const { read, compute, singleUse, failOpen = false, ...rest } = settings;
  if (typeof read !== 'function') throw new InvalidArgumentError('read', 'a function', read);
  if (typeof compute !== 'function') throw new InvalidArgumentError('compute', 'a function', compute);
  checkFlag('failOpen', failOpen);
  if (singleUse !== undefined) checkSingleUse(singleUse);
  return rest;
}

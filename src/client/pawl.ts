import { randomInt } from 'node:crypto';
import type { RunOutside } from '../adapters/sql.ts';
import type { AskedLock } from '../core/commands.ts';
import type { JobState } from '../core/jobs.ts';
import type { Tick } from '../core/records.ts';
import type { EngineGuarantees } from '../engines/engine.ts';
import { InvalidArgumentError, ReentrantAcquireError } from '../errors/index.ts';
import type {
  FencedDatabase,
  TokenPlace,
  TransactionResult,
  Work,
  WorkResult,
} from '../fences/transaction.ts';
import { nullIfHeld } from '../leases/acquisition.ts';
import { type BreakSettings, breakLock } from '../leases/break-lock.ts';
import { Announcer, type PawlEventName, type PawlEvents } from '../leases/events.ts';
import { Lease, LeaseSet } from '../leases/lease.ts';
import { LeaseKeeper } from '../leases/lease-keeper.ts';
import {
  type AcquireSettings,
  askedLock,
  type CheckedSettings,
  checkAsks,
  checkSettings,
  type LockList,
} from '../leases/options.ts';
import { RefusedWrites } from '../leases/refused-writes.ts';
import type { LockRequest } from '../leases/request.ts';
import { type FinishSettings, requestFinish } from '../leases/request-finish.ts';
import { answerOf } from '../leases/retries.ts';
import { runToEnd, runUnder } from '../leases/run-work.ts';
import { Scopes } from '../leases/scope.ts';
import type { LeaseWork, LockCall, LockSettings, TryResult } from '../leases/with-lock.ts';
import {
  checkWork,
  isFenced,
  LOCK_OPTIONS,
  optionsAndWork,
  transactionArguments,
  unlessHeld,
  withOne,
  withSeveral,
} from '../leases/with-lock.ts';
import { loggable } from '../objects/as-json.ts';
import { checkName } from '../protocol/arguments.ts';
import type { LockService, LockState } from '../protocol/service.ts';
import { checkTracer } from '../protocol/tracer.ts';
import { type Campaign, type ElectSettings, elect, observe } from '../recipes/election/election.ts';
import {
  type AnyFlightSettings,
  type ComputeSettings,
  Flights,
  type SingleUseSettings,
} from '../recipes/flights/single-flight.ts';
import { type JobInterval, TickWarnings } from '../recipes/jobs/job-schedule.ts';
import { type JobContext, type JobSettings, oncePer, type TickResult } from '../recipes/jobs/once-per.ts';
import {
  GroupReplica,
  type ShardWork,
  type SpreadContext,
  type SpreadSettings,
} from '../recipes/shards/spread.ts';
import { type Clock, pause, systemClock } from '../runtime/clock.ts';
import type { Token } from '../tokens/token.ts';
import type { InWrappers } from './legacy/wrappers.ts';
import { listJobs, listLocks, oldestToken } from './listing.ts';
import { Metering, type PawlMeter } from './metering.ts';
import { type ResetSettings, resetJob } from './reset-job.ts';
import { type Semaphore, semaphoreOf } from './semaphore.ts';
import { type PawlTracer, Tracing } from './tracing.ts';
import { type WatchSettings, watch } from './watching.ts';

/** A work for one lock or for a list of locks. */
type AnyWork<T> = (lease: never) => T;

/** The shortest pause between two attempts to become leader, in ms. The longest pause is twice as long. */
const CAMPAIGN_PAUSE_MS = 500;

/** What helps a nested call that has no option `reentrant`. */
const NO_SHARING = 'use the lease that the surrounding work got, or a reentrant withLock';

export interface PawlOptions {
  readonly clock?: Clock;
  /** Records each acquire as a trace span. Example: `trace.getTracer('pawl')` of `@opentelemetry/api`. */
  readonly tracer?: PawlTracer | undefined;
  /** Reports metrics of this client. Example: `metrics.getMeter('pawl')` of `@opentelemetry/api`. */
  readonly meter?: PawlMeter | undefined;
}

/** A client that acquires locks and renews their leases. Its events say when a lease is lost. Call `connect` to make a client. */
export class Pawl implements AsyncDisposable {
  /** The guarantees of the store. For example, they say which failures the locks survive. */
  readonly guarantees: EngineGuarantees;
  readonly #service: LockService;
  readonly #clock: Clock;
  readonly #announcer = new Announcer();
  readonly #scopes: Scopes;
  readonly #tickWarnings = new TickWarnings();
  readonly #keeper: LeaseKeeper;
  readonly #flights: Flights;
  readonly #tracing: Tracing | undefined;
  readonly #metering: Metering | undefined;
  readonly #refusedWrites: RefusedWrites;
  readonly #closeStore: (() => Promise<void>) | undefined;
  readonly #closed = new AbortController();
  #closing: Promise<void> | undefined;

  /** @param closeStore closes the store. Called at the end of `close()`. */
  constructor(
    service: LockService,
    options: PawlOptions = {},
    closeStore?: () => Promise<void>,
    runInPostgres?: RunOutside,
    runInMysql?: RunOutside,
  ) {
    const { clock = systemClock, tracer, meter } = options;
    checkTracer(tracer);
    this.#tracing = tracer === undefined ? undefined : new Tracing(tracer, service);
    this.guarantees = service.guarantees;
    this.#service = service;
    this.#clock = clock;
    this.#scopes = new Scopes(clock);
    this.#closeStore = closeStore;
    const announcer = this.#announcer;
    this.#refusedWrites = new RefusedWrites({ service, clock, announcer });
    this.#keeper = new LeaseKeeper({
      service,
      clock,
      announcer,
      refusedWrites: this.#refusedWrites,
      runInPostgres,
      runInMysql,
    });
    this.#flights = new Flights({
      clock,
      check: (name, settings) => {
        const checked = checkSettings(settings, this.guarantees);
        this.#refuseNested([askedLock(name, null, checked)], 'give each flight and lock a name of its own');
        return checked;
      },
      withLock: async (name, settings, work) => {
        const request = await this.#request([askedLock(name, null, settings)], settings);
        await runUnder(this.#scopes, request, { permits: null, demand: 'fenced' }, work);
      },
    });
    this.#metering =
      meter === undefined ? undefined : new Metering(meter, clock, announcer, () => this.#keeper.heldLocks);
  }

  /**
   * Acquires a lock. If the lock is not free, waits for it: first come, first served. You can lose the {@link Lease} at any time.
   *
   * @param name 1 to 512 bytes of UTF-8, compared byte by byte
   * @throws HeldError (only with `waitMs: 0`), AcquireTimeoutError, AcquireAbortedError, EngineUnavailableError (the lock may be
   *   free), OutcomeUnknownError, SessionEndedError (the process paused while it waited), QueueFullError, LockShapeError,
   *   ReentrantAcquireError, RequestFinishedError, RequestMismatchError, InvalidArgumentError, TtlTooShortError, ClosedError
   */
  acquire(name: string, settings: AcquireSettings = {}): Promise<Lease> {
    return this.#acquireOne(name, null, settings);
  }

  /** Tries once to acquire a lock, without waiting. Returns `null` if the lock is not free. Other errors as {@link acquire}. */
  async tryAcquire(name: string, settings: Omit<AcquireSettings, 'waitMs'> = {}): Promise<Lease | null> {
    return nullIfHeld(this.#acquireOne(name, null, { ...settings, waitMs: 0 }));
  }

  /**
   * Acquires a lock, runs `work`, and releases the lock.
   *
   * If `work` calls `withLock` again for the same lock, this nested call throws ReentrantAcquireError. With `reentrant: true`,
   * the nested call uses the lease of the outer call instead. Nested calls run one after another, and the outer call waits for
   * them before it releases the lock. A call that starts after `work` has ended acquires the lock itself.
   *
   * @param name a name, or a list of locks as for {@link acquireAll}. With a list, `work` gets a {@link LeaseSet}.
   * @param settings as for {@link acquire}. Nested calls must ask for the same permits, and not for `exclusive` in a shared lock.
   * @returns what `work` returns
   * @throws what `work` throws, even if the lease was lost. If `work` succeeded but the lease was lost or the client was
   *   closed before its end: LeaseLostError with `finished: true` and the result as `value`. With `fenced: true`, the result is
   *   returned instead. At `maxHoldMs`: always LeaseLostError, at once. If the lock cannot be acquired: the errors of {@link acquire}.
   */
  withLock<T>(name: string, work: LeaseWork<T>): Promise<Awaited<T>>;
  withLock<T>(name: string, settings: LockSettings, work: LeaseWork<T>): Promise<Awaited<T>>;
  withLock<T, X = never>(names: LockList | InWrappers<X>, work: (leases: LeaseSet) => T): Promise<Awaited<T>>;
  withLock<T, X = never>(
    names: LockList | InWrappers<X>,
    settings: LockSettings,
    work: (leases: LeaseSet) => T,
  ): Promise<Awaited<T>>;
  withLock<T, X = never>(
    name: string | InWrappers<X>,
    settings: LockSettings,
    work: (lease: Lease | InWrappers<X>) => T,
  ): Promise<Awaited<T>>;
  withLock<T>(name: string | LockList, first: LockSettings | AnyWork<T>, second?: AnyWork<T>) {
    return this.#runUnder(name, null, first, second);
  }

  /**
   * Like {@link withLock}, but skips `work` if the lock is not free. It does not wait, unless you set `waitMs`.
   *
   * @returns `{ ran: true, value }` with what `work` returns, or `{ ran: false }`
   * @throws as {@link withLock}. If the store does not answer, that is an error, and not `{ ran: false }`.
   */
  tryWithLock<T>(name: string, work: LeaseWork<T>): Promise<TryResult<Awaited<T>>>;
  tryWithLock<T>(name: string, settings: LockSettings, work: LeaseWork<T>): Promise<TryResult<Awaited<T>>>;
  tryWithLock<T>(names: LockList, work: (leases: LeaseSet) => T): Promise<TryResult<Awaited<T>>>;
  tryWithLock<T>(
    names: LockList,
    settings: LockSettings,
    work: (leases: LeaseSet) => T,
  ): Promise<TryResult<Awaited<T>>>;
  async tryWithLock<T>(name: string | LockList, first: LockSettings | AnyWork<T>, second?: AnyWork<T>) {
    const [settings, work] = optionsAndWork<LockSettings, T, never>(first, second);
    checkWork(work);
    const { waitMs = 0 } = checkSettings(settings, this.guarantees, LOCK_OPTIONS);
    return unlessHeld(work, (noted) => this.#runUnder(name, null, { ...settings, waitMs }, noted));
  }

  /**
   * Gives a value that one replica computes for all, such as an entry of a cache. The value lives in your own store. If `read`
   * finds none, one caller takes the lock, reads again, and calls `compute`. The others wait, and then read.
   *
   * Callers in one process share one attempt, with the functions of the first, and get its value or its error. A computed value is
   * returned even if the lease was lost. With `singleUse`, the input of `compute` is spent at most once, whatever fails.
   *
   * @param name the name of the lock. Put no secret into it.
   * @throws what `read` and `compute` throw; the errors of {@link acquire}; LeaseLostError after `maxHoldMs`. With `singleUse`, if a
   *   holder has recorded its attempt and stored no result: OnceRunningError after `waitMs`, OnceUnfinishedError after `runMs`.
   */
  singleFlight<T>(name: string, settings: SingleUseSettings<T>): Promise<T>;
  singleFlight<T>(
    name: string,
    settings: ComputeSettings<T> & { readonly failOpen?: false | undefined },
  ): Promise<T>;
  singleFlight<T>(name: string, settings: ComputeSettings<T, Lease | undefined>): Promise<T>;
  singleFlight<T>(name: string, settings: AnyFlightSettings<T>): Promise<T> {
    return this.#flights.get(name, settings);
  }

  /**
   * Runs a scheduled job on one of several replicas of your program. All replicas call this function for each run of the job. One
   * replica starts `work`, and the others skip this run, even if they call hours later.
   *
   * With `takeOver`, the other replicas wait. If the first replica dies or fails, another one starts `work` again. So `work` may
   * run twice: send the token of the lease with each write.
   *
   * @param name the name of the job and of its lock. The store remembers the last run of each job for ever.
   * @param tick the scheduled time (a Date or ms since 1970), not the current time. All replicas must pass the same time.
   *   It is refused if it is more than two days ahead, or in another unit than the job's last tick.
   *   If your scheduler does not pass that time, pass `{ everyMs }`: the shortest gap between two scheduled times.
   * @returns whether this replica ran the job, and what `work` returned
   * @throws what `work` throws; LeaseLostError as {@link withLock}; other errors as {@link acquire}
   */
  oncePer<T>(
    name: string,
    tick: Date | number | JobInterval,
    work: (lease: Lease) => T,
    settings: JobSettings = {},
  ): Promise<TickResult<Awaited<T>>> {
    const acquire: JobContext['acquire'] = (options, run) =>
      this.#requestOne(name, null, checkSettings(options, this.guarantees), run);
    const look = async () => (await this.#service.ask({ method: 'inspect', name })).job;
    const context = { clock: this.#clock, scopes: this.#scopes, warnings: this.#tickWarnings, acquire, look };
    const running = oncePer(context, { name, tick, settings, work });
    return this.#metering?.job(running) ?? running;
  }

  /** Yields each scheduled job whose name starts with `prefix`, with its last run. A server requires the right `read`. */
  jobs(prefix = ''): AsyncGenerator<JobState, void, void> {
    return listJobs(this.#clock, this.#service, prefix);
  }

  /**
   * Makes the store forget the last done tick of a job, for example after a replica with a wrong clock ran it. Ticks that are
   * done can then run again, unless you set `doneTick`. Without it, an idle job also forgets its last run. A run in progress
   * continues. A server requires the right `break`.
   *
   * @returns the last done tick before the reset
   * @throws InvalidArgumentError; EngineUnavailableError, after which {@link inspect} shows whether the job was reset
   */
  resetJob(
    name: string,
    settings: ResetSettings = {},
  ): Promise<{ readonly previousTickMs: number | undefined }> {
    return resetJob({ service: this.#service, clock: this.#clock }, name, settings);
  }

  /**
   * Acquires a lock, runs `work` in a database transaction that first checks the token, and releases the lock.
   *
   * @param name a name or a list, and `settings`: as for {@link withLock}
   * @param db with `work` and `place`: as for {@link Lease.transaction}
   * @throws as {@link Lease.transaction} and {@link acquire}
   */
  transaction<D extends FencedDatabase, T extends WorkResult<D>>(
    name: string | LockList,
    db: D,
    work: Work<D, T>,
    place?: TokenPlace<D>,
  ): Promise<TransactionResult<D, T>>;
  transaction<D extends FencedDatabase, T extends WorkResult<D>>(
    name: string | LockList,
    settings: LockSettings,
    db: D,
    work: Work<D, T>,
    place?: TokenPlace<D>,
  ): Promise<TransactionResult<D, T>>;
  async transaction(name: string | LockList, ...rest: unknown[]): Promise<unknown> {
    const { settings, db, work, place } = transactionArguments(rest);
    checkSettings(settings, this.guarantees, LOCK_OPTIONS);
    isFenced(settings);
    return this.#runUnder(name, null, { ...settings, fenced: true }, (lease: Lease) =>
      lease.transaction(db as FencedDatabase, work as () => never, place as undefined),
    );
  }

  /**
   * A semaphore: a lock that several clients can hold at the same time.
   *
   * @param permits the maximum number of holders, 1 to 1024. All clients must pass the same number, or they get LockShapeError.
   */
  semaphore(name: string, permits: number): Semaphore {
    return semaphoreOf(name, permits, {
      acquire: (settings) => this.#acquireOne(name, permits, settings),
      withPermit: <T>(first: LockSettings | LeaseWork<T>, second?: LeaseWork<T>) =>
        this.#runUnder(name, permits, first, second),
    });
  }

  /**
   * Acquires several locks at once: all of them or none. Calls cannot deadlock, even if they name the locks in different orders.
   *
   * @param asks 1 to 64 locks: names, or objects with a name and a mode. Equal names count once.
   * @throws as {@link acquire}
   */
  async acquireAll(asks: LockList, settings: AcquireSettings = {}): Promise<LeaseSet> {
    const checked = checkSettings(settings, this.guarantees);
    const locks = checkAsks(asks, checked.mode);
    this.#refuseNested(locks, NO_SHARING);
    return new LeaseSet(await this.#request(locks, checked));
  }

  /**
   * Waits until this client is elected leader, then runs `lead`.
   *
   * If the leader's lease is lost or not renewed in time, its signal aborts, and `lead` must stop. The client then tries to
   * become leader again. The event `campaignFailed` reports temporary failures. They do not end the election.
   *
   * To give up the lead, abort `settings.signal`. This also aborts the signal of the lease, and `lead` must stop.
   *
   * @returns what `lead` returns. After that, another client can become leader.
   * @throws what `lead` throws; AcquireAbortedError if `settings.signal` aborts while the client is not the leader;
   *   AcquireTimeoutError after `waitMs` without the lead; LeaseLostError if a term lasts for `maxHoldMs`
   */
  elect<T>(name: string, lead: LeaseWork<T>): Promise<Awaited<T>>;
  elect<T>(name: string, settings: ElectSettings, lead: LeaseWork<T>): Promise<Awaited<T>>;
  async elect<T>(name: string, first: ElectSettings | LeaseWork<T>, second?: LeaseWork<T>) {
    const [settings, lead] = optionsAndWork(first, second);
    if (typeof lead !== 'function') throw new InvalidArgumentError('lead', 'a function', lead);
    checkSettings(settings, this.guarantees);
    const campaign: Campaign<T> = {
      clock: this.#clock,
      acquire: async (options) => {
        const request = await this.#requestOne(name, null, checkSettings(options, this.guarantees));
        return {
          lease: new Lease(request),
          stop: (reason) => request.abortSignal(reason),
          lead: () => runToEnd(this.#scopes, request, { permits: null, demand: 'term' }, lead),
        };
      },
      failed: (error) => this.#announcer.emit('campaignFailed', { name, error }),
      // A random pause, so that not all clients try again at the same time after an outage.
      pause: (signal) => pause(this.#clock, randomInt(CAMPAIGN_PAUSE_MS, 2 * CAMPAIGN_PAUSE_MS), signal),
    };
    return elect(campaign, settings);
  }

  /**
   * Runs `work` for this replica's share of the shards. The replicas that call this with the same `group` get shares that differ by
   * at most 1, and a join, a leave or a death moves only the shards that must move.
   *
   * Each shard is the lock `GROUP/shard/NAME`, so {@link inspect} says who owns it. `work` must run until `lease.finishRequested`
   * aborts, and then save and return. Only then does the next owner start. A work that ends by itself starts again after a pause,
   * which grows from a second to a minute. A server requires the right `read` too.
   *
   * @returns resolves when `settings.signal` has aborted or the client was closed, and all works have ended or were cut off
   * @throws InvalidArgumentError, also for more than 10,000 shards; an error that keeps this replica from joining for good
   */
  async spread(group: string, settings: SpreadSettings, work: ShardWork): Promise<void> {
    const context: SpreadContext = {
      clock: this.#clock,
      isClosed: () => this.#closing !== undefined,
      check: (options) => checkSettings(options, this.guarantees),
      acquire: (name, checked) => this.#request([askedLock(name, null, checked)], checked),
      run: (request, each) => runToEnd(this.#scopes, request, { permits: null, demand: 'alone' }, each),
      inspect: (name) => this.#inspect(name),
      list: (prefix) => this.list(prefix),
    };
    await new GroupReplica(context, group, settings, work).run();
  }

  /**
   * Yields the current leader of an election, then each new leader. Yields `null` while there is no leader.
   *
   * @throws as {@link watch}
   */
  observe(name: string, settings: WatchSettings = {}): ReturnType<typeof observe> {
    return observe(this.watch(name, settings));
  }

  /** The state of a lock: who holds it, who waits for it, and who last broke it. */
  async inspect(name: string): Promise<LockState> {
    checkName(name);
    return this.#inspect(name);
  }

  /** Yields the state of each lock in use, and of each scheduled job, if the name starts with `prefix`. */
  list(prefix = ''): AsyncGenerator<LockState, void, void> {
    return listLocks(this.#clock, this.#service, prefix);
  }

  /**
   * Returns a token that is not higher than the token of any present or later holder. Pass it to `fence.forget`, which deletes
   * tokens that are no longer needed. This takes about a second and reads all locks.
   *
   * @throws as {@link acquire}; ForbiddenError if the client may not see all locks
   */
  oldestToken(): Promise<Token> {
    return oldestToken(this, this.#clock);
  }

  /**
   * Yields the current state of a lock, then each new state. Ends when `settings.signal` aborts.
   *
   * @throws EngineUnavailableError if the first read fails. After later failures, the client reads again.
   */
  watch(name: string, settings: WatchSettings = {}): AsyncGenerator<LockState, void, void> {
    checkName(name);
    return watch(() => this.#inspect(name), this.#clock, settings, this.#closed.signal);
  }

  /**
   * Forces the release of a lock. The signal of the holder's lease aborts, but the holder may continue to write.
   * The resource can refuse these writes only after it has seen the token of the next holder.
   *
   * @throws NotHeldError if nobody holds the lock with the token in `settings`
   */
  breakLock(name: string, settings: BreakSettings): Promise<void> {
    return breakLock({ service: this.#service, clock: this.#clock }, name, settings);
  }

  /**
   * Asks the present holders of a lock to finish: their {@link Lease.finishRequested} aborts. They keep the lock, and this call
   * does not wait for them. Later holders are not asked. A server requires the right `break`.
   *
   * @returns how many holders were asked. 0 if the lock is free.
   * @throws EngineUnavailableError, after which {@link inspect} shows whether a holder was asked; InvalidArgumentError
   */
  requestFinish(name: string, settings: FinishSettings = {}): Promise<number> {
    return requestFinish({ service: this.#service, clock: this.#clock }, name, settings);
  }

  /** How many other requests are before this client's request in the queue of a lock. `null` if the request does not wait. */
  async position(name: string, requestId: string): Promise<number | null> {
    checkName(name);
    checkName(requestId, 'requestId');
    return this.#keeper.position(name, requestId);
  }

  /**
   * Takes over a lease that another process exported. The lease gets a higher token, unless the lock is shared.
   *
   * @throws NotHeldError if the lease has ended or was already taken over; LeaseLostError if the TTL ends first;
   *   InvalidArgumentError
   */
  async resume(exported: string): Promise<Lease> {
    return new Lease(await this.#keeper.resume(exported));
  }

  /** Calls `listener` each time this event happens. Returns a function that removes the listener. */
  on<E extends PawlEventName>(event: E, listener: (event: PawlEvents[E]) => void): () => void {
    return this.#announcer.on(event, listener);
  }

  /**
   * Releases all leases, rejects waiting calls, and closes what `connect` opened or the engine that you passed. It does not wait
   * for running work. If the store does not answer for 5 s, the event `closeFailed` names the locks that may stay held.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    this.#closed.abort();
    this.#scopes.close();
    this.#metering?.close();
    await this.#keeper.close();
    await this.#refusedWrites.flush();
    await this.#service.close();
    await this.#closeStore?.();
  }

  async #inspect(name: string): Promise<LockState> {
    return loggable(await answerOf(this.#clock, () => this.#service.ask({ method: 'inspect', name })));
  }

  async #acquireOne(name: string, permits: number | null, settings: AcquireSettings): Promise<Lease> {
    return new Lease(await this.#requestOne(name, permits, checkSettings(settings, this.guarantees)));
  }

  #requestOne(name: string, permits: number | null, checked: CheckedSettings, tick?: Tick) {
    const locks = [askedLock(name, permits, checked, tick)];
    this.#refuseNested(locks, NO_SHARING);
    return this.#request(locks, checked);
  }

  #request(locks: readonly AskedLock[], settings: CheckedSettings): Promise<LockRequest> {
    const acquiring =
      this.#tracing?.acquire(locks, settings, (traced) => this.#keeper.acquire(locks, traced)) ??
      this.#keeper.acquire(locks, settings);
    this.#metering?.acquire(acquiring);
    return acquiring;
  }

  async #runUnder<T>(
    name: string | LockList,
    permits: number | null,
    first: LockSettings | AnyWork<T>,
    second: AnyWork<T> | undefined,
  ): Promise<Awaited<T>> {
    const [given, work] = optionsAndWork<LockSettings, T, never>(first, second);
    checkWork(work);
    const settings = checkSettings(given, this.guarantees, LOCK_OPTIONS);
    const call: LockCall = {
      scopes: this.#scopes,
      clock: this.#clock,
      settings,
      permits,
      demand: isFenced(given) ? 'fenced' : 'alone',
      isReentrant: given.reentrant === true,
      acquire: (locks) => {
        this.#refuseNested(locks);
        return this.#request(locks, settings);
      },
    };
    if (!Array.isArray(name))
      return await withOne(call, askedLock(name, permits, settings), work as LeaseWork<T>);
    return withSeveral(call, checkAsks(name, settings.mode, 'names'), work as (leases: LeaseSet) => T);
  }

  /** @throws ReentrantAcquireError if a surrounding call holds one of the locks */
  #refuseNested(locks: readonly AskedLock[], advice?: string): void {
    for (const lock of locks)
      if (this.#scopes.find([lock])?.lease.held === true) throw new ReentrantAcquireError(lock.name, advice);
  }
}

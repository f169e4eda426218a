import type { Clock, Timer } from '../runtime/clock.ts';

/**
 * Longest delay between two searches for ended sessions while a client waits for a lock, in ms. A session with a shorter TTL
 * could end between two searches. So engines tell each other when they open one.
 */
export const EXPIRY_POLL_MS = 3000;
/** Average delay between two searches for ended sessions while no client waits for a lock, in ms. */
const LAZY_MS = 10_000;
/** Delay after a search for ended sessions that failed, in ms. */
const RETRY_MS = 250;
/** Delay after a search that found ended sessions, in ms. It is short, because one search may not return all of them. */
const NEXT_BATCH_DELAY_MS = 50;
/**
 * The maximum number of ended sessions whose locks this engine removes at the same time. If the engine took more, some would have
 * to wait. The store would then give them to a second engine too.
 */
const MAX_CONCURRENT_CLEANUPS = 500;

/**
 * Time that one engine has to remove the locks of an ended session, in ms. Then the store reports the session to another engine.
 * Postgres stores this number and the next one in its SQL functions. So a change needs a new step in `postgres/schema.ts`.
 */
export const CLEANUP_TIMEOUT_MS = 5000;
/** The maximum number of ended sessions that one search returns. */
export const EXPIRY_BATCH_SIZE = 256;

/** The result of one search for ended sessions. */
export interface ExpirySearch {
  /**
   * Sessions that have ended. This engine must remove their locks. For some seconds, the store reports them to no other engine.
   */
  readonly ended: readonly string[];
  /** Time until the next session expires if its client does not renew it, in ms. `undefined` if there are no sessions. */
  readonly nextMs: number | undefined;
}

export interface ExpiryFeedOptions {
  readonly clock: Clock;
  /** Longest delay between two searches while a client waits for a lock, in ms. Default {@link EXPIRY_POLL_MS}. */
  readonly pollIntervalMs?: number;
  /** Searches the store. Ends expired sessions, and returns ended sessions whose locks this engine must remove. */
  readonly pollExpired: () => Promise<ExpirySearch>;
  /**
   * Subscribes to messages about new sessions with a short TTL. Such a session could end between two searches. Each message is
   * the TTL in ms. The feed subscribes when a client first waits, and stays subscribed while it has any watcher.
   *
   * @returns a function that ends the subscription.
   */
  readonly watchShortSessions?: (listener: (ttlMs: string) => void) => () => void;
  /** Whether the engine calls {@link ExpiryFeed.noteNextDue} when it opens a session. Then a lazy watch begins without a search. */
  readonly reportsNextDue?: boolean;
  /**
   * Whether the store has no session, neither live nor ended. The feed then stops searching until {@link ExpiryFeed.resume} is
   * called. So only set this if the engine learns of every new session, including those of other engines.
   */
  readonly isEmpty?: () => boolean;
}

/** Removes the locks of ended sessions. If the result is a promise, the work is finished when the promise is settled. */
export type ExpiryListener = (ids: readonly string[]) => unknown;

interface Watcher {
  readonly listener: ExpiryListener;
  readonly lazy: boolean;
}

/**
 * Finds ended sessions in a store that does not report them by itself. The feed searches when the next session can expire. So an
 * idle engine makes almost no calls.
 */
export class ExpiryFeed {
  readonly #options: ExpiryFeedOptions;
  readonly #watchers = new Set<Watcher>();
  #timer: Timer | undefined;
  #dueMs = Number.POSITIVE_INFINITY;
  #isPolling = false;
  #pollAgain = false;
  /** When to search next while a client waits for a lock, in ms of the monotonic clock. */
  #nextMs = Number.NEGATIVE_INFINITY;
  /** The earliest end of the short sessions that were opened since the last search began, in ms of the monotonic clock. */
  #expectedMs = Number.POSITIVE_INFINITY;
  #unsubscribe: (() => void) | undefined;
  /** The number of ended sessions whose locks are not removed yet. */
  #cleanupsInFlight = 0;

  constructor(options: ExpiryFeedOptions) {
    this.#options = options;
  }

  /** @param lazy no client waits for a lock, so a report may be late. See {@link Engine.watchEndings}. */
  watch(listener: ExpiryListener, lazy = false): () => void {
    const watcher = { listener, lazy };
    this.#watchers.add(watcher);
    const { clock, watchShortSessions, reportsNextDue } = this.#options;
    if (!lazy && this.#unsubscribe === undefined && watchShortSessions !== undefined) {
      this.#unsubscribe = watchShortSessions((ttlMs) => this.expect(Number(ttlMs)));
      // We weren't subscribed until now, so we may have missed sessions with a short TTL.
      this.#nextMs = Number.NEGATIVE_INFINITY;
      this.#expectedMs = clock.monotonicMs();
    }
    // Clients can start to wait many times a second. So do not search immediately, but at the time that the last search has
    // set.
    this.pollWithin(lazy && reportsNextDue ? lazyDelayMs() : Math.max(0, this.#nextMs - clock.monotonicMs()));
    return () => {
      this.#watchers.delete(watcher);
      if (this.#watchers.size === 0) this.close();
    };
  }

  /**
   * Call this when an engine has opened a session for `ttlMs`. If the session can end before the next search, the feed searches
   * earlier. A value that is not a positive number is ignored.
   */
  expect(ttlMs: number): void {
    if (!(ttlMs > 0)) return;
    this.#expectedMs = Math.min(this.#expectedMs, this.#options.clock.monotonicMs() + ttlMs);
    if (this.hasWaiters) this.pollWithin(ttlMs);
    // The search time that we computed earlier may now be too late, so search as soon as a client starts waiting.
    else this.#nextMs = Number.NEGATIVE_INFINITY;
  }

  /**
   * Reschedules the next search when another call has reported when one is due. This saves a search that would find nothing.
   *
   * @param nextMs the time until a search would find something, in ms. `undefined` if there are no sessions.
   */
  noteNextDue(nextMs = Number.POSITIVE_INFINITY): void {
    if (nextMs <= 0) this.pollWithin(0);
    if (nextMs <= 0 || this.#isPolling) return;
    const untilExpectedMs = Math.max(0, this.#expectedMs - this.#options.clock.monotonicMs());
    this.#disarm();
    this.pollWithin(this.#nextDelayMs(Math.min(nextMs, untilExpectedMs)));
  }

  /** Starts searching again if the feed has stopped because the store was empty. */
  resume(): void {
    if (this.#timer === undefined && !this.#isPolling) this.pollWithin(lazyDelayMs());
  }

  /** Makes sure that the next search begins in at most `ms`. */
  pollWithin(ms: number): void {
    if (this.#watchers.size === 0) return;
    const { clock } = this.#options;
    const dueMs = clock.monotonicMs() + ms;
    if (dueMs >= this.#dueMs) return;
    this.#dueMs = dueMs;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(Math.ceil(ms), () => void this.#poll(), { keepProcess: false });
  }

  close(): void {
    this.#watchers.clear();
    this.#disarm();
    this.#unsubscribe?.();
    this.#unsubscribe = undefined;
    // Without watchers, the feed ignores messages about short TTLs. So it must search immediately when the next watcher comes.
    this.#nextMs = Number.NEGATIVE_INFINITY;
  }

  /** Whether a client waits for a lock, so that ended sessions must be found soon. */
  get hasWaiters(): boolean {
    for (const { lazy } of this.#watchers) if (!lazy) return true;
    return false;
  }

  #disarm(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#dueMs = Number.POSITIVE_INFINITY;
  }

  async #poll(): Promise<void> {
    this.#disarm();
    if (this.#isPolling) {
      this.#pollAgain = true;
      return;
    }
    if (this.#cleanupsInFlight >= MAX_CONCURRENT_CLEANUPS) return this.pollWithin(NEXT_BATCH_DELAY_MS);
    this.#isPolling = true;
    this.#expectedMs = Number.POSITIVE_INFINITY;
    let delayMs: number;
    try {
      const { ended, nextMs = Number.POSITIVE_INFINITY } = await this.#options.pollExpired();
      this.#dispatch(ended);
      delayMs = this.#nextDelayMs(ended.length > 0 ? NEXT_BATCH_DELAY_MS : Math.max(0, nextMs));
      if (ended.length > 0) delayMs = NEXT_BATCH_DELAY_MS;
    } catch {
      // Ignore the error. If the store fails, the callers of the engine get errors too.
      delayMs = RETRY_MS;
    } finally {
      this.#isPolling = false;
    }
    if (this.#pollAgain) this.pollWithin(0);
    else if (this.hasWaiters || !this.#options.isEmpty?.()) this.pollWithin(delayMs);
    this.#pollAgain = false;
  }

  /** Records that a search is due in `nextMs`. @returns the delay until the next search, in ms. */
  #nextDelayMs(nextMs: number): number {
    const promptMs = Math.min(nextMs, this.#options.pollIntervalMs ?? EXPIRY_POLL_MS);
    if (this.#watchers.size > 0) this.#nextMs = this.#options.clock.monotonicMs() + promptMs;
    return this.hasWaiters ? promptMs : lazyDelayMs();
  }

  /** Gives the ended sessions to one watcher, which removes their locks. Prefers a watcher whose clients wait for a lock. */
  #dispatch(ended: readonly string[]): void {
    if (ended.length === 0) return;
    const watchers = [...this.#watchers];
    const cleanup = (watchers.find(({ lazy }) => !lazy) ?? watchers[0])?.listener(ended);
    if (!(cleanup instanceof Promise)) return;
    this.#cleanupsInFlight += ended.length;
    const done = () => {
      this.#cleanupsInFlight -= ended.length;
    };
    cleanup.then(done, done);
  }
}

/** The delay is random, so that idle engines do not all search at the same moment. */
function lazyDelayMs(): number {
  return LAZY_MS * (0.75 + Math.random() / 2);
}

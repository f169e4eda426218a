import { TransientMap } from '../collections/transient-map.ts';
import { type KeyedRequest, keyOf, type RequestId } from '../core/commands.ts';
import { breakKey } from '../core/names.ts';
import { decodeBreak, decodeRequest, type Version } from '../core/records.ts';
import type { Engine } from '../engines/engine.ts';
import { ClosedError } from '../errors/index.ts';
import type { GrantedLock } from '../protocol/service.ts';
import type { Clock, Timer } from '../runtime/clock.ts';
import { inHalves } from './reading.ts';

/** The node subscribes to its inbox when a lock has been held for this long, in ms. */
const SUBSCRIBE_AFTER_MS = 100;
/** The node stops listening when it has had no session for this long, in ms. */
const IDLE_MS = 3000;

export interface ListeningOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly inbox: string;
  /** Whether to listen from the start, and never to stop. */
  readonly always: boolean;
  readonly hasSessions: () => boolean;
  readonly onMessage: (message: string, version: Version) => void;
  readonly onEnded: (sessions: readonly string[]) => unknown;
  /** Called with a break that happened before the node subscribed. */
  readonly onBroken: (to: RequestId, name: string, reason: string) => void;
  /** Called with a request to finish that was made before the node subscribed. */
  readonly onFinishRequested: (to: RequestId, name: string, token: Version) => void;
  /** Called when a subscription begins. Earlier messages are lost. */
  readonly onSubscribed: () => void;
  readonly onIdle: () => void;
}

interface UnsubscribedHolder {
  readonly to: RequestId;
  readonly grants: readonly GrantedLock[];
  readonly sinceMs: number;
}

/**
 * Decides when a node listens to its store. A subscription can cost a connection, and a watch for ended sessions costs polls. So
 * the node watches only while it has sessions, and subscribes only once a request waits, or holds a lock for more than a moment.
 */
export class Listening {
  readonly #options: ListeningOptions;
  /** The requests that hold locks while the node has no subscription, oldest first. */
  readonly #unsubscribedHolders = new TransientMap<string, UnsubscribedHolder>();
  #unsubscribe: (() => void) | undefined;
  #stopWatching: (() => void) | undefined;
  #subscribeTimer: Timer | undefined;
  #idleTimer: Timer | undefined;
  #isClosed = false;

  constructor(options: ListeningOptions) {
    this.#options = options;
    if (!options.always) return;
    this.subscribe();
    this.#watch(true);
  }

  /** Call this before a session opens, and when one has begun or ended. */
  sessionsChanged(): void {
    if (this.#options.always || this.#isClosed) return;
    if (this.#stopWatching === undefined) this.#watch(true);
    this.#idleTimer?.cancel();
    const stopIfIdle = () => {
      if (!this.#options.hasSessions()) this.#stop();
    };
    this.#idleTimer = this.#options.clock.setTimer(IDLE_MS, stopIfIdle, { keepProcess: false });
  }

  /** While a request waits, the engine must report ended sessions promptly. */
  waitingChanged(isWaiting: boolean): void {
    if (isWaiting || this.#stopWatching !== undefined) this.#watch(!isWaiting);
  }

  granted(to: KeyedRequest, grants: readonly GrantedLock[]): void {
    if (this.#unsubscribe !== undefined || this.#isClosed) return;
    this.#unsubscribedHolders.set(keyOf(to), { to, grants, sinceMs: this.#options.clock.monotonicMs() });
    if (this.#subscribeTimer === undefined) this.#subscribeAfter(SUBSCRIBE_AFTER_MS);
  }

  /** Call this when a request begins to give up all its locks. */
  leaves(id: KeyedRequest, names: readonly string[]): void {
    const key = keyOf(id);
    if (this.#unsubscribedHolders.get(key)?.grants.every(({ name }) => names.includes(name)))
      this.#unsubscribedHolders.delete(key);
  }

  sessionEnded(session: string): void {
    for (const [key, { to }] of [...this.#unsubscribedHolders])
      if (to.session === session) this.#unsubscribedHolders.delete(key);
    this.sessionsChanged();
  }

  /** Subscribes immediately if a lock is held. Call this before the node itself sends a message to a holder. */
  subscribeForHolders(): void {
    if (this.#unsubscribedHolders.size > 0) this.subscribe();
  }

  subscribe(): void {
    if (this.#unsubscribe !== undefined || this.#isClosed) return;
    const { engine, inbox, onMessage, onSubscribed } = this.#options;
    this.#unsubscribe = unlessClosed(() => engine.subscribe(inbox, onMessage));
    onSubscribed();
    // Restart the idle timer, because the session may have ended while its request was in flight.
    this.sessionsChanged();
    // If this fails, the next renewal shows that a lock is gone.
    if (this.#unsubscribedHolders.size > 0)
      this.#catchUp([...this.#unsubscribedHolders.values()]).catch(() => {});
    this.#unsubscribedHolders.clear();
  }

  close(): void {
    this.#isClosed = true;
    this.#stop();
  }

  #subscribeAfter(delayMs: number): void {
    const { clock } = this.#options;
    const check = () => {
      this.#subscribeTimer = undefined;
      const [oldest] = this.#unsubscribedHolders.values();
      if (oldest === undefined) return;
      const leftMs = oldest.sinceMs + SUBSCRIBE_AFTER_MS - clock.monotonicMs();
      if (leftMs > 0) this.#subscribeAfter(Math.ceil(leftMs));
      else this.subscribe();
    };
    this.#subscribeTimer = clock.setTimer(delayMs, check, { keepProcess: false });
  }

  /** Reads from the store what the missed messages would have told these holders. */
  async #catchUp(holders: readonly UnsubscribedHolder[]): Promise<void> {
    const { engine, onBroken, onFinishRequested } = this.#options;
    const held = holders.flatMap(({ to, grants }) =>
      grants.map(({ name, token, slot }) => ({ to, name, token, key: breakKey(name, token, slot) })),
    );
    await inHalves(held, async (some) => {
      const { entries } = await engine.read({
        keys: [...new Set(some.flatMap(({ to, key }) => [key, keyOf(to)]))],
        ranges: [],
      });
      for (const { to, name, token, key } of some) {
        const own = entries.get(keyOf(to));
        if (own !== undefined && decodeRequest(own.key, own.value, own.version).finishRequested === true)
          onFinishRequested(to, name, token);
        const entry = entries.get(key);
        if (entry !== undefined) onBroken(to, name, decodeBreak(key, entry.value).reason);
      }
      return [];
    });
  }

  #watch(lazy: boolean): void {
    if (this.#isClosed) return;
    const { engine, onEnded } = this.#options;
    const stop = this.#stopWatching;
    this.#stopWatching = unlessClosed(() => engine.watchEndings(onEnded, { lazy }));
    stop?.();
  }

  #stop(): void {
    this.#idleTimer?.cancel();
    this.#subscribeTimer?.cancel();
    this.#unsubscribe?.();
    this.#stopWatching?.();
    this.#subscribeTimer = this.#unsubscribe = this.#stopWatching = undefined;
    this.#unsubscribedHolders.clear();
    this.#options.onIdle();
  }
}

/** Starts listening, unless the engine is already closed and so has nothing to report. */
function unlessClosed(start: () => () => void): (() => void) | undefined {
  try {
    return start();
  } catch (error) {
    if (error instanceof ClosedError) return undefined;
    throw error;
  }
}

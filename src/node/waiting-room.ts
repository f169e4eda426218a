import { TransientMap } from '../collections/transient-map.ts';
import {
  type AcquireCommand,
  type Grant,
  type KeyedRequest,
  keyOf,
  type Notification,
  type RequestId,
} from '../core/commands.ts';
import { lockKey, waitPrefix } from '../core/names.ts';
import { decodeLock, decodeRequest, decodeWaiter } from '../core/records.ts';
import type { Engine } from '../engines/engine.ts';
import { missesMessages } from '../engines/inboxes.ts';
import { StoreCorruptError } from '../errors/index.ts';
import type { Clock, Timer } from '../runtime/clock.ts';
import { QuickPolls } from './quick-polls.ts';
import { inHalves } from './reading.ts';

/** How many waiting requests each poll looks up in the store. The rest follow in later polls. */
const REQUESTS_PER_POLL = 16;

export interface WaitingRoomOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  /** How often the node asks the store about waiting requests, in ms. This finds grants whose message was lost. */
  readonly pollMs: number;
  /** While nothing happens, the poll interval doubles up to this, in ms. */
  readonly maxPollMs: number;
  /** Called with `true` when the first request begins to wait, and with `false` some time after the last one has stopped. */
  readonly onWaiting: (waiting: boolean) => void;
  /** Called if a waiting request may have got its lock, or can get it now. The function must repeat the acquire. */
  readonly onClaim: (waiter: AcquireCommand) => void;
  readonly onGranted: (to: RequestId, grants: readonly Grant[]) => void;
  /** Called if a waiting request was granted its lock and then force-released, before this node learned of the grant. */
  readonly onBroken: (waiter: AcquireCommand) => void;
}

/** A question to the store: who holds a lock and who waits for it, or in which state a request is. */
type Lookup = { readonly lock: string } | { readonly request: string };

/**
 * The requests that wait for locks at this node. Messages tell the node when a request gets its lock. Messages can be lost, so
 * the node also asks the store from time to time.
 */
export class WaitingRoom {
  readonly #options: WaitingRoomOptions;
  readonly #waiters = new TransientMap<string, AcquireCommand>();
  /** The keys of the requests that wait in a queue, by session. */
  readonly #bySession = new Map<string, Set<string>>();
  /** The waiters for which the store has responded "queued". */
  readonly #queued = new WeakSet<AcquireCommand>();
  readonly #quickPolls: QuickPolls;
  #timer: Timer | undefined;
  #pollDelayMs = 0;
  #mayHaveMissedGrant = false;

  constructor(options: WaitingRoomOptions) {
    this.#options = options;
    this.#quickPolls = new QuickPolls(options);
  }

  /** Call this before you send an acquire that may have to wait. The grant can arrive before the response "queued". */
  expect(waiter: AcquireCommand): void {
    const key = keyOf(waiter);
    this.#waiters.set(key, waiter);
    const keys = this.#bySession.get(waiter.session);
    if (keys === undefined) this.#bySession.set(waiter.session, new Set([key]));
    else keys.add(key);
  }

  queued(waiter: AcquireCommand, ahead: number): void {
    const { pollMs, onWaiting } = this.#options;
    if (!this.#waiters.has(keyOf(waiter))) return;
    this.#queued.add(waiter);
    this.#quickPolls.add(waiter, ahead);
    const isFirst = this.#timer === undefined;
    if (!isFirst && this.#pollDelayMs === pollMs) return;
    this.#schedulePoll(pollMs);
    if (isFirst) onWaiting(true);
    if (!this.#mayHaveMissedGrant) return;
    this.#mayHaveMissedGrant = false;
    void this.pollNow();
  }

  /**
   * Call this when the node subscribes to its messages. An acquire that is in flight may already have joined its queue and got
   * the lock, so the next request that is queued polls immediately.
   */
  noteSubscribed(): void {
    this.#mayHaveMissedGrant = this.#bySession.size > 0;
  }

  find(id: KeyedRequest): AcquireCommand | undefined {
    return this.#waiters.get(keyOf(id));
  }

  remove(id: KeyedRequest): void {
    const key = keyOf(id);
    this.#forget(key);
    const keys = this.#bySession.get(id.session);
    if (keys?.delete(key) && keys.size === 0) this.#bySession.delete(id.session);
  }

  /** Removes a waiting request, unless the client has repeated it since. */
  removeUnlessAskedAgain(waiter: AcquireCommand): void {
    if (this.#waiters.get(keyOf(waiter)) === waiter) this.remove(waiter);
  }

  removeSession(session: string): void {
    for (const key of this.#bySession.get(session) ?? []) this.#forget(key);
    this.#bySession.delete(session);
  }

  notify(notification: Notification): void {
    if (notification.kind === 'broken' || notification.kind === 'finish') return;
    const { to, kind } = notification;
    const waiter = this.#waiters.get(keyOf(to));
    if (waiter === undefined) return;
    if (kind === 'granted') this.#options.onGranted(to, notification.grants);
    else if (kind === 'claim') this.#options.onClaim(waiter);
    else this.remove(to);
  }

  /** Forgets all requests, and stops polling until the next one waits. */
  clear(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#waiters.clear();
    this.#bySession.clear();
    this.#quickPolls.clear();
  }

  #forget(key: string): void {
    const waiter = this.#waiters.get(key);
    if (waiter !== undefined) this.#quickPolls.remove(waiter);
    this.#waiters.delete(key);
  }

  #schedulePoll(delayMs: number): void {
    this.#pollDelayMs = delayMs;
    this.#timer?.cancel();
    this.#timer = this.#options.clock.setTimer(delayMs, () => void this.#pollAndReschedule(), {
      keepProcess: false,
    });
  }

  async #pollAndReschedule(): Promise<void> {
    const armed = this.#timer;
    if (this.#bySession.size > 0) await this.pollNow();
    if (this.#timer !== armed) return;
    this.#timer = undefined;
    if (this.#bySession.size > 0) this.#schedulePoll(this.#nextPollDelayMs());
    else this.#options.onWaiting(false);
  }

  /**
   * Backs off, unless some waiter has to claim its locks itself. If its notification is lost, only the poll wakes such a
   * waiter, whereas the others also find their grant at the next renewal.
   */
  #nextPollDelayMs(): number {
    const { pollMs, maxPollMs } = this.#options;
    for (const { barging, locks } of this.#waiters.values())
      if (barging || locks.length > 1 || locks[0]?.tick !== undefined) return pollMs;
    return Math.min(2 * this.#pollDelayMs, maxPollMs);
  }

  /** Polls the store for the state of the waiting requests. Never rejects. */
  async pollNow(): Promise<void> {
    const locks = new Set<string>();
    for (const waiter of this.#waiters.values()) for (const { name } of waiter.locks) locks.add(name);
    const requests = [...this.#waiters.keys()].slice(0, REQUESTS_PER_POLL);
    const lookups = [...[...locks].map((lock) => ({ lock })), ...requests.map((request) => ({ request }))];
    try {
      const due = new Set(await inHalves(lookups, (some) => this.#findClaimable(some)));
      for (const key of due) {
        const waiter = this.#waiters.get(key);
        if (waiter !== undefined) this.#options.onClaim(waiter);
      }
    } catch {
      // The store cannot be reached. Ask again next time.
    }
    if (missesMessages(this.#options.engine)) this.#watchQueued();
  }

  /** The first requests are queued before the engine knows that it misses messages, so the quick polls don't have them yet. */
  #watchQueued(): void {
    for (const keys of this.#bySession.values())
      for (const key of keys) {
        const waiter = this.#waiters.get(key);
        if (waiter !== undefined && this.#queued.has(waiter)) this.#quickPolls.add(waiter, 0);
      }
  }

  /** Returns the requests that hold these locks or are first in a queue. They may have missed a message about that. */
  async #findClaimable(lookups: readonly Lookup[]): Promise<string[]> {
    const names = lookups.flatMap((each) => ('lock' in each ? [each.lock] : []));
    const requests = lookups.flatMap((each) => ('request' in each ? [each.request] : []));
    const { entries, ranges } = await this.#options.engine.read({
      keys: [...names.map(lockKey), ...requests],
      ranges: names.map((name) => ({ prefix: waitPrefix(name), limit: 1 })),
    });
    for (const key of requests) {
      const entry = entries.get(key);
      this.#removeIfDone(key, entry && unlessCorrupt(() => decodeRequest(key, entry.value, entry.version)));
    }
    return names.flatMap((name, i) => {
      const entry = entries.get(lockKey(name));
      const first = ranges[i]?.[0];
      const lock = entry && unlessCorrupt(() => decodeLock(entry.key, entry.value, entry.version));
      const waiter = first && unlessCorrupt(() => decodeWaiter(first.key, first.value));
      this.#quickPolls.noteHolders(name, lock?.holders ?? []);
      return [...(lock?.holders ?? []), ...(waiter === undefined ? [] : [waiter])].map(keyOf);
    });
  }

  /** Removes a waiting request if its record in the store says that the request is over. */
  #removeIfDone(
    key: string,
    record: { readonly state: string; readonly how: string | null } | undefined,
  ): void {
    const waiter = this.#waiters.get(key);
    if (waiter === undefined) return;
    if (record?.state === 'done' && record.how === 'broken') this.#options.onBroken(waiter);
    if (record?.state === 'done') this.remove(waiter);
    // Move the request to the end of the map, so that the node looks up other requests next time.
    else if (this.#waiters.delete(key)) this.#waiters.set(key, waiter);
  }
}

/** Returns `undefined` for a corrupt record, so that it blocks no other request. The command that needs it reports the error. */
function unlessCorrupt<T>(decode: () => T): T | undefined {
  try {
    return decode();
  } catch (error) {
    if (error instanceof StoreCorruptError) return undefined;
    throw error;
  }
}

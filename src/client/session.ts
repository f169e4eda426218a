import { type Timer, within } from '../clock.ts';
import { highestToken } from '../core/holders.ts';
import { type PawlError, RequestFinishedError, SessionEndedError } from '../errors.ts';
import type { StoredRequest } from '../protocol/calls.ts';
import type { SessionEvent } from '../protocol/messages.ts';
import { tickErrorOf } from '../protocol/ticks.ts';
import { TransientMap } from '../transient-map.ts';
import { elapsedMs, type Moment, now } from './deadline.ts';
import type { ClientContext, Request } from './request.ts';
import { answerOf } from './settle.ts';

/** The longest time between two checks of the clocks, in ms. So the client soon notices if the machine slept. */
const LONGEST_TICK_MS = 1000;
/** The maximum number of renewals that wait for an answer at the same time. */
const MOST_RENEWALS = 3;
/**
 * The maximum number of finished requests with ids of the user that the store remembers for one session. Each renewal reads them.
 */
const MOST_REMEMBERED = 1000;
/** How long closing a session waits for the store, in ms. */
export const CLOSE_PATIENCE_MS = 5000;

/**
 * A session shows the store that this client is alive. All leases with the same TTL share a session, so one renewal is enough for
 * all of them (C2). The TTL counts from the moment when the client sent the last successful renewal, not from the answer (C1).
 */
export class ClientSession {
  readonly id: string;
  readonly ttlMs: number;
  readonly #context: ClientContext;
  readonly #onOver: () => void;
  /** All requests that wait for a lock, hold a lock or release a lock. */
  readonly #requests = new TransientMap<string, Request>();
  /** Requests that the client could not cancel. The next renewal comes soon and shows whether they are still in the store. */
  readonly #owed = new Set<string>();
  readonly #freshWaits = new Set<() => void>();
  readonly #unlisten: () => void;
  /** When the client sent the last successful renewal. The TTL counts from then. */
  #renewedAt: Moment;
  #triedAt: Moment;
  #underWay = 0;
  #remembered = 0;
  #timer: Timer | undefined;
  #lastFailure: unknown;
  #ended: PawlError | undefined;

  /**
   * @param openedAt a moment before the client asked the store to open the session
   * @param onOver called once, when the session has ended or was closed
   */
  constructor(id: string, ttlMs: number, openedAt: Moment, context: ClientContext, onOver: () => void) {
    this.id = id;
    this.ttlMs = ttlMs;
    this.#context = context;
    this.#onOver = onOver;
    this.#renewedAt = openedAt;
    this.#triedAt = openedAt;
    this.#unlisten = context.service.listen(
      id,
      (event) => this.#hear(event),
      () => this.#askAgain(),
    );
    this.#arm();
  }

  get remainingMs(): number {
    if (this.#ended !== undefined) return 0;
    return Math.max(0, this.ttlMs - elapsedMs(this.#context.clock, this.#renewedAt));
  }

  /** Why the session has ended. `undefined` if it has not. */
  get ended(): PawlError | undefined {
    return this.#ended;
  }

  /** Whether more than half of the TTL is left, so that a new lease can start. */
  get fresh(): boolean {
    return this.remainingMs > this.ttlMs / 2;
  }

  /** Whether a new lease can begin in this session. Otherwise the client opens another session. */
  get hasRoom(): boolean {
    return this.fresh && this.#remembered < MOST_REMEMBERED;
  }

  find(requestId: string): Request | undefined {
    return this.#requests.get(requestId);
  }

  /** Adds a request. If the last renewal is too old, renews the session, so that the new lease has nearly its whole TTL. */
  add(request: Request): void {
    this.#requests.set(request.id.request, request);
    const nowMs = this.#context.clock.monotonicMs();
    const { ttlMs } = this;
    if (nowMs - this.#renewedAt.monotonicMs > ttlMs / 6 && nowMs - this.#triedAt.monotonicMs > ttlMs / 12)
      void this.#renew();
  }

  /** Removes a request from the client's list. If it is still in the store, the client cancels it after the next renewal. */
  remove(request: Request): void {
    if (this.#requests.delete(request.id.request) && !request.forget) this.#remembered += 1;
  }

  /**
   * Waits until more than half of the TTL is left. Renews the session if necessary.
   *
   * @throws the reason why the session ended, if it did
   */
  async untilFresh(): Promise<void> {
    while (!this.fresh) {
      this.checkDeadline();
      if (this.#ended !== undefined) throw this.#ended;
      const renewed = new Promise<void>((resolve) => this.#freshWaits.add(resolve));
      void this.#renew();
      await renewed;
    }
  }

  checkDeadline(): void {
    if (this.#ended === undefined && this.remainingMs === 0)
      this.end(`no renewal succeeded within its TTL of ${this.ttlMs} ms`, this.#lastFailure);
  }

  /** Ends the session: all its leases are lost, and its waiting requests fail. */
  end(reason: string, cause?: unknown): void {
    if (this.#ended !== undefined) return;
    const requests = this.#stop(new SessionEndedError(reason));
    for (const request of requests) request.lost(`its session ended: ${reason}`, cause);
  }

  /**
   * Releases all locks of the session and ends it. Waits up to 5 s for the store. If there is no answer, the session expires by
   * itself.
   *
   * @param reason why the session is closed. Waiting requests fail with this error, and the signals of the leases abort with it.
   */
  async close(reason: PawlError): Promise<void> {
    if (this.#ended !== undefined) return;
    const requests = this.#stop(reason);
    const { clock, service } = this.#context;
    const closed = answerOf(clock, () => service.ask({ method: 'closeSession', session: this.id }));
    const closing = within(clock, CLOSE_PATIENCE_MS, closed).catch(leaveToExpiry);
    for (const request of requests) {
      if (!request.inForce) continue;
      request.leaving = closing;
      request.ended('released');
      request.stop(reason);
    }
    await closing;
  }

  /** Stops the renewals and lets all waiting requests fail. Returns all requests of the session. */
  #stop(reason: PawlError): Request[] {
    this.#ended = reason;
    this.#timer?.cancel();
    this.#unlisten();
    this.#onOver();
    const requests = [...this.#requests.values()];
    this.#requests.clear();
    for (const request of requests) request.fail(reason);
    this.#wakeFreshWaits();
    return requests;
  }

  #wakeFreshWaits(): void {
    for (const wake of this.#freshWaits) wake();
    this.#freshWaits.clear();
  }

  /** Sets the timer for the next renewal or the next check of the clocks. */
  #arm(): void {
    const sinceMs = elapsedMs(this.#context.clock, this.#renewedAt);
    const { ttlMs } = this;
    const nextStopMs = sinceMs < ttlMs / 2 ? ttlMs / 2 - sinceMs : ttlMs - sinceMs;
    const delayMs = Math.max(0, Math.min(this.#renewalDueInMs(), nextStopMs, LONGEST_TICK_MS));
    this.#timer?.cancel();
    this.#timer = this.#context.clock.setTimer(Math.ceil(delayMs), () => this.#tick(), {
      keepProcess: false,
    });
  }

  /**
   * In how many ms the next renewal is due. Normally the client renews after a third of the TTL (C2). While a request waits for a
   * lock, the client renews after a sixth, so that the new lease has nearly its whole TTL. If a renewal failed or a request could
   * not be cancelled, the client tries again after a twelfth.
   */
  #renewalDueInMs(): number {
    const { clock } = this.#context;
    const isAwaited = [...this.#requests.values()].some((request) => request.isQueued);
    const afterMs = this.#owed.size > 0 ? 0 : this.ttlMs / (isAwaited ? 6 : 3);
    const dueInMs = afterMs - elapsedMs(clock, this.#renewedAt);
    return Math.max(dueInMs, this.ttlMs / 12 - elapsedMs(clock, this.#triedAt));
  }

  #tick(): void {
    this.checkDeadline();
    if (this.#ended !== undefined) return;
    const sinceMs = elapsedMs(this.#context.clock, this.#renewedAt);
    if (sinceMs >= this.ttlMs / 2)
      for (const request of this.#requests.values()) request.endangered(sinceMs, this.#lastFailure);
    if (this.#renewalDueInMs() <= 0) {
      if (this.#requests.size === 0) {
        void this.close(new SessionEndedError('no request used it'));
        return;
      }
      void this.#renew();
    }
    if (this.#ended === undefined) this.#arm();
  }

  async #renew(): Promise<void> {
    const { service, clock, announcer } = this.#context;
    const sentAt = now(clock);
    this.#triedAt = sentAt;
    if (this.#underWay >= MOST_RENEWALS) return;
    this.#underWay += 1;
    try {
      const all = [...this.#requests.values()];
      const [granted, queued] = [all.filter((each) => each.isGranted), all.filter((each) => each.isQueued)];
      const { alive, requests } = await service.ask({ method: 'keepAlive', session: this.id });
      if (this.#ended !== undefined) return;
      if (!alive) {
        this.end('the engine ended it');
        return;
      }
      if (sentAt.monotonicMs >= this.#renewedAt.monotonicMs) this.#renewedAt = sentAt;
      this.checkDeadline();
      if (this.#ended !== undefined) return;
      this.#owed.clear();
      this.#arm();
      this.#wakeFreshWaits();
      this.#reconcile(granted, queued, requests);
    } catch (error) {
      this.#lastFailure = error;
      if (this.#ended === undefined) announcer.emit('renewFailed', { ttlMs: this.ttlMs, error });
    } finally {
      this.#underWay -= 1;
    }
  }

  /**
   * Compares the client's requests with those in the store. If the store does not have a lease, the lease is lost. If the store
   * does not have a waiting request, the client sends the request again. If the store has a request that the client does not
   * know, the client cancels that request.
   *
   * @param granted the requests that had their locks before the store was asked
   * @param queued the requests that waited before the store was asked
   */
  #reconcile(
    granted: readonly Request[],
    queued: readonly Request[],
    requests: readonly StoredRequest[],
  ): void {
    const stored = new Map(requests.map((each) => [each.request, each]));
    for (const request of granted) {
      const { state, locks, token } = stored.get(request.id.request) ?? { state: 'missing', locks: [] };
      const gone = request.grants.find(({ name }) => state !== 'held' || !locks.includes(name));
      if (gone !== undefined) this.#loseAlone(request, `the engine says that "${gone.name}" is not held`);
      else if (token !== highestToken(request.grants))
        this.#loseAlone(request, 'the engine granted it again, so another client may have held it meanwhile');
    }
    // The store does not list these requests as waiting. They lost their place, or a message was lost. Send them again.
    for (const request of queued)
      if (request.isQueued && stored.get(request.id.request)?.state !== 'waiting') request.ask();
    for (const { request, locks } of requests)
      if (!this.#requests.has(request)) void this.giveBack(request, locks, true);
  }

  /** Cancels a request in the store, then removes it from the client's list. */
  takeBack(request: Request): void {
    request.leaving = this.giveBack(request.id.request, request.names).finally(() => this.remove(request));
  }

  /**
   * Cancels a request in the store: the request leaves the queue or releases its locks. If this fails, the client tries again
   * after the next renewal.
   *
   * @param isOrphaned true if the client did not know the request
   */
  async giveBack(requestId: string, names: readonly string[], isOrphaned = false): Promise<void> {
    if (this.#ended !== undefined) return;
    const { service, announcer } = this.#context;
    try {
      const id = { session: this.id, request: requestId };
      const { was } = await service.ask({ method: 'cancel', ...id, names, orphaned: isOrphaned });
      if (isOrphaned && was !== 'nothing') announcer.emit('orphaned', { names, requestId });
    } catch {
      this.#owed.add(requestId);
      if (this.#ended === undefined) this.#arm();
    }
  }

  /** Whether the store may still have this request, because the client could not cancel it. */
  owes(requestId: string): boolean {
    return this.#owed.has(requestId);
  }

  /** Sends all waiting requests again, because a message about a grant may have been lost with the connection. */
  #askAgain(): void {
    for (const request of this.#requests.values()) if (request.isQueued) request.ask();
  }

  #hear(event: SessionEvent): void {
    const request = this.#requests.get(event.request);
    if (event.kind === 'granted') {
      // If the user has used this request id before, the event may be about the earlier request. So ask for the present state.
      if (request?.forget === true) request.granted(event.grants);
      else if (request?.isWaiting) request.ask();
    } else if (event.kind === 'tickDone') request?.refused(tickErrorOf(request.names[0] ?? '', event));
    else if (request !== undefined) {
      request.fail(new RequestFinishedError(event.request, 'broken'));
      this.#loseAlone(request, `it was broken (${event.reason})`);
    }
  }

  /** Ends one lease that was lost. The session and its other leases continue. */
  #loseAlone(request: Request, reason: string): void {
    if (request.isGranted && !request.isHeld) request.forgetGrant();
    // If a release is running, its answer will show whether the lock was lost.
    if (!request.isHeld) return;
    request.lost(reason);
    this.takeBack(request);
  }
}

function leaveToExpiry(): void {}

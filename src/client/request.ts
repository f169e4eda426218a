import { randomBytes } from 'node:crypto';
import { withResolvers } from '../builtins.ts';
import type { Clock } from '../clock.ts';
import type { RequestId } from '../core/commands.ts';
import { LeaseAtRiskError, LeaseLostError, NotHeldError, type PawlError } from '../errors.ts';
import type { GrantedLock, LockService } from '../protocol/service.ts';
import { TRACEPARENT } from '../protocol/tracer.ts';
import type { Announcer } from './events.ts';
import type { CheckedSettings } from './options.ts';
import type { ClientSession } from './session.ts';

/** The beginning of all request ids that this process makes. A random text, so that users do not choose the same ids. */
const IDS = randomBytes(6).toString('hex');
let lastId = 0;

export function newRequestId(): string {
  lastId += 1;
  return `${IDS}-${lastId}`;
}

export interface ClientContext {
  readonly service: LockService;
  readonly clock: Clock;
  readonly announcer: Announcer;
}

/**
 * `held`: the lease is valid. `atRisk`: the lease is valid, but was not renewed for half the TTL, so your work must stop.
 * `releasing`: the release has no answer yet. The other states are final.
 */
export type LeaseState = 'held' | 'atRisk' | 'releasing' | 'released' | 'exported' | 'lost';

/**
 * A request for one or more locks. It begins as an acquire. When the locks are granted, it becomes a lease. The client's session
 * lists the request until it is cancelled or its locks are released.
 */
export abstract class Request {
  readonly context: ClientContext;
  readonly session: ClientSession;
  readonly id: RequestId & { readonly traceparent: string | undefined };
  readonly settings: CheckedSettings;
  /** True if the user did not choose the request id. Then nobody repeats the request, and the store can forget it. */
  readonly forget: boolean;
  grants: readonly GrantedLock[] = [];
  /** For a scheduled job: the time of the run that is now done, in ms since 1970. Sent to the store with the release. */
  doneTickMs: number | undefined;
  /** Set while the locks are being released. Settles when the release is confirmed, or when the store does not answer in time. */
  leaving: Promise<unknown> | undefined;
  #state: 'asked' | 'queued' | 'failed' | LeaseState = 'asked';
  readonly #result = withResolvers<void>();
  #grantedAtMs = 0;
  /** Only created when somebody reads `signal`, because most leases do not need it. */
  #abort: AbortController | undefined;
  #abortReason: PawlError | undefined;
  #loss: LeaseLostError | undefined;

  constructor(
    context: ClientContext,
    session: ClientSession,
    request: string,
    settings: CheckedSettings,
    forget: boolean,
  ) {
    this.context = context;
    this.session = session;
    this.id = { session: session.id, request, traceparent: settings.owner[TRACEPARENT] };
    this.settings = settings;
    this.forget = forget;
  }

  abstract get names(): readonly string[];

  abstract get isPermit(): boolean;

  /** Sends the request to the lock service. A request that is sent again gets the same grant, or keeps its place in the queue. */
  abstract ask(): void;

  /** Resolves when the client holds the locks and more than half of the TTL is left. */
  get result(): Promise<void> {
    return this.#result.promise;
  }

  /** True if the request surely has no lock and no place in a queue. */
  protected leftNothing = false;

  /** Adds the request to the session first, so that the client knows the request when the grant arrives. */
  start(): void {
    const { ended } = this.session;
    if (ended !== undefined) {
      this.leftNothing = true;
      this.fail(ended);
      return;
    }
    this.session.add(this);
    this.ask();
  }

  /** Called when the locks are granted. Can be called twice, because the answer and an event can report the same grant. */
  granted(grants: readonly GrantedLock[]): void {
    if (!this.isWaiting || this.grants.length > 0) return;
    this.grants = grants;
    if (this.session.fresh) this.#hold();
    else
      this.session.untilFresh().then(
        () => this.#hold(),
        (error) => this.fail(error),
      );
  }

  /** Sends the request again, because the store lost the grant before the lease began. */
  forgetGrant(): void {
    this.grants = [];
    this.ask();
  }

  #hold(): void {
    if (!this.isWaiting || this.grants.length === 0) return;
    this.#state = 'held';
    this.#grantedAtMs = this.context.clock.monotonicMs();
    this.stopWaiting();
    this.#result.resolve();
  }

  /** Ends the acquire with an error. If the store may have granted the locks, they are released (S6). */
  fail(error: unknown): void {
    if (!this.isWaiting) return;
    this.#state = 'failed';
    this.stopWaiting();
    if (this.leftNothing) this.session.remove(this);
    else this.session.takeBack(this);
    this.reject(error);
  }

  /** Ends the acquire with an error, because the store has refused it. */
  refused(error: PawlError): void {
    this.leftNothing = true;
    this.fail(error);
  }

  /** Stops the timers of the acquire. Called when the locks are granted or the acquire has failed. */
  protected abstract stopWaiting(): void;

  protected reject(error: unknown): void {
    this.#result.reject(error);
  }

  /** Notes that the request waits in a queue. Returns `false` if this was known before. */
  protected queue(): boolean {
    if (this.#state !== 'asked') return false;
    this.#state = 'queued';
    return true;
  }

  /** Whether the acquire has neither succeeded nor failed yet. */
  get isWaiting(): boolean {
    return this.#state === 'asked' || this.#state === 'queued';
  }

  get isQueued(): boolean {
    return this.#state === 'queued' && this.grants.length === 0;
  }

  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      makePunctual(this.#abort.signal, () => this.state);
      if (this.#abortReason !== undefined) this.#abort.abort(this.#abortReason);
    }
    return this.#abort.signal;
  }

  /** Checks first whether the TTL is over, because the timer for this may be late. */
  get state(): LeaseState {
    if (this.inForce) this.session.checkDeadline();
    return this.#state as LeaseState;
  }

  /** Whether the client still has the lease, also while a release is running. Does not check whether the TTL is over. */
  get inForce(): boolean {
    return this.isHeld || this.#state === 'releasing';
  }

  /** Whether the client has the lease and has not begun to release it. */
  get isHeld(): boolean {
    return this.#state === 'held' || this.#state === 'atRisk';
  }

  /** Whether the store has granted the locks and the client has not begun to release them. */
  get isGranted(): boolean {
    return this.isHeld || (this.isWaiting && this.grants.length > 0);
  }

  /** The first lock of this request. Most requests have only one. */
  get first(): GrantedLock {
    const [first] = this.grants;
    if (first === undefined) throw new NotHeldError('', 'no lock was granted');
    return first;
  }

  get loss(): LeaseLostError | undefined {
    return this.#loss;
  }

  /**
   * Throws an error if the client does not hold the locks any more.
   *
   * @throws LeaseLostError after the TTL or if the lock was taken away; NotHeldError after the release
   */
  assertHeld(): void {
    const { state } = this;
    if (state === 'held' || state === 'atRisk') return;
    const how = state === 'releasing' ? 'released' : state;
    throw this.#loss ?? new NotHeldError(this.first.name, `the lease was ${how}`);
  }

  /** Aborts the signal of the lease, because no renewal succeeded for half the TTL (C3). */
  endangered(sinceMs: number, cause: unknown): void {
    if (this.#state !== 'held') return;
    this.#state = 'atRisk';
    const { name, token } = this.first;
    const error = new LeaseAtRiskError(name, token, sinceMs, this.session.ttlMs, { cause });
    this.stop(error);
    for (const grant of this.grants)
      this.context.announcer.emit('atRisk', { name: grant.name, token: grant.token, error });
  }

  /** Ends the lease because it was lost. Changes the state first, so that listeners see the new state. */
  lost(reason: string, cause?: unknown): void {
    if (!this.inForce) return;
    this.#state = 'lost';
    const { name, token } = this.first;
    const error = new LeaseLostError(name, token, reason, { cause });
    this.#loss = error;
    this.stop(error);
    for (const grant of this.grants)
      this.context.announcer.emit('lost', { name: grant.name, token: grant.token, error });
  }

  /**
   * Marks the lease as being released.
   *
   * @throws LeaseLostError or NotHeldError if the client does not have the lease any more
   */
  startRelease(): void {
    this.assertHeld();
    this.#state = 'releasing';
  }

  ended(state: 'released' | 'exported'): void {
    if (!this.inForce) return;
    this.#state = state;
    const { announcer } = this.context;
    if (state === 'exported' || !announcer.hears('released')) return;
    const heldMs = this.context.clock.monotonicMs() - this.#grantedAtMs;
    for (const { name, token } of this.grants) announcer.emit('released', { name, token, heldMs });
  }

  /** Aborts the signal of the lease, so that the work stops. This does not release the lock. */
  stop(reason: PawlError): void {
    this.#abortReason ??= reason;
    this.#abort?.abort(reason);
  }
}

const readAborted = Object.getOwnPropertyDescriptor(AbortSignal.prototype, 'aborted')?.get;

/**
 * Makes a signal check the TTL when somebody reads the signal. While other code blocks the event loop, no timer can abort the
 * signal.
 *
 * @param look aborts the signal if the TTL is over
 */
function makePunctual(signal: AbortSignal, look: () => void): AbortSignal {
  return Object.defineProperties(signal, {
    aborted: {
      get: () => {
        look();
        return readAborted?.call(signal);
      },
    },
    throwIfAborted: {
      value: () => {
        look();
        AbortSignal.prototype.throwIfAborted.call(signal);
      },
    },
  });
}

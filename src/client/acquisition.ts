import { type Timer, within } from '../clock.ts';
import type { AskedLock } from '../core/commands.ts';
import {
  AcquireAbortedError,
  AcquireTimeoutError,
  EngineUnavailableError,
  HeldError,
  isPawlError,
  OutcomeUnknownError,
  type PawlError,
} from '../errors.ts';
import type { AnswerOf } from '../protocol/calls.ts';
import { refusalOf } from '../protocol/errors.ts';
import type { CheckedSettings } from './options.ts';
import { type ClientContext, newRequestId, Request } from './request.ts';
import type { ClientSession } from './session.ts';
import { isWorthARetry, keepAsking, NEVER_MS, OVERTIME_MS, type Question } from './settle.ts';

/** How long an acquire waits for its first answer, in ms. If there is none, the acquire fails with an error (L5). */
const ANSWER_LIMIT_MS = 10_000;

/** One call of `acquire`. Waits until the locks are granted. Fails after a timeout or an abort, or if the session ends. */
export class Acquisition extends Request implements Question<AnswerOf<'acquire'>> {
  readonly locks: readonly AskedLock[];
  /** When the caller stops waiting, in ms of the monotonic clock. `undefined` means never. */
  readonly #untilMs: number | undefined;
  #timer: Timer | undefined;
  #isAsking = false;
  /** Whether to ask again after the answer "queued", because the client got a message meanwhile. */
  #mustAskAgain = false;
  /** True if an attempt got no answer. That attempt may have succeeded. */
  #isUnknown = false;
  /** Whether this acquire was ever in the queue of a lock. */
  wasQueued = false;

  /** @param untilMs when the caller stops waiting, in ms of the monotonic clock. `undefined` means never. */
  constructor(
    context: ClientContext,
    session: ClientSession,
    locks: readonly AskedLock[],
    settings: CheckedSettings,
    untilMs: number | undefined,
  ) {
    super(context, session, settings.requestId ?? newRequestId(), settings, settings.requestId === undefined);
    this.locks = locks;
    this.#untilMs = untilMs;
  }

  get names(): readonly string[] {
    return this.locks.map((lock) => lock.name);
  }

  get isPermit(): boolean {
    return this.locks.some((lock) => lock.permits !== null);
  }

  asksFor(locks: readonly AskedLock[]): boolean {
    return JSON.stringify(locks) === JSON.stringify(this.locks);
  }

  /**
   * Starts the acquire. If it fails, {@link result} rejects with AcquireTimeoutError, AcquireAbortedError, HeldError,
   * SessionEndedError, EngineUnavailableError, OutcomeUnknownError, QueueFullError, LockShapeError, RequestMismatchError or
   * RequestFinishedError.
   */
  override start(): void {
    const { signal } = this.settings;
    const limitMs = Math.min(this.#leftMs, ANSWER_LIMIT_MS);
    this.#timer = this.context.clock.setTimer(limitMs, () => this.#onSilence());
    signal?.addEventListener('abort', this.#onAbort, { once: true });
    // If the signal is already aborted, no request is sent. So nothing has to be released.
    this.leftNothing = signal?.aborted === true;
    if (this.leftNothing) this.#onAbort();
    else super.start();
  }

  protected stopWaiting(): void {
    this.#timer?.cancel();
    this.settings.signal?.removeEventListener('abort', this.#onAbort);
  }

  readonly #onAbort = () => this.fail(new AcquireAbortedError(this.#name, this.settings.signal?.reason));

  /**
   * Tells the caller that the acquire failed. Before that, waits a short time until the store has cancelled the request. After a
   * timeout, the error also says who holds the lock.
   */
  protected override async reject(error: unknown): Promise<void> {
    if (this.leaving === undefined) return super.reject(error);
    const told = this.leaving.then(() =>
      error instanceof AcquireTimeoutError ? this.#withHolders(error) : error,
    );
    super.reject((await within(this.context.clock, OVERTIME_MS, told))?.value ?? error);
  }

  ask(): void {
    this.#mustAskAgain = this.#isAsking;
    if (this.#isAsking) return;
    this.#isAsking = true;
    this.#isUnknown = this.session.owes(this.id.request);
    keepAsking(this.context.clock, this);
  }

  attempt(): Promise<AnswerOf<'acquire'>> {
    const { session, request } = this.id;
    const { wait, owner, lockDelayMs, barging } = this.settings;
    const { locks } = this;
    return this.context.service.ask({
      method: 'acquire',
      session,
      request,
      locks,
      wait,
      owner,
      lockDelayMs,
      barging,
    });
  }

  goOn(error: PawlError, tries: number): boolean {
    // Stays true once an attempt may have succeeded, even if later attempts surely fail.
    this.#isUnknown ||= error.outcome === 'indefinite';
    // A request in a queue always retries, to keep its place. Other requests retry only if an attempt may have succeeded (L5).
    return this.isQueued || (this.isWaiting && this.#isUnknown && isWorthARetry(tries));
  }

  answered(answer: AnswerOf<'acquire'>): void {
    this.#isAsking = false;
    if (!this.isWaiting) {
      if (answer.kind === 'granted' || answer.kind === 'queued') void this.#cancelAgain();
      return;
    }
    if (answer.kind === 'granted') this.granted(answer.grants);
    else if (answer.kind === 'queued') {
      this.#onQueued(answer.ahead);
      if (this.#mustAskAgain && this.isWaiting) this.ask();
    } else {
      this.leftNothing = true;
      if (answer.kind === 'sessionEnded') this.session.end('the engine ended it');
      this.fail(refusalOf(answer, this.id.request));
    }
  }

  failed(error: unknown): void {
    this.#isAsking = false;
    const isUnknown = this.#isUnknown;
    // Only an error with the outcome `definite` proves that this request had no effect in the store.
    this.leftNothing = !isUnknown && !this.wasQueued && isPawlError(error) && error.outcome === 'definite';
    const what = `the acquire of lock "${this.#name}"`;
    this.fail(isUnknown ? new OutcomeUnknownError(what, { cause: error }) : error);
  }

  /** The cancel may have reached the store before this acquire. Then the store now has a request that nobody wants. */
  async #cancelAgain(): Promise<void> {
    const { request } = this.id;
    await Promise.resolve(this.leaving).catch(() => {});
    if (this.session.find(request) === undefined) await this.session.giveBack(request, this.names);
  }

  #onQueued(ahead: number): void {
    // The steps below are only for the first time that the request joins a queue.
    if (!this.queue()) return;
    this.wasQueued = true;
    const { clock, announcer } = this.context;
    const { waitMs = 0, onQueued } = this.settings;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(this.#leftMs, () => this.fail(new AcquireTimeoutError(this.#name, waitMs)));
    onQueued?.();
    if (!this.settings.wait) this.fail(new HeldError(this.#name));
    const requestId = this.id.request;
    for (const name of this.names) announcer.emit('queued', { name, requestId, ahead });
  }

  /** Called if there is no answer in time. This does not mean that another client holds the lock. */
  #onSilence(): void {
    if (this.grants.length > 0 && this.#leftMs > 0) {
      // The locks are granted, and the session must be renewed first. That may take the rest of the wait.
      this.#timer = this.context.clock.setTimer(this.#leftMs, () => this.#onSilence());
      return;
    }
    const waitedMs = Math.min(this.settings.waitMs || ANSWER_LIMIT_MS, ANSWER_LIMIT_MS);
    const said = `The engine has not answered the acquire of lock "${this.#name}" within ${waitedMs} ms.`;
    this.fail(new EngineUnavailableError(`${said} It is being cancelled.`, 'indefinite'));
  }

  /** Returns the same error with the current holders of the lock, if the store names them. */
  async #withHolders({ waitedMs }: AcquireTimeoutError): Promise<AcquireTimeoutError> {
    const state = await this.context.service
      .ask({ method: 'inspect', name: this.#name })
      .catch(() => undefined);
    return new AcquireTimeoutError(this.#name, waitedMs, state?.holders);
  }

  get #leftMs(): number {
    if (this.#untilMs === undefined) return NEVER_MS;
    return Math.max(0, this.#untilMs - this.context.clock.monotonicMs());
  }

  get #name(): string {
    return this.locks[0]?.name ?? '';
  }
}

/** Waits for an acquire. Resolves to `null` if another client holds the lock. */
export async function nullIfHeld<T>(acquiring: Promise<T>): Promise<T | null> {
  try {
    return await acquiring;
  } catch (error) {
    if (error instanceof HeldError) return null;
    throw error;
  }
}

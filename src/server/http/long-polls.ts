import { withResolvers } from '../../builtins.ts';
import type { RequestId } from '../../core/commands.ts';
import type { Engine } from '../../engines/engine.ts';
import { AcquireTimeoutError, OutcomeUnknownError, type PawlError, SessionEndedError } from '../../errors.ts';
import { findGrant } from '../../node/inspection.ts';
import type { AnswerOf, CallOf } from '../../protocol/calls.ts';
import { refusalOf } from '../../protocol/errors.ts';
import type { GrantedLock } from '../../protocol/service.ts';
import { tickErrorOf } from '../../protocol/ticks.ts';
import type { ServerContext } from '../context.ts';
import { checkLimit } from '../limits.ts';
import type { Principal } from '../principal.ts';
import { ServerCall } from '../server-call.ts';
import { endOf } from '../tracing.ts';
import type { Exchange } from './exchange.ts';

/** How long a client has to repeat its acquire after its connection broke, in ms. */
const REPEAT_MS = 1000;

/**
 * Lets clients wait for a lock by HTTP: the request stays open until the client gets the lock.
 *
 * If the connection breaks, the client keeps its place in the queue. It can repeat the acquire with the same ids, at any server.
 * If it does not do so in time, the acquire is cancelled (S6).
 */
export class LongPolls {
  readonly #engine: Engine;
  readonly #context: ServerContext;
  /** For each acquire that waits, a function that ends its newest HTTP request. The key has the session and the request id. */
  readonly #polls = new Map<string, () => void>();

  constructor(engine: Engine, context: ServerContext) {
    this.#engine = engine;
    this.#context = context;
  }

  /**
   * Acquires a lock, and waits for it up to `waitMs`.
   *
   * @param call must name exactly one lock.
   * @throws AcquireTimeoutError, HeldError, and the other errors of an acquire.
   */
  async acquire(
    call: CallOf<'acquire'>,
    waitMs: number,
    principal: Principal,
    exchange: Exchange,
  ): Promise<GrantedLock> {
    const { clock, limits, handler, sessions } = this.#context;
    const name = call.locks[0]?.name ?? '';
    if (call.wait) checkLimit(limits, 'longPolls', this.#polls.size, 'try again later');
    const { promise, resolve, reject } = withResolvers<readonly GrantedLock[]>();
    const { response } = exchange;
    const stop = sessions.subscribe(call.session, {
      heard: (event) => {
        if (event.request !== call.request) return;
        if (event.kind === 'tickDone') reject(tickErrorOf(name, event));
        // If the client has disconnected, ignore the grant. When the time is up, the lock is released.
        if (event.kind !== 'granted' || response.destroyed) return;
        this.#isInForce(call, event.grants).then(
          (isInForce) => {
            if (isInForce) resolve(event.grants);
          },
          (cause) => reject(unknownOutcome(name, cause)),
        );
      },
      ended: () => reject(new SessionEndedError('the engine ended it')),
    });

    const key = `${call.session}/${call.request}`;
    const turnAway = () => reject(unknownOutcome(name));
    // If the client has repeated the acquire, end its earlier HTTP request.
    this.#polls.get(key)?.();
    this.#polls.set(key, turnAway);

    const untilMs = clock.monotonicMs() + waitMs;
    // Only a queued acquire can time out. Before the store answers, nobody knows whether the lock is held.
    let isQueued = false;
    let isTimeUp = false;
    const checkTime = () => {
      if (isQueued && isTimeUp) reject(new AcquireTimeoutError(name, waitMs));
    };
    const timeIsUp = () => {
      isTimeUp = true;
      checkTime();
    };
    let timer = clock.setTimer(waitMs, timeIsUp, { keepProcess: false });
    const onClose = () => {
      timer.cancel();
      const restMs = Math.max(0, untilMs - clock.monotonicMs());
      timer = clock.setTimer(Math.min(restMs, REPEAT_MS), timeIsUp, { keepProcess: false });
    };
    if (call.wait && response.destroyed) onClose();
    else if (call.wait) response.once('close', onClose);

    const reply = (_: ServerCall, result: unknown) => {
      const answer = result as AnswerOf<'acquire'>;
      isQueued = answer.kind === 'queued';
      if (answer.kind === 'granted') resolve(answer.grants);
      else if (answer.kind === 'queued') checkTime();
      else reject(refusalOf(answer, call.request));
    };
    const sender = { reply, refuse: (_: ServerCall, error: unknown) => reject(error) };
    const request = new ServerCall(handler, sender, principal, call, 0, exchange);
    try {
      handler.ask(request);
      const [grant] = await promise;
      if (grant === undefined) throw new Error('a grant without a lock');
      return grant;
    } catch (error) {
      sessions.settle(request, { ...endOf(error), outcome: 'gaveUp' });
      throw error instanceof AcquireTimeoutError ? await this.#giveUp(principal, call, error) : error;
    } finally {
      response.off('close', onClose);
      timer.cancel();
      stop();
      if (this.#polls.get(key) === turnAway) this.#polls.delete(key);
    }
  }

  /**
   * Ends all waiting HTTP requests, because the server stops. The clients keep their places in the queues and can continue at
   * another server. So they get the error that the outcome is unknown.
   */
  close(): void {
    for (const turnAway of [...this.#polls.values()]) turnAway();
  }

  /**
   * Whether the request still has this grant. A message can come late: the request may have been cancelled in the meantime, and
   * the client may have repeated it since.
   */
  async #isInForce({ session, request }: RequestId, [grant]: readonly GrantedLock[]): Promise<boolean> {
    if (grant === undefined) return false;
    const holder = await findGrant(this.#engine, grant.name, request);
    return holder?.session === session && holder.token === grant.token;
  }

  /**
   * Cancels an acquire after its time is up. The request leaves the queue, or releases the lock if it has just got it.
   *
   * @returns the error for the client. It is a timeout with the holders of the lock, or an unknown outcome if the acquire may
   *   still succeed.
   */
  async #giveUp(principal: Principal, id: RequestId, timeout: AcquireTimeoutError): Promise<PawlError> {
    const { lock, waitedMs } = timeout;
    const { handler } = this.#context;
    try {
      if ((await handler.giveUp(id, lock)).was === 'elsewhere') return unknownOutcome(lock);
    } catch (cause) {
      return unknownOutcome(lock, cause);
    }
    const state = await handler.perform(principal, { method: 'inspect', name: lock }).catch(() => undefined);
    return new AcquireTimeoutError(lock, waitedMs, state?.holders);
  }
}

function unknownOutcome(lock: string, cause?: unknown): OutcomeUnknownError {
  return new OutcomeUnknownError(`the acquire of lock "${lock}"`, { cause });
}

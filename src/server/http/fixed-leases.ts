import { randomUUID } from 'node:crypto';
import { repeat, type Timer } from '../../clock.ts';
import type { RequestId } from '../../core/commands.ts';
import type { Engine } from '../../engines/engine.ts';
import { InvalidArgumentError, SessionEndedError } from '../../errors.ts';
import { findGrant } from '../../node/inspection.ts';
import type { CallOf } from '../../protocol/calls.ts';
import type { GrantedLock } from '../../protocol/service.ts';
import type { ServerContext } from '../context.ts';
import { ANYBODY, type Principal } from '../principal.ts';
import type { Exchange } from './exchange.ts';
import type { LongPolls } from './long-polls.ts';

/**
 * The request ids of leases with a fixed end start with this text. If a client releases such a lease, the server also ends its
 * session.
 */
const MARK = 'fixed:';
/** How long a client can repeat a release if the answer was lost, in ms. After this time, the session ends. */
const REPEAT_MS = 10_000;
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;

/** A lease that ends at a fixed time, with the two ids that the client needs to release it. */
export interface FixedLease extends GrantedLock, RequestId {
  /** When the lease ends, in ms since 1970, by the clock of this server. */
  readonly endsAtMs: number;
}

export interface FixedAcquire {
  readonly call: Omit<CallOf<'acquire'>, 'session' | 'request'>;
  /** A new UUID from the client. With it, the client can send the same acquire again if the answer was lost. */
  readonly request: string | undefined;
  readonly ttlMs: number | undefined;
  readonly waitMs: number;
}

/**
 * Leases for clients that have no session. The server opens a session for each lease, and renews it while the client waits for
 * the lock. After the grant, nobody renews the session, so the lease ends at a fixed time.
 */
export class FixedLeases {
  readonly #engine: Engine;
  readonly #context: ServerContext;
  readonly #polls: LongPolls;

  constructor(engine: Engine, context: ServerContext, polls: LongPolls) {
    this.#engine = engine;
    this.#context = context;
    this.#polls = polls;
  }

  /**
   * Acquires a lock for a client without a session. After a failure, the server ends the session that it has opened for the
   * client.
   *
   * @throws InvalidArgumentError, and the errors of {@link LongPolls.acquire}.
   */
  async acquire(
    { call, request: given, ttlMs, waitMs }: FixedAcquire,
    principal: Principal,
    exchange: Exchange,
  ): Promise<FixedLease> {
    const request = given ?? randomUUID();
    // Two clients with the same request id would share a lease. So the id must be a UUID, which no other client has.
    if (!UUID.test(request))
      throw new InvalidArgumentError('request', 'a new UUID, unless there is a session', request);
    if (ttlMs === undefined)
      throw new InvalidArgumentError('ttlMs', 'the duration of the lease, unless there is a session', ttlMs);
    const { handler, clock } = this.#context;
    for (const { name } of call.locks) principal.require('acquire', name);
    const session = await handler.perform(principal, { method: 'openSession', ttlMs }, exchange);
    const id = { session, request: MARK + request };
    const renewals = this.#renew(session, ttlMs);
    try {
      const moved = given && (await this.#movedGrant({ ...call, ...id }, principal, exchange));
      const grant = moved || (await this.#polls.acquire({ ...call, ...id }, waitMs, principal, exchange));
      const endsAtMs = clock.wallMs() + ttlMs;
      const { alive } = await handler.perform(ANYBODY, { method: 'keepAlive', session });
      if (!alive) throw new SessionEndedError('it expired before the answer');
      // The client has disconnected, so it would not release the lock.
      if (exchange.response.destroyed) this.#end(session);
      return { ...grant, ...id, endsAtMs };
    } catch (error) {
      this.#end(session);
      throw error;
    } finally {
      renewals.cancel();
    }
  }

  /** Call this after a client has released a lock. If the lease had a fixed end, the server soon ends the lease's session. */
  released({ session, request }: RequestId): void {
    if (!request.startsWith(MARK)) return;
    this.#context.clock.setTimer(REPEAT_MS, () => this.#end(session), { keepProcess: false });
  }

  /**
   * Used when a client repeats an acquire. If the lock was granted the first time and only the answer was lost, this moves the
   * grant to the new session. The grant then gets a higher token. If the first call still fails later, it ends only the old
   * session, and this lease stays.
   *
   * @returns the moved grant; `undefined` if there was no earlier grant.
   */
  async #movedGrant(
    call: CallOf<'acquire'>,
    principal: Principal,
    exchange: Exchange,
  ): Promise<GrantedLock | undefined> {
    const { session, request, owner } = call;
    const name = call.locks[0]?.name ?? '';
    const earlier = await findGrant(this.#engine, name, request);
    if (earlier?.token === undefined) return undefined;
    const { handler } = this.#context;
    const from = { session: earlier.session, request, grants: [{ name, token: earlier.token }] };
    const transfer = { method: 'transfer', ...from, to: { session, request }, owner, forget: true } as const;
    const moved = await handler.perform(principal, transfer, exchange);
    this.#end(earlier.session);
    return moved.kind === 'transferred' ? moved.grants[0] : undefined;
  }

  /** Renews a session until the caller cancels the timer. */
  #renew(session: string, ttlMs: number): Timer {
    const { clock, handler } = this.#context;
    return repeat(clock, ttlMs / 3, () => {
      // Ignore a failed renewal, since the next one may succeed. If all fail, the session ends, and the acquire fails.
      handler.perform(ANYBODY, { method: 'keepAlive', session }).catch(() => {});
    });
  }

  /** Ends a session without waiting for the result. If this fails, the session expires later. */
  #end(session: string): void {
    this.#context.handler.endSession(session).catch(() => {});
  }
}

import { EngineUnavailableError, LeaseLostError, NotHeldError } from '../../errors/index.ts';
import type { Clock } from '../../runtime/clock.ts';
import type { Token } from '../../tokens/token.ts';
import type { Instances } from './instances.ts';
import { EXTEND, RELEASE, readDone } from './scripts.ts';
import { Validity } from './validity.ts';

/** A lock that this client has got. */
export interface RedlockGrant {
  readonly name: string;
  readonly token: Token;
  readonly ttlMs: number;
  /** The random value that the servers store for this grant. No other grant has the same value. */
  readonly value: string;
  readonly validity: Validity;
}

/** Releases the lock on each server that still stores `value` for it. The other servers count as `no`. */
export function releaseEverywhere(instances: Instances, name: string, value: string) {
  return instances.broadcast({ script: RELEASE, name, args: [value], read: readDone, all: true });
}

/**
 * A lock that this client holds on a majority of the servers. Pawl doesn't renew it, so call {@link extend} before it expires. If
 * a server's clock jumps, you can lose the lock without noticing, so send {@link token} with every write and have the resource
 * reject lower tokens.
 */
export class RedlockLease implements AsyncDisposable {
  readonly #instances: Instances;
  readonly #clock: Clock;
  readonly #grant: RedlockGrant;
  #validity: Validity;
  #loss: LeaseLostError | undefined;
  #released = false;
  #release: Promise<void> | undefined;
  #releaseFailed = false;
  /** Whether the application has used the token or the state, and so deals with a lost lease itself. */
  #isWatched = false;

  constructor(instances: Instances, clock: Clock, grant: RedlockGrant) {
    this.#instances = instances;
    this.#clock = clock;
    this.#grant = grant;
    this.#validity = grant.validity;
  }

  get name(): string {
    return this.#grant.name;
  }

  /** The fencing token. It is higher than the token of every earlier holder, unless a server has lost its token counter. */
  get token(): Token {
    this.#isWatched = true;
    return this.#grant.token;
  }

  /** Returns the lease as a plain object for logging, with the token as a decimal string. */
  toJSON(): Record<string, unknown> {
    const { name, token, held, remainingMs } = this;
    return { name, token: String(token), held, remainingMs };
  }

  /**
   * Whether the lease is still valid, as far as this process knows. Another client may already have the lock, so always use
   * {@link token} too.
   */
  get held(): boolean {
    return this.remainingMs > 0;
  }

  /** The time until the lease expires unless you extend it, in ms. Once the lease has ended, this is always 0. */
  get remainingMs(): number {
    this.#isWatched = true;
    if (this.#released || this.#loss !== undefined) return 0;
    const { remainingMs } = this.#validity;
    if (remainingMs === 0) this.#lose('it has expired');
    return remainingMs;
  }

  /** When the lease expires unless you extend it, in ms since the epoch, according to this machine's wall clock. */
  get deadline(): number {
    return this.#clock.wallMs() + this.remainingMs;
  }

  /**
   * Throws if the lease has ended. This check alone can't protect a resource, because the process could pause right after it and
   * write once the lease has expired. Always use {@link token} as well.
   *
   * @throws LeaseLostError if the lease was lost.
   * @throws NotHeldError if you have already released the lock.
   */
  assertHeld(): void {
    if (this.held) return;
    throw this.#loss ?? new NotHeldError(this.name, 'the lease was released');
  }

  /**
   * Extends the lock for another full TTL.
   *
   * @returns the time until the lease expires, in ms.
   * @throws LeaseLostError if the lease has expired, or if too many servers have lost the lock.
   * @throws NotHeldError if you have already released the lock.
   * @throws EngineUnavailableError if too few servers responded. The lease then keeps its previous expiry time.
   */
  async extend(): Promise<number> {
    this.assertHeld();
    const { name, value, ttlMs } = this.#grant;
    const validity = new Validity(this.#clock, ttlMs);
    const votes = await this.#instances.broadcast({
      script: EXTEND,
      name,
      args: [value, ttlMs],
      read: readDone,
    });
    this.assertHeld();
    const { yes, no } = votes;
    if (this.#instances.agreed(yes.length)) {
      // If several extensions run at the same time, the response to the latest one can arrive first. So never shorten the lease
      // here.
      if (validity.remainingMs > this.#validity.remainingMs) this.#validity = validity;
      return this.remainingMs;
    }
    if (!this.#instances.rejected(yes.length, no)) throw this.#instances.unavailable(votes, 'indefinite');
    throw this.#lostOnServers(no);
  }

  /**
   * Releases the lock, without ever releasing another client's. It is safe to call this method again, and it retries if too few
   * servers responded the last time.
   *
   * @throws LeaseLostError if the lease ended before you released it, in which case another client may have held the lock at the
   *   same time. It is also thrown if too many servers have lost the lock, which a broken connection during the release can
   *   cause.
   * @throws EngineUnavailableError if too few servers responded. The lock then expires at the end of its TTL.
   */
  release(): Promise<void> {
    // If the lease has already ended, the lock counts as lost and not as released.
    if (this.held) this.#released = true;
    this.#release ??= this.#sendRelease();
    return this.#release;
  }

  /**
   * Releases the lock at the end of an `await using` block. If too few servers respond, it doesn't throw, and the lock expires at
   * the end of its TTL.
   *
   * @throws LeaseLostError if the lease was lost, unless you have used its token or checked whether it is held.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    const wasWatched = this.#isWatched;
    try {
      await this.release();
    } catch (error) {
      const isHarmless =
        error instanceof LeaseLostError ? wasWatched : error instanceof EngineUnavailableError;
      if (!isHarmless) throw error;
    }
  }

  async #sendRelease(): Promise<void> {
    const votes = await releaseEverywhere(this.#instances, this.#grant.name, this.#grant.value);
    const { yes, no } = votes;
    if (this.#loss !== undefined) throw this.#loss;
    // If an earlier release failed, it may still have deleted the lock on some servers. So a missing lock is not a loss.
    if (!this.#releaseFailed && this.#instances.rejected(yes.length, no)) throw this.#lostOnServers(no);
    if (this.#instances.agreed(yes.length + no)) return;
    this.#release = undefined;
    this.#releaseFailed = true;
    throw this.#instances.unavailable(votes, 'indefinite');
  }

  #lostOnServers(no: number): LeaseLostError {
    return this.#lose(`${no} of ${this.#instances.count} Redis servers do not have it any more`);
  }

  #lose(reason: string): LeaseLostError {
    this.#loss ??= new LeaseLostError(this.name, this.token, reason);
    return this.#loss;
  }
}

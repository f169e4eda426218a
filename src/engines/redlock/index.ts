import type { NodeRedis } from '../../adapters/node-redis.ts';
import { AcquireAbortedError, AcquireTimeoutError, HeldError } from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import { type Clock, pause, systemClock } from '../../runtime/clock.ts';
import type { EngineGuarantees } from '../engine.ts';
import { REDLOCK_RETRY_DELAY_MS, redlockGuarantees } from '../guarantees.ts';
import {
  checkAcquire,
  checkDuration,
  type RedlockAcquire,
  type RedlockAttempt,
  serversOf,
} from './arguments.ts';
import { type AttemptResult, attempt } from './attempt.ts';
import { forget } from './forget.ts';
import { Instances, type RedlockClient } from './instances.ts';
import { Keys } from './keys.ts';
import type { RedlockLease } from './lease.ts';

export { redlockGuarantees } from '../guarantees.ts';
export type { RedlockAcquire, RedlockAttempt } from './arguments.ts';
export type { RedlockClient } from './instances.ts';
export type { RedlockLease } from './lease.ts';

const DEFAULT_INSTANCE_TIMEOUT_MS = 50;

/** Options of `redlock`. */
export interface RedlockOptions {
  /**
   * Your connections, of ioredis or node-redis: one for each Redis server. Use an odd number of independent servers,
   * without replicas. In ioredis, set `maxRetriesPerRequest: 1`, so that calls to a stopped server fail at once. Pawl does
   * not close these connections.
   */
  readonly clients: readonly (RedlockClient | NodeRedis)[];
  /**
   * Stores the locks under `PREFIX:{NAME}:lock`, where the package `redlock` does not see them.
   *
   * @deprecated Use the `keyPrefix` of your clients.
   */
  readonly prefix?: string;
  /** The clock for this process's timers and timeouts. Default: the system clock. */
  readonly clock?: Clock;
  /**
   * Longest pause between two attempts to get a lock, in ms. Default 200. Each pause is random, and at least half as long as
   * this.
   */
  readonly retryDelayMs?: number;
  /** How long to wait for the answer of a server, in ms. Default 50. Set a value that is much shorter than the TTLs. */
  readonly instanceTimeoutMs?: number;
}

/** Gets locks with the Redlock algorithm. */
export interface Redlock {
  readonly guarantees: EngineGuarantees;

  /**
   * Tries again and again until this client gets the lock. There is no queue, so a client that came later can get the lock
   * earlier.
   *
   * @throws AcquireTimeoutError, or HeldError with `waitMs` 0, if other clients had the lock all the time; AcquireAbortedError;
   * EngineUnavailableError as soon as too few servers answer, or at the end of the wait if the servers were too slow for the TTL;
   * InvalidArgumentError; TtlTooShortError.
   */
  acquire(name: string, options: RedlockAcquire): Promise<RedlockLease>;

  /**
   * Makes one attempt to get the lock. If several clients try at the same moment, it can happen that none of them gets the lock.
   *
   * @returns null if another client has the lock, or if it tried at the same moment.
   * @throws EngineUnavailableError, InvalidArgumentError, TtlTooShortError
   */
  tryAcquire(name: string, options: RedlockAttempt): Promise<RedlockLease | null>;

  /**
   * Deletes the token counters of all free locks, to save space. Each server keeps the highest deleted counter, so tokens still
   * rise. This reads the names of all keys, in batches. Do not call it while processes of 0.1.0
   * use these servers: they would start again with token 1.
   *
   * @returns the number of deleted counters, on the server that had the most.
   * @throws EngineUnavailableError if a server failed. Call it again later.
   */
  forget(): Promise<number>;
}

/**
 * Locks with the Redlock algorithm, which is described in "Distributed Locks with Redis" (redis.io). Pawl adds fencing tokens. A
 * client holds a lock if it has stored a random value on a majority of several independent Redis servers. The lock ends a little
 * before its TTL is over, to allow for latency and clock drift.
 *
 * Use Redlock if your application already uses it, or to compare it with the engines. Redlock is not an {@link Engine}, because
 * it has no conditional writes.
 *
 * **It works together with the npm package `redlock`.** If both use the same Redis servers and the same lock names, they respect
 * each other's locks. So an application can change from the package to Pawl one process at a time. The Redis key of a lock is the
 * lock's name, as in the package. Do not store other data under these keys.
 *
 * **It depends on clocks.** The clocks of the client and of all servers must run at the same speed and must not jump. No server
 * may lose its data while a client holds a lock. Otherwise two clients can hold the same lock, and neither of them notices it.
 * See Kleppmann, "How to do distributed locking" (2016). So send the fencing token with each write, and let the resource refuse
 * lower tokens.
 *
 * **Tokens** are not part of Redlock. Each server has a token counter for each lock name. A client reads the counters of a
 * majority, and its token is one more than the highest of them. The token is valid only after a majority has stored it. So each
 * token is higher than all earlier ones, unless a server loses its counters.
 *
 * A server without persistence loses its counters when it restarts. Then a new token can be equal to an old one, or lower. The
 * resource then cannot tell the two holders apart, or it refuses the new one. To prevent this, use `appendfsync always` on each
 * server. Never start a server again with an empty disk. Do not let Redis evict the counters. A counter stays in Redis under the
 * key `pawl:token:` and the lock's name, until you call {@link Redlock.forget}.
 *
 * @throws InvalidArgumentError
 */
export function redlock(options: RedlockOptions): Redlock {
  checkOptions(options, { clients: 1, prefix: 1, clock: 1, retryDelayMs: 1, instanceTimeoutMs: 1 });
  const {
    clients,
    clock = systemClock,
    retryDelayMs = REDLOCK_RETRY_DELAY_MS,
    instanceTimeoutMs = DEFAULT_INSTANCE_TIMEOUT_MS,
  } = options;
  const servers = serversOf(clients);
  const keys = new Keys(options.prefix);
  checkDuration('retryDelayMs', retryDelayMs, 1);
  checkDuration('instanceTimeoutMs', instanceTimeoutMs, 1);
  return new RedlockOverInstances(new Instances(servers, keys, clock, instanceTimeoutMs), {
    clock,
    retryDelayMs,
    forget: () => forget(servers, keys.layout, clock),
  });
}

interface Settings {
  readonly clock: Clock;
  readonly retryDelayMs: number;
  forget(): Promise<number>;
}

class RedlockOverInstances implements Redlock {
  readonly guarantees = redlockGuarantees;
  readonly #instances: Instances;
  readonly #settings: Settings;

  constructor(instances: Instances, settings: Settings) {
    this.#instances = instances;
    this.#settings = settings;
  }

  async acquire(name: string, options: RedlockAcquire): Promise<RedlockLease> {
    checkAcquire(name, options, this.guarantees.minTtlMs);
    const { ttlMs, waitMs = Number.POSITIVE_INFINITY, signal } = options;
    const { clock, retryDelayMs } = this.#settings;
    const sinceMs = clock.monotonicMs();
    while (!signal?.aborted) {
      const result = await this.#attempt(name, ttlMs);
      if (result.kind === 'granted') {
        if (!signal?.aborted) return result.lease;
        await result.lease[Symbol.asyncDispose]();
        break;
      }
      if (result.kind === 'unavailable') throw result.error;
      const waitedMs = clock.monotonicMs() - sinceMs;
      if (waitedMs >= waitMs) {
        if (result.kind === 'late') throw result.error;
        throw waitMs === 0 ? new HeldError(name) : new AcquireTimeoutError(name, Math.round(waitedMs));
      }
      const delayMs = retryDelayMs * (0.5 + Math.random() / 2);
      await pause(clock, Math.min(delayMs, waitMs - waitedMs), signal);
    }
    throw new AcquireAbortedError(name, signal.reason);
  }

  async tryAcquire(name: string, options: RedlockAttempt): Promise<RedlockLease | null> {
    checkAcquire(name, options, this.guarantees.minTtlMs);
    const result = await this.#attempt(name, options.ttlMs);
    if (result.kind === 'granted') return result.lease;
    if (result.kind === 'held') return null;
    throw result.error;
  }

  forget(): Promise<number> {
    return this.#settings.forget();
  }

  #attempt(name: string, ttlMs: number): Promise<AttemptResult> {
    return attempt(this.#instances, this.#settings.clock, { name, ttlMs });
  }
}

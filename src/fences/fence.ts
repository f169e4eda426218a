import { checkResource } from '../database/resource-name.ts';
import type { Token } from '../tokens/token.ts';
import { type Bearer, type BearerRules, checkRules, claimOf, rejection } from './bearer.ts';
import { checkSynchronous, runSyncCallback } from './callback.ts';

/**
 * An in-memory fence for one resource. A fence stops a process that has lost its lock from overwriting newer data. All fences
 * follow the same rules:
 *
 * - Every write needs a token, and the fence rejects any token that is lower than the highest one it has accepted.
 * - A holder may write many times with the same token.
 * - The check and the write are one atomic step, so no other write can come between them.
 * - A new holder can call `raise` before it first reads the data. From then on, no earlier holder can write.
 *
 * Create the fence once, and use that same object for every write, because a new fence accepts any token.
 *
 * The idea comes from Chubby's sequencers (Burrows, "The Chubby lock service", OSDI 2006, §2.4), and the name comes from
 * Kleppmann ("How to do distributed locking", 2016).
 */
export class Fence {
  readonly resource: string;
  readonly #rules: BearerRules;
  #highest: Token | undefined;

  /**
   * @param resource the name of the resource, which is used in error messages and to check signed tokens
   * @throws FenceUsageError if the name or an option is invalid.
   */
  constructor(resource: string, rules: BearerRules = {}) {
    checkResource(resource);
    checkRules(rules, {});
    this.resource = resource;
    this.#rules = rules;
  }

  /** The highest token accepted so far. */
  get highest(): Token | undefined {
    return this.#highest;
  }

  /**
   * Stores the token, so that the fence rejects lower tokens from then on. Call this before you first read the data, so that no
   * earlier holder can write after your read.
   *
   * @throws StaleTokenError if the fence has already accepted a higher token.
   * @throws MissingTokenError, InvalidTokenError, InvalidSequencerError or TokenJumpError if the token is missing or fails
   *   validation.
   */
  raise(bearer: Bearer): void {
    const claim = claimOf(this.resource, bearer, this.#rules);
    const rejected = rejection(this.resource, claim, this.#highest);
    if (rejected !== undefined) throw rejected;
    this.#highest = claim.token;
  }

  /**
   * Checks the token and runs `callback` in one step. If `callback` throws, the fence still keeps the token. That's safe, because it
   * only blocks earlier holders.
   *
   * @param callback performs the write. It must be synchronous, so that no other write can come between the check and this one.
   * @returns the result of `callback`.
   * @throws the same errors as {@link raise}.
   * @throws FenceUsageError if `callback` returns a promise, an array of promises, a generator or an Observable.
   */
  write<T>(bearer: Bearer, callback: () => T): T {
    checkSynchronous(this.resource, callback);
    this.raise(bearer);
    return runSyncCallback(this.resource, callback);
  }
}

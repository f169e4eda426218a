import type { Token } from '../tokens/token.ts';
import {
  type Bearer,
  type BearerRules,
  checkFinished,
  checkResource,
  checkRules,
  checkSynchronous,
  claimOf,
  refusal,
} from './bearer.ts';

/**
 * A fence for one resource, in the memory of this process. All fences follow the same rules:
 *
 * - A write needs a token. The fence refuses a token that is lower than the highest accepted token.
 * - One holder may write many times with the same token.
 * - Check and write are one atomic step. No other write can come between them.
 * - A new holder can call `raise` before it first reads the data. From then on, no earlier holder can write.
 *
 * The idea comes from Chubby's sequencers (Burrows, "The Chubby lock service", OSDI 2006, §2.4). The name comes from Kleppmann
 * ("How to do distributed locking", 2016).
 */
export class Fence {
  readonly resource: string;
  readonly #rules: BearerRules;
  #highest: Token | undefined;

  /**
   * @param resource the name of the resource, for error messages and to check signed tokens
   * @throws FenceUsageError if the name or an option is invalid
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
   * Stores the token. From then on, the fence refuses lower tokens. Call this before you first read the data: then no earlier
   * holder can write after your read.
   *
   * @throws StaleTokenError, MissingTokenError, InvalidTokenError, InvalidSequencerError, TokenJumpError
   */
  raise(bearer: Bearer): void {
    const claim = claimOf(this.resource, bearer, this.#rules);
    const refused = refusal(this.resource, claim, this.#highest);
    if (refused !== undefined) throw refused;
    this.#highest = claim.token;
  }

  /**
   * Checks the token and runs `effect` in one step. If `effect` throws an error, the fence still keeps the token. That is safe,
   * because the fence then refuses only earlier holders.
   *
   * @param effect must be synchronous, so that no other write can come between the check and this write
   * @returns what `effect` returns
   * @throws as {@link raise}; FenceUsageError if `effect` returns a promise
   */
  write<T>(bearer: Bearer, effect: () => T): T {
    checkSynchronous(this.resource, effect);
    this.raise(bearer);
    const result = effect();
    checkFinished(this.resource, result);
    return result;
  }
}

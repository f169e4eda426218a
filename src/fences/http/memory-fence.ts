import { checkResource } from '../../database/resource-name.ts';
import { type Bearer, type BearerRules, checkRules } from '../bearer.ts';
import { Fence } from '../fence.ts';

/** Fences for many resources, in the memory of this process. Use them for tests, or if the data is in the same memory. */
export interface MemoryFence {
  /**
   * Stores the token, so that the fence rejects lower tokens for this resource from then on.
   *
   * @throws StaleTokenError if the fence has already accepted a higher token.
   * @throws MissingTokenError, InvalidTokenError, InvalidSequencerError or TokenJumpError if the token is missing or fails
   *   validation.
   */
  raise(resource: string, bearer: Bearer): void;
}

/**
 * Creates fences that remember their tokens only until the process exits. If your data outlives the process, use a fence in a
 * database instead.
 *
 * @throws FenceUsageError if an option is invalid.
 */
export function memoryFence(rules: BearerRules = {}): MemoryFence {
  checkRules(rules, {});
  const fences = new Map<string, Fence>();
  return {
    raise(resource, bearer) {
      checkResource(resource);
      const fence = fences.get(resource) ?? new Fence(resource, rules);
      fence.raise(bearer);
      // Only keep a new fence once it has accepted a token, so that rejected requests can't fill up memory.
      fences.set(resource, fence);
    },
  };
}

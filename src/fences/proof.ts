import { FenceUsageError } from '../errors/fence-errors.ts';
import { warnOnce } from '../runtime/warnings.ts';

/**
 * The error for a response that doesn't prove that the token was checked. A fence only accepts a write that the database has
 * confirmed.
 *
 * @param database its name, such as `Redis`
 * @param outcome `indefinite` if the request could have changed the user's data
 */
export function unconfirmedResponse(
  resource: string,
  database: string,
  outcome?: 'indefinite',
): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The client returned a response from ${database} that the fence of "${resource}" does not understand, so ${outcome ? 'the write may or may not have happened' : 'nothing was written'}. ` +
      "Pass the driver's own client, not a mock or a wrapper that changes responses.",
    outcome && { outcome },
  );
}

/** @param place where the fence keeps its tokens, such as `The collection shop.pawl_fence` */
export function warnOfLostTokens(place: string): void {
  warnOnce(
    'PAWL_FENCE_TOKENS_GONE',
    `${place} was emptied, so the fence has lost its tokens. Until the next holder of a lock writes, the fence accepts earlier holders.`,
  );
}

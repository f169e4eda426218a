import { warnOnce } from '../runtime/warnings.ts';
import { FenceUsageError } from './errors.ts';

/**
 * The error for an answer that proves nothing: a fence passes a write only if the database has said so.
 *
 * @param database its name, such as `Redis`
 * @param outcome `indefinite` if the request could have changed the user's data
 */
export function noProof(resource: string, database: string, outcome?: 'indefinite'): FenceUsageError {
  return new FenceUsageError(
    resource,
    `The client gave no answer of ${database} that the fence of "${resource}" understands, so ${outcome ? 'the write may have happened or not' : 'nothing was written'}. ` +
      'Pass the client of the driver itself, not a mock or a wrapper that changes answers.',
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

/** Decides when another batch of commands starts, and which commands it takes. */

import type { CommitHints } from '../engines/commit-hints.ts';
import type { CommandQueue } from './command-queue.ts';
import type { Submission } from './submission.ts';

/** The maximum number of commands in one commit. */
const MAX_BATCH_SIZE = 512;
/** With fewer commands than this, a batch isn't worth waiting for, or opening a connection for. */
const MIN_EXTRA_BATCH = 24;

interface Batching {
  /** Set if the waiting commands should share one batch, instead of being spread over several. */
  readonly takesAll: boolean;
  /** Whether these are acquires of free locks and releases without waiters, each of another lock. */
  areUncontended(commands: readonly Submission[]): boolean;
}

/** @returns the commands of the next batch, or none if they should wait for a batch that is running */
export function nextBatch(
  queue: CommandQueue<Submission>,
  { commitsAtOnce = 1, openConnections = 0, maxOfOneKind }: CommitHints,
  { takesAll, areUncontended }: Batching,
): Submission[] {
  const { inFlight, length } = queue;
  if (length === 0 || inFlight >= commitsAtOnce) return [];
  if (inFlight > 0 && length < MIN_EXTRA_BATCH && openConnections <= inFlight) return [];
  if (maxOfOneKind === undefined) {
    const fairShare = Math.max(MIN_EXTRA_BATCH, Math.ceil(length / (commitsAtOnce - inFlight)));
    return queue.take(takesAll ? MAX_BATCH_SIZE : Math.min(MAX_BATCH_SIZE, fairShare));
  }
  return queue.take(MAX_BATCH_SIZE, (taken) => {
    // On a single connection, the second kind has to wait for the first, which only pays for a large batch.
    if (openConnections < 2 && taken.length < MIN_EXTRA_BATCH) return undefined;
    // With all callers in one batch, the client and the server would take turns. In two, each works while the other does.
    const isHalved = inFlight === 0 && taken.length >= 2 * MIN_EXTRA_BATCH;
    const parts = byKind(taken, Math.min(maxOfOneKind, Math.ceil(taken.length / (isHalved ? 2 : 1))));
    return parts[1].length > 0 && areUncontended(taken) ? parts : undefined;
  });
}

/** Separates up to `limit` commands of one kind from the rest. The oldest command decides, so that no kind can starve another. */
function byKind(taken: readonly Submission[], limit: number): [Submission[], Submission[]] {
  const [first, rest]: [Submission[], Submission[]] = [[], []];
  const kind = taken[0]?.command.kind;
  for (const item of taken) (item.command.kind === kind && first.length < limit ? first : rest).push(item);
  return [first, rest];
}

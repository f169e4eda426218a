import { EngineUnavailableError, InvalidArgumentError } from '../../errors/index.ts';
import { NEVER_MS } from '../../leases/retries.ts';
import { type Clock, pause, within } from '../../runtime/clock.ts';
import { readShardList, type ShardList } from './shard-list.ts';

/** If the `shards` function hasn't returned after this time, in ms, it is called again (R3). */
const LIST_TIMEOUT_MS = 5000;

export type Shards = Iterable<string> | (() => Iterable<string> | PromiseLike<Iterable<string>>);

export interface FollowListOptions {
  readonly clock: Clock;
  readonly group: string;
  readonly shards: Shards;
  readonly listEveryMs: number;
  readonly signal: AbortSignal;
  /** Gets each list that differs from the one before. */
  onList(list: ShardList): void;
  report(error: unknown): void;
}

/**
 * Reads the shards again and again, until the signal aborts. After a failure, the last good list stays.
 *
 * @throws InvalidArgumentError if the first list is wrong, which is a mistake in the program
 */
export function followList(following: FollowListOptions): Promise<void> {
  const { clock, group, shards, listEveryMs, signal, onList, report } = following;
  const ended = Promise.withResolvers<void>();
  let last: { readonly list: ShardList; readonly call: number } | undefined;
  const read = async (call: number) => {
    let hasReturned = false;
    try {
      const names = typeof shards === 'function' ? await shards() : shards;
      hasReturned = true;
      // Accept the result of a slow call too, unless a later call has already returned.
      if (signal.aborted || call < (last?.call ?? 0)) return;
      const before = last?.list;
      last = { list: readShardList(group, names, before), call };
      if (last.list !== before) onList(last.list);
    } catch (error) {
      if (hasReturned && last === undefined && error instanceof InvalidArgumentError) ended.reject(error);
      else if (!signal.aborted) report(error);
    }
  };
  const loop = async () => {
    for (let call = 0; !signal.aborted; call += 1) {
      const hasTimedOut =
        (await within(clock, LIST_TIMEOUT_MS, read(call), signal)) === undefined && !signal.aborted;
      if (hasTimedOut) report(timeoutError(group));
      // An iterator can be read only once.
      await pause(clock, isIterator(shards) ? NEVER_MS : listEveryMs, signal);
    }
  };
  loop().then(ended.resolve, ended.reject);
  return ended.promise;
}

function timeoutError(group: string): EngineUnavailableError {
  const message = `The shards function of the group "${group}" did not return within ${LIST_TIMEOUT_MS} ms. Pawl will call it again, and keeps using the last good list until then.`;
  return new EngineUnavailableError(message, 'definite');
}

function isIterator(shards: unknown): boolean {
  return typeof (shards as Partial<Iterator<string>> | undefined)?.next === 'function';
}

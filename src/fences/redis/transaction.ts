import { isRejection, type RedisCommand } from '../../adapters/redis.ts';
import {
  enclosingTransactions,
  nestedTransactionError,
  runInTransactionContext,
} from '../../database/enclosing-transactions.ts';
import { FenceError, FenceUsageError, WriteUnknownError } from '../../errors/fence-errors.ts';
import { type Checks, tokenOf } from '../bearer.ts';
import { runCallback } from '../callback.ts';
import type { RedisClient } from './client.ts';
import { type OpenRedisFence, openRedisFence, type RedisFenceOptions } from './fence.ts';
import { ReadOnlyClient, realClientOf } from './read-only-client.ts';

/**
 * Runs `lease.transaction` on one Redis client: stores the token, lets the callback read, and then runs the commands that it
 * returns.
 */
export class RedisTransactions {
  readonly #owner: object;
  readonly #open: OpenRedisFence;
  readonly #readOnlyClient: ReadOnlyClient;
  /**
   * The last transaction for each token and resource. Redis locks nothing while a callback reads, so we run a holder's
   * transactions one at a time.
   */
  readonly #last = new Map<string, Promise<unknown>>();

  constructor(client: RedisClient, options: RedisFenceOptions) {
    const owner = realClientOf(client);
    this.#owner = owner;
    this.#open = openRedisFence(owner, options);
    this.#readOnlyClient = new ReadOnlyClient(owner, this.#open.redis);
  }

  async transaction(
    _handle: unknown,
    checks: Checks,
    callback: (tx: unknown) => unknown,
  ): Promise<unknown[]> {
    const [{ resource, bearer, signal }, ...others] = checks;
    if (others.length > 0) {
      throw new FenceUsageError(
        resource,
        'A fence in Redis can check only one token, but you acquired several locks. Use one lock for data that you write together.',
      );
    }
    const owner = this.#owner;
    if (
      enclosingTransactions('redis', checks).some((each) => each.owner === owner && each.shared.length > 0)
    ) {
      throw nestedTransactionError(resource);
    }
    return this.#serialize(`${tokenOf(resource, bearer)} ${resource}`, async () => {
      await this.#open.fence.raise(resource, bearer);
      const batch = await runInTransactionContext({ dialect: 'redis', owner }, checks, () =>
        this.#readOnlyClient.lend(resource, (tx) => runCallback(checks[0], () => callback(tx))),
      );
      signal?.throwIfAborted();
      return this.#open.afterRaise(resource, bearer, batch as RedisCommand[]).catch((error) => {
        // An error reply from Redis proves that the script didn't run.
        throw error instanceof FenceError || isRejection(error)
          ? error
          : new WriteUnknownError(resource, error);
      });
    });
  }

  async #serialize<T>(key: string, run: () => Promise<T>): Promise<T> {
    const own = this.#last.get(key)?.then(run, run) ?? run();
    this.#last.set(key, own);
    try {
      return await own;
    } finally {
      if (this.#last.get(key) === own) this.#last.delete(key);
    }
  }
}

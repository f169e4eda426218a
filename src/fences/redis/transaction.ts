import { type RedisCommand, refusalOf } from '../../adapters/redis.ts';
import { type Checks, tokenOf } from '../bearer.ts';
import { FenceError, FenceUsageError, WriteUnknownError } from '../errors.ts';
import { nested, surroundings, within } from '../surrounding.ts';
import type { RedisClient } from './client.ts';
import { type RedisFence, type RedisFenceOptions, redisFence } from './fence.ts';

/** The client behind each `tx`. */
const lenders = new WeakMap<object, object>();

/** The transactions of leases on one Redis client: raise the fence, let the work read, then run the commands that it returns. */
export class RedisTransactions {
  readonly #client: RedisClient;
  readonly #fence: RedisFence;
  /** The last transaction of each token and resource. Redis locks nothing while a work reads, so those of a holder take turns. */
  readonly #last = new Map<string, Promise<unknown>>();

  constructor(client: RedisClient, options: RedisFenceOptions) {
    this.#client = client;
    this.#fence = redisFence(client, options);
  }

  async transaction(_handle: unknown, checks: Checks, work: (tx: unknown) => unknown): Promise<unknown[]> {
    const [{ resource, bearer }, ...others] = checks;
    if (others.length > 0) {
      throw new FenceUsageError(
        resource,
        'A fence in Redis can check only one token, but these are several locks. Use one lock for data that you write together.',
      );
    }
    const owner = lenders.get(this.#client) ?? this.#client;
    if (surroundings('redis', checks).some((each) => each.owner === owner && each.shared.length > 0)) {
      throw nested(resource);
    }
    return this.#inTurn(`${tokenOf(resource, bearer)} ${resource}`, async () => {
      await this.#fence.raise(resource, bearer);
      const batch = await within({ dialect: 'redis', owner }, checks, () => lend(resource, owner, work));
      return this.#fence.commands(resource, bearer, batch as RedisCommand[]).catch((error) => {
        // An answer of Redis begins with a code, such as `READONLY`, and says that the script has not run.
        const isKnown = error instanceof FenceError || /^[A-Z]{3,} /.test(refusalOf(error));
        throw isKnown ? error : new WriteUnknownError(resource, error);
      });
    });
  }

  async #inTurn<T>(key: string, run: () => Promise<T>): Promise<T> {
    const own = this.#last.get(key)?.then(run, run) ?? run();
    this.#last.set(key, own);
    try {
      return await own;
    } finally {
      if (this.#last.get(key) === own) this.#last.delete(key);
    }
  }
}

/** Gives the work a view of the client whose methods fail after the work has ended. */
async function lend(resource: string, client: object, work: (tx: unknown) => unknown): Promise<unknown> {
  let hasEnded = false;
  const get = (target: object, name: string | symbol) => {
    const member = Reflect.get(target, name);
    if (typeof member !== 'function' || name === 'constructor') return member;
    return (...args: unknown[]) => {
      if (!hasEnded) return member.apply(target, args);
      const message = `The transaction on "${resource}" has ended, so its tx sent nothing. Return every write as a command of the work.`;
      return Promise.reject(new FenceUsageError(resource, message));
    };
  };
  const view = new Proxy(client, { get });
  lenders.set(view, client);
  try {
    return await work(view);
  } finally {
    hasEnded = true;
  }
}

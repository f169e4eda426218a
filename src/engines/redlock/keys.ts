import type { RedisHandle } from '../../adapters/redis.ts';
import { firstLayout } from './old-formats/layout.ts';

/** The prefix of the keys that store tokens. After the prefix comes the lock's name. */
export const TOKEN_PREFIX = 'pawl:token:';

/** The names of the Redis keys of Redlock. */
export interface Layout {
  /** The key that stores the random value of the lock's holder on this server. It expires with the lock's TTL. */
  lock(name: string): string;
  /** The key that stores the lock's highest token on this server. */
  counter(name: string): string;
  /** The common prefix of all counter keys. */
  readonly counters: string;
  /** The key of the lock that belongs to a counter. `undefined` if the key is no counter. */
  lockOf(counter: string): string | undefined;
  /** The key that stores `FORMAT.REVISION FLOOR`. The floor is the highest counter that `forget` has deleted. */
  readonly state: string;
}

/**
 * The npm package `redlock` (versions 4 and 5) stores a lock in the same way: the key is the lock's name, and the value is random.
 * The package never changes a lock with another value. So Pawl and the package respect each other's locks.
 */
const LAYOUT: Layout = {
  lock: (name) => name,
  counter: (name) => TOKEN_PREFIX + name,
  counters: TOKEN_PREFIX,
  lockOf: (counter) => counter.slice(TOKEN_PREFIX.length) || undefined,
  // The bare prefix can't clash with a counter, because no lock has an empty name.
  state: TOKEN_PREFIX,
};

/** The keys of one lock on one server, as the scripts get them. */
export interface LockKeys {
  readonly lock: string;
  readonly counter: string;
  readonly state: string;
  /** Where other layouts keep this lock's tokens. The next token must be higher than those too. */
  readonly older: readonly { readonly counter: string; readonly state: string | undefined }[];
}

/** Names the keys of all locks. */
export class Keys {
  readonly layout: Layout;
  readonly #older: readonly Layout[];

  /** @param prefix the `prefix` option. `redlock` was the first layout's default, so it selects today's default. */
  constructor(prefix = 'redlock') {
    this.layout = prefix === 'redlock' ? LAYOUT : firstLayout(prefix);
    this.#older = prefix === 'redlock' ? [firstLayout(prefix)] : [];
  }

  of({ keyPrefix }: RedisHandle, name: string): LockKeys {
    const tokensIn = (prefix: string, layout: Layout) => ({
      counter: prefix + layout.counter(name),
      state: layout === this.layout ? prefix + layout.state : undefined,
    });
    const unprefixed = keyPrefix === '' ? [] : [this.layout, ...this.#older];
    return {
      lock: keyPrefix + this.layout.lock(name),
      counter: keyPrefix + this.layout.counter(name),
      state: keyPrefix + this.layout.state,
      older: [
        ...this.#older.map((layout) => tokensIn(keyPrefix, layout)),
        ...unprefixed.map((layout) => tokensIn('', layout)),
      ],
    };
  }
}

import type { RedisHandle } from '../../adapters/redis.ts';
import { legacyLayout } from './legacy/layout.ts';

/** The prefix of the keys that store tokens. After the prefix comes the lock's name. */
export const TOKEN_PREFIX = 'pawl:token:';

/** The names of the Redis keys of Redlock. */
export interface Layout {
  /** Has the random value of the attempt that has the lock on this server. It expires with the lock's TTL. */
  lock(name: string): string;
  /** Has the highest token that was stored on this server. */
  counter(name: string): string;
  /** The text at the start of all counters. */
  readonly counters: string;
  /** The key of the lock that belongs to a counter. `undefined` if the key is no counter. */
  lockOf(counter: string): string | undefined;
  /** Has `FORMAT.REVISION FLOOR`. The floor is the highest of the counters that `forget` has deleted. */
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
  // No lock has an empty name.
  state: TOKEN_PREFIX,
};

/** The keys of one lock on one server, as the scripts get them. */
export interface LockKeys {
  readonly lock: string;
  readonly counter: string;
  readonly state: string;
  /** Where the releases keep the same lock. */
  readonly legacy: readonly LegacyKeys[];
}

interface LegacyKeys {
  /** Absent if no process with this client would take it. Then the counter is only read. */
  readonly lock: string | undefined;
  readonly counter: string;
  readonly state: string | undefined;
  /** Whether to store a token although the counter does not exist. */
  readonly creates: boolean;
}

/** Names the keys of all locks. */
export class Keys {
  readonly layout: Layout;
  readonly #older: readonly Layout[];

  /** @param prefix the option of the release 4c317ed, whose default was `redlock`. */
  constructor(prefix = 'redlock') {
    this.layout = prefix === 'redlock' ? LAYOUT : legacyLayout(prefix);
    this.#older = prefix === 'redlock' ? [legacyLayout(prefix)] : [];
  }

  of({ keyPrefix, droppedKeyPrefix }: RedisHandle, name: string): LockKeys {
    const keys = (start: string, layout: Layout, isTaken: boolean): LegacyKeys => ({
      lock: isTaken ? start + layout.lock(name) : undefined,
      counter: start + layout.counter(name),
      state: layout === this.layout ? start + layout.state : undefined,
      creates: layout === this.layout,
    });
    const unprefixed = keyPrefix === '' ? [] : [this.layout, ...this.#older];
    return {
      lock: keyPrefix + this.layout.lock(name),
      counter: keyPrefix + this.layout.counter(name),
      state: keyPrefix + this.layout.state,
      legacy: [
        ...this.#older.map((layout) => keys(keyPrefix, layout, true)),
        ...unprefixed.map((layout) => keys('', layout, droppedKeyPrefix)),
      ],
    };
  }
}

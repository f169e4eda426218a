import { remember } from '../../../collections/caches.ts';
import type { Locks } from '../../../leases/locks.ts';
import type { Token } from '../../../tokens/token.ts';

const MAX_REMEMBERED = 1000;

const byClient = new WeakMap<Locks, ReceivedGrants>();

/**
 * The latest grants that have reached one client's callers. All leases of a client usually have the same owner labels, so only
 * the token tells the lost lease of an earlier run from a grant that a call has missed.
 */
export class ReceivedGrants {
  readonly #keys = new Map<string, true>();

  static of(locks: Locks): ReceivedGrants {
    return byClient.getOrInsertComputed(locks, () => new ReceivedGrants(locks));
  }

  private constructor({ emitter }: Locks) {
    // A job's lock can also be taken with `withLock`. Adding such leases only when they are lost keeps other acquires fast.
    emitter.on('lost', ({ name, token }) => this.add(name, token));
  }

  add(name: string, token: Token): void {
    remember(this.#keys, `${token} ${name}`, true, MAX_REMEMBERED);
  }

  has(name: string, token: Token): boolean {
    return this.#keys.has(`${token} ${name}`);
  }
}

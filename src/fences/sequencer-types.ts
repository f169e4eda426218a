import type { Token } from '../tokens/token.ts';

/* The main entry point reaches these types, so they name no type of Node. */

/**
 * A signed token. It also contains the name of its lock. A resource can verify it without asking the lock service. So nobody can
 * forge a very high token, which would block all other holders. The name and the idea come from Chubby (Burrows, OSDI 2006,
 * §2.4).
 */
export interface Sequencer {
  readonly lock: string;
  readonly mode: 'exclusive' | 'shared';
  /** The number of the semaphore's permit, or of the shared holder. 0 for an exclusive lock. */
  readonly slot: number;
  readonly token: Token;
  /**
   * Fences refuse the signed token from this time on, in ms since 1970. Default: never. This limits the use of a stolen token. It
   * is not needed against late writes, because the fence refuses lower tokens.
   */
  readonly expiresAt?: number | undefined;
}

/** A `KeyObject` of `node:crypto`. */
interface Key {
  readonly type: 'secret' | 'public' | 'private';
  equals(other: never): boolean;
}

/** To replace a key, give the old key and the new key for a while. */
export type SequencerKeys = Key | readonly Key[];

import { randomBytes } from 'node:crypto';
import { EngineUnavailableError, StoreCorruptError } from '../../errors/index.ts';
import type { Clock } from '../../runtime/clock.ts';
import { printable } from '../../runtime/printable.ts';
import { MAX_TOKEN, parseToken, type Token } from '../../tokens/token.ts';
import type { Instances } from './instances.ts';
import { RedlockLease, releaseEverywhere } from './lease.ts';
import { CONFIRM, readDone, TAKE } from './scripts.ts';
import { Validity } from './validity.ts';

/** The result of one attempt to get a lock. If the attempt fails, it releases the lock on every server that it can reach. */
export type AttemptResult =
  | { readonly kind: 'granted'; readonly lease: RedlockLease }
  /** Most servers responded, but another client has the lock. */
  | { readonly kind: 'held' }
  /** Most servers gave the lock to this client, but they did not store its token before the TTL was over. */
  | { readonly kind: 'late'; readonly error: EngineUnavailableError }
  /** Too few servers responded. */
  | { readonly kind: 'unavailable'; readonly error: EngineUnavailableError };

/**
 * Makes one attempt to get a lock, in two steps. The first step takes the lock on most servers and reads their token counters.
 * The second step stores a higher token on most servers.
 *
 * Why tokens increase: for any two grants, there is a server that has stored the tokens of both. On this server, each client
 * had the lock from its first step to its second step. So one client had finished before the other one began. The later client
 * read the token of the earlier one and chose a higher token. Otherwise this server would have rejected its token.
 *
 * @throws StoreUnusableError if a server may evict locks
 */
export async function attempt(
  instances: Instances,
  clock: Clock,
  lock: { readonly name: string; readonly ttlMs: number },
): Promise<AttemptResult> {
  const { name, ttlMs } = lock;
  const value = randomBytes(20).toString('hex');
  const validity = new Validity(clock, ttlMs);
  const fail = async (result: AttemptResult): Promise<AttemptResult> => {
    await releaseEverywhere(instances, name, value);
    if (instances.rejection !== undefined) throw instances.rejection;
    return result;
  };

  const taken = await instances.broadcast({ script: TAKE, name, args: [value, ttlMs], read: readCounter });
  if (!instances.agreed(taken.yes.length)) {
    if (taken.yes.length + taken.no >= instances.quorum) return fail({ kind: 'held' });
    return fail({ kind: 'unavailable', error: instances.unavailable(taken, 'definite') });
  }

  let token: Token = 1n;
  for (const counter of taken.yes) if (counter >= token) token = counter + 1n;
  const confirmed = await instances.broadcast({
    script: CONFIRM,
    name,
    args: [value, token.toString()],
    read: readDone,
  });
  const { yes, no } = confirmed;
  if (validity.remainingMs > 0 && instances.agreed(yes.length) && instances.rejection === undefined) {
    return {
      kind: 'granted',
      lease: new RedlockLease(instances, clock, { ...lock, value, token, validity }),
    };
  }
  if (validity.remainingMs > 0 && yes.length + no < instances.quorum) {
    return fail({ kind: 'unavailable', error: instances.unavailable(confirmed, 'definite') });
  }
  return fail({ kind: 'late', error: tooLate(name, ttlMs) });
}

/** Reads a server's response to the script {@link TAKE}. @returns `undefined` if another client has the lock. */
function readCounter(response: unknown): Token | undefined {
  if (response === null) return undefined;
  const counter = response === '0' ? 0n : parseToken(response);
  if (counter !== undefined && counter < MAX_TOKEN) return counter;
  throw new StoreCorruptError('A Redis', `its token counter is ${String(response)}`);
}

function tooLate(name: string, ttlMs: number): EngineUnavailableError {
  return new EngineUnavailableError(
    `A quorum of the servers granted the lock "${printable(name)}", but its TTL of ${ttlMs} ms ran out before they confirmed its token, or they lost the lock. ` +
      'Use a longer TTL, or find out why the Redis servers are slow.',
    'definite',
  );
}

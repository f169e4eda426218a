import { textOf } from '../database/resource-name.ts';
import {
  FenceUsageError,
  InvalidSequencerError,
  InvalidTokenError,
  MissingTokenError,
  type StaleTokenError,
  TokenJumpError,
} from '../errors/fence-errors.ts';
import { checkFenceOptions, type OptionTypes } from '../errors/unknown-option.ts';
import { systemClock } from '../runtime/clock.ts';
import { isClockToken } from '../tokens/clock-token.ts';
import { isPermitResource, isToken, MAX_TOKEN, type Token } from '../tokens/token.ts';
import type { Spares } from './interruption.ts';
import { checkKeys, verifySequencer } from './sequencer.ts';
import type { Sequencer, SequencerKeys } from './sequencer-types.ts';
import { staleToken } from './stale-token.ts';

/** A signed token, as returned by `signSequencer`. */
export type SignedToken = `pawl1.${string}`;

/**
 * What you pass to a fence to show that you hold the lock: either the lease or its token. A fence with the `sequencer` option
 * also accepts a signed token. Every fence rejects `null` and `undefined`.
 */
export type Bearer =
  | Token
  | {
      readonly token: Token;
      readonly sequencer?: string | undefined;
      /**
       * The time until the lease expires, in milliseconds. If a holder stalls inside a transaction, Postgres terminates
       * the transaction after this long.
       */
      readonly remainingMs?: number | undefined;
    }
  | string
  | null
  | undefined;

/** Options that control which tokens a fence accepts. By default, it accepts only unsigned tokens. */
export interface BearerRules {
  /** Set this to accept signed tokens too. A signed token is also called a sequencer. */
  readonly sequencer?: SequencerRules | undefined;
  /**
   * How far an unsigned token may exceed the highest accepted token, which starts at 0. This protects you from a forged, very
   * high token, which would block all later holders. Default: no limit.
   *
   * Because tokens follow the clock, the limit doesn't apply to any token that a store could have issued by now, judging by this
   * machine's clock plus ten minutes. If your tokens are higher than that, for example after `pawl token-floor`, use a large
   * limit such as `2n ** 48n`.
   */
  readonly maxJump?: bigint | undefined;
}

/** How a fence verifies signed tokens. */
export interface SequencerRules {
  readonly keys: SequencerKeys;
  /** Whether to reject tokens that have no signature. Default: `false`. */
  readonly required?: boolean | undefined;
  /**
   * Decides whether the holder of this signed token may write to this resource. Set it when you use a semaphore, because each
   * permit needs its own resource. Default: only if the lock and the resource have the same name.
   */
  readonly accepts?: ((sequencer: Sequencer, resource: string) => boolean) | undefined;
  /**
   * Provides the current time, for example `systemClock` from `pawl`. Without a clock, the fence rejects any signed token that
   * has an expiry time.
   */
  readonly clock?: { wallMs(): number } | undefined;
}

/** A token from 1 to 2^63 - 1. The fence must still compare it with the highest accepted token. */
export interface Claim {
  readonly bearer: Bearer;
  readonly token: Token;
  /**
   * The fence rejects the token if the highest accepted token is below this value, which comes from `maxJump`. 0 means no
   * limit.
   */
  readonly minHighest: bigint;
}

/**
 * Checks the options that all fences share.
 *
 * @param others the types of the options that only this fence has
 * @throws FenceUsageError if an option is unknown or invalid
 */
export function checkRules<T extends BearerRules>(
  options: T,
  others: OptionTypes<Omit<T, keyof BearerRules>>,
): void {
  checkFenceOptions<BearerRules>('options', options, { sequencer: 'object', maxJump: 1, ...others });
  const { sequencer, maxJump } = options;
  if (maxJump !== undefined && (typeof maxJump !== 'bigint' || maxJump < 1n || maxJump > MAX_TOKEN)) {
    throw new FenceUsageError('maxJump', 'maxJump must be a bigint from 1 to 2^63 - 1.');
  }
  if (sequencer === undefined) return;
  checkFenceOptions('sequencer', sequencer, {
    keys: 1,
    required: 'boolean',
    accepts: 'function',
    clock: 'object',
  });
  checkKeys(sequencer.keys);
}

/**
 * Takes the token out of `bearer`. If the token is signed, verifies the signature.
 *
 * @throws MissingTokenError, InvalidTokenError, InvalidSequencerError
 */
export function claimOf(resource: string, bearer: Bearer, rules: BearerRules = {}): Claim {
  const { sequencer, maxJump = MAX_TOKEN } = rules;
  const presented = extractToken(bearer, sequencer !== undefined);
  if (presented === undefined || presented === null) throw new MissingTokenError(resource);
  if (typeof presented === 'string' && sequencer !== undefined) {
    return { bearer, token: signedToken(resource, presented, sequencer), minHighest: 0n };
  }
  checkToken(resource, presented);
  if (sequencer?.required === true) {
    throw new InvalidSequencerError(
      resource,
      'this fence accepts only signed tokens, and this one is unsigned',
    );
  }
  const isLimited = presented > maxJump && !isClockToken(presented, systemClock.wallMs());
  return { bearer, token: presented, minHighest: isLimited ? presented - maxJump : 0n };
}

/**
 * Takes the token out of `bearer`, for fences that accept only unsigned tokens.
 *
 * @throws MissingTokenError, InvalidTokenError
 */
export function tokenOf(resource: string, bearer: Bearer): Token {
  return claimOf(resource, bearer).token;
}

/** @throws InvalidTokenError unless `token` is a bigint from 1 to 2^63 - 1 */
export function checkToken(resource: string, token: unknown): asserts token is Token {
  if (!isToken(token)) throw new InvalidTokenError(resource, `${typeof token} ${textOf(token).slice(0, 80)}`);
}

/**
 * Compares a token with the highest token that the fence has accepted.
 *
 * @param highest `undefined` if the fence has not accepted a token yet
 * @returns the error to throw, or `undefined` if the fence accepts the token
 */
export function rejection(
  resource: string,
  { bearer, token, minHighest }: Claim,
  highest: Token | undefined,
): StaleTokenError | TokenJumpError | undefined {
  if (highest !== undefined && token < highest) return staleToken(resource, bearer, token, highest);
  if ((highest ?? 0n) < minHighest) return new TokenJumpError(resource, token, highest);
  return undefined;
}

/** Takes the signed token of a lease if the fence can verify signatures. Otherwise takes the plain token. */
function extractToken(bearer: Bearer, wantsSequencer: boolean): unknown {
  if (typeof bearer !== 'object' || bearer === null) return bearer;
  return wantsSequencer && typeof bearer.sequencer === 'string' ? bearer.sequencer : bearer.token;
}

function signedToken(resource: string, text: string, rules: SequencerRules): Token {
  const sequencer = verifySequencer(rules.keys, text, { resource, nowMs: rules.clock?.wallMs() });
  // Compare with `true`: an `async` function returns a promise, which would count as true.
  if ((rules.accepts ?? isLocksOwnResource)(sequencer, resource) !== true) {
    throw new InvalidSequencerError(
      resource,
      `it belongs to the lock "${sequencer.lock}" (slot ${sequencer.slot}), but only the lock "${resource}" may write here. ` +
        `To allow other locks, set the fence's "accepts" option`,
    );
  }
  return sequencer.token;
}

/**
 * By default, a lock may write only to the resource with its own name. The permits of a semaphore (`slot`) have separate tokens,
 * so they cannot share this resource. Shared holders have the same token, so they can.
 */
function isLocksOwnResource({ lock, mode, slot }: Sequencer, resource: string): boolean {
  return resource === lock && !isPermitResource(lock) && (slot === 0 || mode === 'shared');
}

/** A resource, and the token that its fence must check. */
export interface Check {
  readonly resource: string;
  readonly bearer: Bearer;
  /** Aborts when the lease's `maxHoldMs` is over. Then the transaction must roll back, and throw the reason. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Spare connections for cancelling a running statement. Only set if the hold has a time limit, because preparing for that can
   * cost a round trip.
   */
  readonly spares?: Spares | undefined;
  /** Called after the callback. If it returns a promise, the transaction only commits once that has resolved. */
  readonly confirm?: (() => Promise<void> | undefined) | undefined;
}

/** The checks of one transaction. They must be sorted by resource, or two transactions could deadlock. */
export type Checks = readonly [Check, ...Check[]];

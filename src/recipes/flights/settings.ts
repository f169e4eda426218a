import type { Resolved } from '../../callbacks/resolved.ts';
import { checkOptionsArgument } from '../../errors/call-arguments.ts';
import { InvalidArgumentError } from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import type { Lease } from '../../leases/lease.ts';
import { type AcquireSettings, NO_LIMITS } from '../../leases/options.ts';
import { checkFlag } from '../../protocol/arguments.ts';
import { checkSingleUse, type SingleUse } from './single-use.ts';

type Awaitable<T> = T | PromiseLike<T>;
/** What `compute` may return for the value `T`. Pawl also awaits the items of an array. */
type Computed<T> = Awaitable<
  T | NoInfer<T extends readonly unknown[] ? { [Index in keyof T]: Awaitable<T[Index]> } : never>
>;

/** The options that every form of `singleFlight` accepts. `waitMs` and `signal` apply to each caller's own wait. */
export interface FlightSettings<T>
  extends Pick<AcquireSettings, 'ttlMs' | 'waitMs' | 'maxHoldMs' | 'signal' | 'owner' | 'lockDelayMs'> {
  /**
   * Returns the value from your storage, or `undefined` or `null` if it's missing or too old. Read from the primary
   * database, not from a replica.
   */
  readonly read: () => Awaitable<T | NoInfer<Resolved<T>> | undefined | null>;
  /**
   * If the store that holds the locks fails or doesn't respond for a second, calls `compute` anyway, without the lock
   * and without a lease. Every process may then compute the value. Default: false.
   */
  readonly failOpen?: boolean | undefined;
}

/** Options for `singleFlight` when the value is safe to compute again, such as a cache entry. */
export interface ComputeSettings<T, L = Lease> extends FlightSettings<T> {
  /**
   * Computes the value, saves it where `read` will find it, and returns it. Save it through a fence, such as
   * `lease.transaction`.
   */
  readonly compute: (lease: L) => Computed<T>;
  /** If you set this option, see {@link SingleUseSettings} instead. */
  readonly singleUse?: undefined;
}

/** Options for `singleFlight` when computing the value uses up an input, such as a refresh token. */
export interface SingleUseSettings<T> extends FlightSettings<T> {
  /** How to get the input, and where to record the attempts to use it. */
  readonly singleUse: SingleUse;
  /**
   * Uses up the input, saves the result and the next input, and returns the value. Make the save conditional on the
   * stored input still being this one. Don't save through a fence, because even a late result is the only valid one.
   */
  readonly compute: (input: string) => Computed<T>;
}

export type AnyFlightSettings<T> = Omit<ComputeSettings<T, never>, 'singleUse'> & {
  readonly singleUse?: SingleUse | undefined;
};

/** Checks the options of the flight, and returns those of its lock. @throws InvalidArgumentError, UnknownOptionError */
export function lockSettingsOf(settings: AnyFlightSettings<unknown>): AcquireSettings {
  checkOptionsArgument('singleFlight', settings);
  checkOptions(settings, {
    read: 1,
    compute: 1,
    singleUse: 1,
    failOpen: 1,
    ttlMs: 1,
    waitMs: 1,
    maxHoldMs: 1,
    signal: 1,
    owner: 1,
    lockDelayMs: 1,
  });
  const { read, compute, singleUse, failOpen = false, ...rest } = settings;
  if (typeof read !== 'function')
    throw new InvalidArgumentError('read', 'a function that returns the stored value if there is one', read);
  if (typeof compute !== 'function')
    throw new InvalidArgumentError(
      'compute',
      'a function that creates, stores and returns the value',
      compute,
    );
  checkFlag('failOpen', failOpen);
  if (singleUse === undefined) return rest;
  checkSingleUse(singleUse);
  // Even a late result is the only valid one, so a limit that is meant for the client's other calls must not cut `compute` off.
  const { maxHoldMs = NO_LIMITS.maxHoldMs } = rest;
  return { ...rest, maxHoldMs };
}

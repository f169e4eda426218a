import { InvalidArgumentError } from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import type { Lease } from '../../leases/lease.ts';
import type { AcquireSettings } from '../../leases/options.ts';
import { checkFlag } from '../../protocol/arguments.ts';
import { checkSingleUse, type SingleUse } from './single-use.ts';

type Awaitable<T> = T | PromiseLike<T>;

/** What all forms of `singleFlight` take. `waitMs` and `signal` limit each caller's own wait. */
export interface FlightSettings<T>
  extends Pick<AcquireSettings, 'ttlMs' | 'waitMs' | 'maxHoldMs' | 'signal' | 'owner' | 'lockDelayMs'> {
  /** Gives the value from your store, or `undefined` or `null` if it is missing or too old. Read the primary, not a replica. */
  readonly read: () => Awaitable<T | undefined | null>;
  /**
   * If the store of the locks fails or is silent for a second, compute without the lock, and without a lease. Then each process
   * may compute. Default: false.
   */
  readonly failOpen?: boolean | undefined;
}

/** `singleFlight` for a value that may be computed again, such as an entry of a cache. */
export interface ComputeSettings<T, L = Lease> extends FlightSettings<T> {
  /** Makes the value, stores it where `read` finds it, and returns it. Store it through a fence, such as `lease.transaction`. */
  readonly compute: (lease: L) => Awaitable<T>;
  /** With this, the settings are {@link SingleUseSettings}. */
  readonly singleUse?: undefined;
}

/** `singleFlight` for a value that uses up an input, such as a refresh token. */
export interface SingleUseSettings<T> extends FlightSettings<T> {
  /** The input, and where its attempts are recorded. */
  readonly singleUse: SingleUse;
  /**
   * Spends the input, stores the result and the next input, and returns the value. Store them on the condition that the stored input
   * is still this one, and not through a fence: a late result is the only valid one.
   */
  readonly compute: (input: string) => Awaitable<T>;
}

export type AnyFlightSettings<T> = Omit<ComputeSettings<T, never>, 'singleUse'> & {
  readonly singleUse?: SingleUse | undefined;
};

/** Checks the options of the flight, and returns those of its lock. @throws InvalidArgumentError, UnknownOptionError */
export function lockSettingsOf(settings: AnyFlightSettings<unknown>): AcquireSettings {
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
  if (typeof read !== 'function') throw new InvalidArgumentError('read', 'a function', read);
  if (typeof compute !== 'function') throw new InvalidArgumentError('compute', 'a function', compute);
  checkFlag('failOpen', failOpen);
  if (singleUse !== undefined) checkSingleUse(singleUse);
  return rest;
}

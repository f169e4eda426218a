import type { Clock } from '../clock.ts';
import {
  AcquireAbortedError,
  AcquireTimeoutError,
  HeldError,
  InvalidArgumentError,
  ReentrantAcquireError,
} from '../errors.ts';
import { checkFlag } from '../protocol/arguments.ts';
import { type Lease, requestOf } from './lease.ts';
import { ACQUIRE_OPTIONS, type AcquireSettings, type CheckedSettings } from './options.ts';
import { NEVER_MS, withinOrAborted } from './retries.ts';
import type { RunSettings } from './run-work.ts';
import type { Scopes, Surrounding } from './scope.ts';
import { verdict } from './verdict.ts';

/** Options of `withLock` and `transaction`. */
export interface LockSettings extends AcquireSettings {
  /**
   * Only matters if this call is inside the work of another `withLock` call for the same lock. If true, the inner call uses the
   * lease of the outer call. If false, the inner call throws an error. Default: false.
   */
  readonly reentrant?: boolean | undefined;
  /**
   * Set this to true if the resource checks the token of all your writes, and the work reads its data in `lease.transaction`.
   * Then the resource refuses late writes. So the work may go on after the lease was lost, and the loss is not an error.
   */
  readonly fenced?: boolean | undefined;
}

export const LOCK_OPTIONS: Readonly<Record<keyof LockSettings, 1>> = {
  ...ACQUIRE_OPTIONS,
  reentrant: 1,
  fenced: 1,
};

/**
 * Reads the option `fenced`.
 *
 * @throws InvalidArgumentError
 */
export function isFenced(settings: Pick<LockSettings, 'fenced'> | undefined): boolean {
  const fenced = settings?.fenced ?? false;
  checkFlag('fenced', fenced);
  return fenced;
}

export interface NestedCall extends RunSettings {
  readonly settings: CheckedSettings;
  readonly clock: Clock;
}

/**
 * Runs the work of a nested `withLock` call with the lease of the outer call. Waits first for earlier nested calls.
 *
 * @throws ReentrantAcquireError if the lease does not have the mode or permits that the nested call needs; AcquireAbortedError,
 *   HeldError or AcquireTimeoutError if the wait ends early; an error if the lease is lost, released or not renewed in time
 */
export async function runWithin<T>(
  scopes: Scopes,
  { scope, lease }: Surrounding,
  { permits, demand, settings, clock }: NestedCall,
  work: (lease: Lease) => T,
): Promise<Awaited<T>> {
  const { mode, signal } = settings;
  if (signal?.aborted === true) throw new AcquireAbortedError(lease.name, signal.reason);
  if (permits !== scope.permits || (mode === 'exclusive' && lease.mode === 'shared')) {
    throw new ReentrantAcquireError(lease.name, 'to share that lease, use the same mode and permits');
  }
  const request = requestOf(lease);
  const { before, leave } = scope.enter();
  try {
    if (before !== undefined)
      await waitForTurn(Promise.race([before, request.ended]), lease.name, settings, clock);
    lease.assertHeld();
    lease.signal.throwIfAborted();
    const result = await scopes.run(lease, permits, work);
    // Only the outer call reports that the client was closed.
    const standing = request.standing === 'closed' ? 'held' : request.standing;
    if (verdict('error' in result ? 'threw' : 'returned', standing, demand).gives === 'loss')
      lease.assertHeld();
    if ('error' in result) throw result.error;
    return result.value;
  } finally {
    leave();
  }
}

/** Waits for the earlier nested calls. `waitMs` and `signal` limit this wait, as for an acquire. */
async function waitForTurn(
  before: Promise<void>,
  name: string,
  { waitMs, signal }: CheckedSettings,
  clock: Clock,
): Promise<void> {
  if (waitMs === 0) throw new HeldError(name);
  const limitMs = waitMs ?? NEVER_MS;
  if ((await withinOrAborted(clock, limitMs, before, { lock: name, signal })) === undefined)
    throw new AcquireTimeoutError(name, limitMs);
}

export type LeaseWork<T> = (lease: Lease) => T;

/**
 * Finds the options and the work in the arguments of a call. The options can be left out: `withLock(name, work)` or
 * `withLock(name, options, work)`.
 *
 * @throws InvalidArgumentError if the options come after the work
 */
export function optionsAndWork<S extends object, T>(
  first: S | LeaseWork<T>,
  second: LeaseWork<T> | undefined,
): [Partial<S>, LeaseWork<T> | undefined] {
  if (typeof first !== 'function') return [first, second];
  if (second !== undefined) throw optionsTooLate(second);
  return [{}, first];
}

/** The error for a call that has its options after the work, such as `withLock(name, work, options)`. */
export function optionsTooLate(options: unknown): InvalidArgumentError {
  return new InvalidArgumentError('work', 'the last argument, with the options before it', options);
}

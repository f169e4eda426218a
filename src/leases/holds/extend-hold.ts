/** The calls of a lease that change how long it is held. `Lease` documents them. */

import { describeArgument } from '../../errors/describe.ts';
import { invalidArgument } from '../../errors/invalid-argument.ts';
import { isThenable } from '../../objects/thenable.ts';
import { isAbort } from '../finish-signal.ts';
import { limitOf } from '../options.ts';
import type { LockRequest } from '../requests/request.ts';
import { Hold } from './hold.ts';

/** @returns resolves after the release. Never rejects. @throws InvalidArgumentError, NotHeldError */
export function waitUntil(request: LockRequest, given: PromiseLike<unknown>): Promise<void> {
  if (!isThenable(given))
    throw invalidArgument(
      'promise',
      `lease.waitUntil needs a promise, but got ${describeArgument(given)}. Start the work and pass its promise without awaiting it, as in lease.waitUntil(upload()).`,
    );
  const promise = Promise.resolve(given);
  promise.catch((error) => {
    if (!isAbort(error, request)) request.context.log.promiseFailed(request.first.name, error);
  });
  // Don't throw for a lost lease. The callback finds out through its signal, and the caller when the callback finishes.
  if (request.leaseState !== 'lost' && request.phase !== 'closed') request.assertHeld();
  holdOf(request).keepFor(promise);
  return request.released;
}

/** @throws InvalidArgumentError, LeaseLostError, NotHeldError */
export function extendHold(request: LockRequest, ms: number): void {
  if (ms === undefined)
    throw invalidArgument(
      'ms',
      'lease.extendHold needs the new time limit in milliseconds, as in extendHold(30_000), or Infinity to remove the limit.',
    );
  const limitMs = limitOf('ms', ms, 1) ?? Number.POSITIVE_INFINITY;
  request.assertHeld();
  const hold = request.context.holds.current(request) ?? request.callback.root ?? new Hold(request);
  hold.extend(limitMs, `its maxHoldMs ran out ${ms} ms after the last call to extendHold`);
}

/** Returns the hold around the current code. For a lease from `acquire`, it creates one, which takes over the release. */
function holdOf(request: LockRequest): Hold {
  const existing = request.context.holds.current(request) ?? request.callback.root;
  if (existing !== undefined) return existing;
  const root = request.callback.begin();
  root.afterLast = async () => {
    request.forgetLimits();
    if (await request.releaseFindsLoss()) throw request.loss;
  };
  return root;
}

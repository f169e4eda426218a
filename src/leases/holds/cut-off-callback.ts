import { isPromise } from '../../fences/bearer.ts';
import { confirmIfLate, type LeaseChecks } from '../fencing/late-writes.ts';

/**
 * Wraps a transaction's callback so that it throws when the lease is cut off, even if it hangs, or if it ends too late to be
 * committed. The fence then rolls back, as for any error. A synchronous callback stays synchronous.
 */
export function untilCutOff(callback: unknown, checks: LeaseChecks): unknown {
  const [{ signal }] = checks;
  if (signal === undefined || typeof callback !== 'function') return callback;
  const throwIfCutOff = (value: unknown) => {
    signal.throwIfAborted();
    return value;
  };
  const beforeCommit = (value: unknown) =>
    confirmIfLate(checks)?.then(() => throwIfCutOff(value)) ?? throwIfCutOff(value);
  const limited = (tx: unknown) => {
    signal.throwIfAborted();
    const result: unknown = callback(tx);
    return isPromise(result) ? unlessAborted(result, signal).then(beforeCommit) : throwIfCutOff(result);
  };
  // Keep an `async` function recognizable, because the fence of a synchronous client rejects one before running it.
  const isAsync = Object.prototype.toString.call(callback) === '[object AsyncFunction]';
  return isAsync ? async (tx: unknown) => limited(tx) : limited;
}

function unlessAborted(callback: PromiseLike<unknown>, signal: AbortSignal): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    if (signal.aborted) onAbort();
    Promise.resolve(callback)
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', onAbort));
  });
}

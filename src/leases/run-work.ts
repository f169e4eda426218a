import { LeaseLostError } from '../errors/index.ts';
import { withGuardRefusal } from '../fences/guard-refusal.ts';
import { within } from '../runtime/clock.ts';
import { Lease } from './lease.ts';
import type { LockRequest } from './request.ts';
import { OVERTIME_MS } from './retries.ts';
import type { Scopes, WorkResult } from './scope.ts';
import { type Demand, type Standing, verdict } from './verdict.ts';

export interface RunSettings {
  /** The number of permits of a semaphore, or `null` for a lock. */
  readonly permits: number | null;
  readonly demand: Demand;
  /** Called between the work and the release. @param failure why the work does not count as done; `undefined` if it does */
  readonly beforeRelease?: (failure: { readonly error: unknown } | undefined) => void;
}

/** What the verdict gives the caller. Only a term ends with `again`, and has an `error` if it failed. */
export type Ending<T> =
  | { readonly gives: 'value'; readonly value: Awaited<T> }
  | { readonly gives: 'error' | 'loss'; readonly error: unknown }
  | { readonly gives: 'again'; readonly error?: unknown };

/** Runs `work` with the lease of this request, releases the lease, and returns or throws what the verdict says. */
export async function runUnder<T>(
  scopes: Scopes,
  request: LockRequest,
  settings: RunSettings,
  work: (lease: Lease) => T,
): Promise<Awaited<T>> {
  const ending = await runToEnd(scopes, request, settings, work);
  if (ending.gives === 'value') return ending.value;
  throw ending.error;
}

/**
 * Like {@link runUnder}, but returns how the work ended.
 *
 * @throws InvalidArgumentError if the request has had a work before
 */
export async function runToEnd<T>(
  scopes: Scopes,
  request: LockRequest,
  settings: RunSettings,
  work: (lease: Lease) => T,
): Promise<Ending<T>> {
  request.takeForWork();
  const { permits, demand } = settings;
  const ran = await scopes.run(new Lease(request, demand === 'fenced'), permits, work);
  // After `lease.fence`, this is the first place where Pawl sees the errors of the user's statements.
  const result =
    'error' in ran
      ? { error: withGuardRefusal(ran.error, [{ resource: request.first.name, bearer: null }]) }
      : ran;
  if (
    !request.isStreaming ||
    'error' in result ||
    verdict('returned', request.standing, demand).gives !== 'value'
  )
    return await conclude(request, settings, result);
  // The caller gets the response now. The work ends with its streams, and their reader hears of a loss.
  request.streams.afterLast = async (failure) => {
    const ending = await conclude(request, settings, failure ?? { value: undefined });
    if (ending.gives === 'loss') throw ending.error;
    if (request.loss !== undefined && !request.session.hasTimedOut) throw request.loss;
  };
  return { gives: 'value', value: result.value };
}

/** Releases the lease of a work that has ended, and applies the verdict. */
async function conclude<T>(
  request: LockRequest,
  { demand, beforeRelease }: RunSettings,
  result: WorkResult<T>,
): Promise<Ending<T>> {
  const workEnd = 'error' in result ? 'threw' : 'returned';
  let { standing } = request;
  request.forgetLimits();
  if (standing === 'cutOff') {
    // So the lock is usually free when the caller sees the error, and a `close()` that follows keeps the lock-delay.
    await within(request.context.clock, OVERTIME_MS, request.removal());
  }
  if (beforeRelease !== undefined) {
    const failure = 'error' in result ? result : { error: request.signal.reason };
    beforeRelease(verdict(workEnd, standing, demand).isDone ? undefined : failure);
  }
  const explained = 'error' in result ? request.context.refusedWrites.explained(result.error) : undefined;
  if (explained !== undefined) await explained;
  if (await request.releaseFindsLoss()) standing = 'lost';
  const { gives } = verdict(workEnd, standing, demand);
  if ('error' in result && gives === 'loss') return { gives, error: request.cutOff };
  if ('error' in result) return { gives: gives === 'again' ? gives : 'error', error: result.error };
  if (gives === 'value') return { gives, value: result.value };
  if (gives === 'again' && standing === 'atRisk') return { gives };
  return { gives, error: lossOf(request, standing, result) };
}

const REASONS: Partial<Record<Standing, string>> = {
  atRisk: 'it was not renewed in time, so its signal told the work to stop',
  cutOff: 'its maxHoldMs was over before the work ended',
  closed: 'its client was closed during the work',
};

function lossOf(request: LockRequest, standing: Standing, { value }: { value: unknown }): LeaseLostError {
  const { name, token } = request.first;
  const reason = REASONS[standing] ?? 'it ended during the work';
  return new LeaseLostError(name, token, reason, { cause: request.signal.reason, finished: true, value });
}

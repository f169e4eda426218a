/**
 * Decides about a write under a lease that is known to be lost, which only a callback with `fenced: true` may attempt.
 *
 * The fence only knows the holders that have used it. The next holder may have read its data without the fence, and would then
 * overwrite a late write that the fence has accepted. So the store must also confirm that nobody else has the lock.
 *
 * Whoever forces a release wants the holder to stop, so no write goes ahead after that, with or without the option.
 */

import { InvalidArgumentError, LeaseLostError } from '../../errors/index.ts';
import type { Check } from '../../fences/bearer.ts';
import type { GrantedLock } from '../../protocol/service.ts';
import { within } from '../../runtime/clock.ts';
import type { LockRequest } from '../requests/request.ts';

/** How long a late write waits for the store, in ms. */
const STORE_TIMEOUT_MS = 2000;

/** The check of one lock's token, and the lease that it comes from. */
export interface LeaseCheck extends Check {
  readonly request: LockRequest;
  readonly grant: GrantedLock;
  /** Whether the lease's callback has `fenced: true`. */
  readonly fenced: boolean;
}

export type LeaseChecks = readonly [LeaseCheck, ...LeaseCheck[]];

/** Without `fenced`, a write only gets this far if it began under a valid lease, and then only a forced release stops it. */
export function isLate({ fenced, request }: LeaseCheck): boolean {
  return fenced ? request.leaseState === 'lost' : request.why?.cause === 'broken';
}

/** Reports that the client itself rejects a write. @throws LeaseLostError */
export function rejectLateWrite(request: LockRequest, grant: GrantedLock, because = ''): never {
  const reason = `it ended before this write, which changed nothing${because}. The cause: ${request.why?.reason}`;
  const error = new LeaseLostError(grant.name, grant.token, reason, { cause: request.loss, retryable: true });
  request.context.rejectedWrites.report(grant, error);
  throw error;
}

/** Asks the store about the lost leases among these. @returns a function that rejects the write, if it must not go ahead */
export async function findObjection(checks: LeaseChecks): Promise<(() => never) | undefined> {
  const objections = await Promise.all(checks.filter(isLate).map(objectionTo));
  return objections.find((objection) => objection !== undefined);
}

/** Call this just before a write takes effect. @returns what to wait for if a lease is lost, which rejects if there is an objection */
export function confirmIfLate(checks: LeaseChecks): Promise<void> | undefined {
  return checks.some(isLate) ? findObjection(checks).then((reject) => reject?.()) : undefined;
}

async function objectionTo({ request, grant, fenced }: LeaseCheck): Promise<(() => never) | undefined> {
  if (request.why?.isForced === true) return () => rejectLateWrite(request, grant);
  const { service, clock } = request.context;
  const { name, token, slot } = grant;
  // The holder may have missed the message about a forced release, because it was frozen, or is behind a pooler.
  const asked = Promise.all([
    service.ask({ method: 'inspect', name }),
    service.ask({ method: 'wasBroken', name, token, slot }).catch(falseIfUnknownCall),
  ]).catch(() => undefined);
  const [lock, wasBroken] = (await within(clock, STORE_TIMEOUT_MS, asked))?.value ?? [];
  // Silence is no consent, because others take over precisely when this client is cut off from the store.
  if (lock === undefined)
    return () => rejectLateWrite(request, grant, ", because the store didn't say who has the lock now");
  if (wasBroken)
    return () => rejectLateWrite(request, grant, ', because somebody has force-released the lock');
  // The write began under a valid lease, so the fence has seen its token before any rival's.
  if (!fenced) return undefined;
  const hasRival = lock.holders.some(
    (holder) => holder.token !== token && (!request.isPermit || holder.slot === slot),
  );
  // A waiter gets the lock as soon as the store has noticed the loss.
  if (!hasRival && lock.waiting === 0) return undefined;
  return () => rejectLateWrite(request, grant, ', because another caller has the lock or is waiting for it');
}

/** A lock server of 0.12.0 doesn't have the call. */
function falseIfUnknownCall(error: unknown): false {
  if (error instanceof InvalidArgumentError && error.parameter === 'method') return false;
  throw error;
}

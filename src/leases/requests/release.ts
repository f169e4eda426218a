/** The two calls that end a lease. Each is retried until the store responds, and dispatches its result to the request. */

import type { RequestId, RunReport } from '../../core/commands.ts';
import { isPawlError, type PawlError } from '../../errors/index.ts';
import type { Timer } from '../../runtime/clock.ts';
import type { ClientContext } from '../context.ts';
import type { CheckedSettings } from '../options.ts';
import { responseOf, retry } from '../retries.ts';
import type { Grants, RequestEvent } from './request-state.ts';

interface LeavingRequest {
  readonly context: ClientContext;
  readonly session: { readonly ended: PawlError | undefined };
  readonly id: RequestId & { readonly traceparent: string | undefined };
  readonly settings: CheckedSettings;
  readonly grants: Grants;
  readonly forget: boolean;
  readonly callback: { readonly report: RunReport | undefined };
  dispatch(event: RequestEvent): void;
}

const RELEASED: RequestEvent = { kind: 'left', successors: [] };

/** @returns stops the retries */
export function sendRelease(lease: LeavingRequest): Timer {
  const { context, grants, forget } = lease;
  const { report } = lease.callback;
  const { session, request, traceparent } = lease.id;
  const call = { method: 'release', session, request, traceparent, grants, forget, ...report } as const;
  const finish = (hasLeft: boolean) => lease.dispatch(hasLeft ? RELEASED : { kind: 'notHeld' });
  const failed = (cause: unknown) => lease.dispatch({ kind: 'leaveFailed', cause });
  let isRepeated = false;
  const mayRetry = () => {
    isRepeated = true;
    return true;
  };
  return retry(context.clock, () => context.service.ask(call), mayRetry, {
    answered: ({ kind }) => {
      // The store may delete a released request, so "not held" on a retry can mean that an earlier attempt succeeded.
      if (kind === 'notHeld' && isRepeated) wasReleasedEarlier(lease).then(finish, failed);
      else finish(kind !== 'notHeld');
    },
    failed,
  });
}

/** Moves the lease to another session. @returns stops the retries */
export function sendTransfer(lease: LeavingRequest, toSession: string): Timer {
  const { context, session, id, grants, forget, settings } = lease;
  const to = { session: toSession, request: id.request };
  const call = { method: 'transfer', ...id, grants, to, owner: settings.owner, forget } as const;
  const mayRetry = () => session.ended === undefined;
  return retry(context.clock, () => context.service.ask(call), mayRetry, {
    answered: (response) =>
      lease.dispatch(response.kind === 'notHeld' ? response : { kind: 'left', successors: response.grants }),
    failed: (cause) => lease.dispatch({ kind: 'leaveFailed', cause }),
  });
}

/**
 * Finds out whether a release succeeded, after its first attempt got no response and a retry got "not held". It did if the
 * session is alive and nobody has force-released the lock.
 */
async function wasReleasedEarlier({ context, id, grants }: LeavingRequest): Promise<boolean> {
  const { service, clock } = context;
  try {
    const reads = grants.map(({ name }) => responseOf(clock, () => service.ask({ method: 'inspect', name })));
    const states = await Promise.all(reads);
    const isBroken = states.some(
      ({ lastBreak }, i) => lastBreak !== null && lastBreak.token >= (grants[i]?.token ?? 0n),
    );
    // Check the session last: the store remembers forced releases only until the session ends.
    return (
      !isBroken &&
      (await responseOf(clock, () => service.ask({ method: 'keepAlive', session: id.session }))).alive
    );
  } catch (error) {
    // The client may have permission to acquire locks but not to inspect them. In that case, assume that the lease was lost.
    if (isPawlError(error) && error.code === 'PAWL_FORBIDDEN') return false;
    throw error;
  }
}

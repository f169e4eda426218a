import { withResolvers } from '../builtins.ts';
import { isPawlError, OutcomeUnknownError } from '../errors.ts';
import type { Request } from './request.ts';
import { answerOf, keepAsking } from './settle.ts';

/** How long the caller of a release waits for the store, in ms. After that, the release continues in the background. */
const PATIENCE_MS = 5000;

/**
 * Releases a lease. Retries until the store has confirmed the release, or until the client's session has ended.
 *
 * @throws NotHeldError, LeaseLostError; OutcomeUnknownError if the store does not answer within 5 s. The release then continues
 *   in the background.
 */
export function release(lease: Request): Promise<void> {
  try {
    lease.startRelease();
  } catch (error) {
    return Promise.reject(error);
  }
  const { session, id, grants, forget, context } = lease;
  const { request, traceparent } = id;
  const { clock, service } = context;
  const { promise, resolve, reject } = withResolvers<void>();
  lease.leaving = promise;
  const onUnknown = (cause?: unknown) =>
    reject(lease.loss ?? new OutcomeUnknownError(`the release of lock "${lease.first.name}"`, { cause }));
  const timer = clock.setTimer(PATIENCE_MS, onUnknown);
  const over = (happened: boolean | undefined, cause?: unknown) => {
    timer.cancel();
    // If the release failed, the lock becomes free when the session ends. So this lease must not keep the session alive.
    session.remove(lease);
    if (happened === true) lease.ended('released');
    if (happened === false) lease.lost('the engine says that it is not held');
    if (happened === undefined || lease.loss !== undefined) onUnknown(cause);
    else resolve();
  };
  const failed = (error: unknown) => over(undefined, error);
  let attempts = 0;
  keepAsking(clock, {
    attempt: () => {
      attempts += 1;
      return service.ask({
        method: 'release',
        session: id.session,
        request,
        traceparent,
        grants,
        forget,
        doneTickMs: lease.doneTickMs,
      });
    },
    goOn: () => session.ended === undefined,
    answered: ({ kind }) => {
      // The store may have forgotten a released request. So after the answer "not held", an earlier attempt may have succeeded.
      if (kind === 'notHeld' && attempts > 1) hasHappened(lease).then(over, failed);
      else over(kind !== 'notHeld');
    },
    failed,
  });
  return promise;
}

/**
 * Finds out whether a release succeeded if its first attempt got no answer and a retry got the answer "not held". If the session
 * is alive and nobody took the lock away by force, the first attempt succeeded.
 */
async function hasHappened({ context, id, grants }: Request): Promise<boolean> {
  const { service, clock } = context;
  try {
    const looks = grants.map(({ name }) => answerOf(clock, () => service.ask({ method: 'inspect', name })));
    const states = await Promise.all(looks);
    const isBroken = states.some(
      ({ lastBreak }, i) => lastBreak !== null && lastBreak.token >= (grants[i]?.token ?? 0n),
    );
    // Check the session last: the store remembers forced releases only until the session ends.
    return (
      !isBroken &&
      (await answerOf(clock, () => service.ask({ method: 'keepAlive', session: id.session }))).alive
    );
  } catch (error) {
    // The client may have the right to acquire locks, but not to read their state. Then assume that the lease was lost.
    if (isPawlError(error) && error.code === 'PAWL_FORBIDDEN') return false;
    throw error;
  }
}

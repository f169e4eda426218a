import type { Pawl } from '../../client/pawl.ts';
import { AcquireTimeoutError, EngineUnavailableError } from '../../errors/index.ts';
import { OVERTIME_MS } from '../../leases/retries.ts';
import { disposable, systemClock, type Timer, within } from '../../runtime/clock.ts';
import { type Place, storeName, withPawl } from '../stores/store.ts';
import { LazyClient } from './lazy-client.ts';
import { whenStoreIsSilent } from './store-silence.ts';

/** How long the acquire may wait if connecting has used up `--wait`, in ms. That is enough to get a free lock. */
const MIN_WAIT_MS = 250;
/**
 * A job that retries through outages connects during its acquire, so on a slow network, connecting alone could use up a short
 * `--wait`. With a wait below this many ms, it therefore connects first, for as long as the store keeps responding.
 */
const SHORT_WAIT_MS = 10_000;

export interface Wait {
  readonly signal: AbortSignal;
  /** `undefined` means no limit, and 0 one attempt. */
  readonly waitMs: number | undefined;
}

/**
 * Connects, calls `callback`, and closes the client. Until `callback` has its lock, `wait` limits all three steps: this
 * function gives up on an unresponsive store {@link OVERTIME_MS} after the wait has ended. A store that responds, but is too far
 * away to connect within the wait, still gets asked for the lock.
 *
 * @param wait with `isPatient`, `callback` starts before the client has connected, so that it can retry through an outage.
 * @param callback acquires a lock within the wait that it gets, and may then work under the lock. If it has more to do after
 *   the store has declined, it calls `endWait` first.
 * @throws EngineUnavailableError if the store or server doesn't respond; and whatever `callback` throws.
 */
export async function withinWait<T>(
  place: Place,
  { signal, waitMs, isPatient }: Wait & { readonly isPatient: boolean },
  callback: (pawl: Pawl, wait: Wait, endWait: () => void) => Promise<T>,
): Promise<T> {
  const fromMs = systemClock.monotonicMs();
  const { promise: givenUp, resolve, reject } = Promise.withResolvers<T>();
  const tooLate = new AbortController();
  const timers: Timer[] = [];
  /** The callback's promise, set once it has settled or the store has queued the acquire, which then enforces its own timeout. */
  let respondedResult: Promise<T> | undefined;
  const giveUp = () => {
    // The store did respond, so the callback's result is more informative than a timeout.
    if (respondedResult !== undefined) return resolve(respondedResult);
    reject(noResponse(place));
    tooLate.abort();
  };
  const giveUpAfter = (delayMs: number) => timers.push(systemClock.setTimer(delayMs + OVERTIME_MS, giveUp));
  const onAbort = () => giveUpAfter(0);
  const clearDeadline = () => {
    signal.removeEventListener('abort', onAbort);
    for (const timer of timers) timer.cancel();
  };
  signal.addEventListener('abort', onAbort);
  const lazy = isPatient ? new LazyClient(place) : undefined;
  // Connecting has a shorter deadline, because there is no request to cancel yet.
  const connecting = waitMs && !isPatient ? whenStoreIsSilent(waitMs + MIN_WAIT_MS, giveUp) : undefined;
  if (connecting !== undefined) timers.push(connecting);
  let isConnected = !isPatient;

  const withClient = (pawl: Pawl) => {
    connecting?.cancel();
    pawl.on('acquired', clearDeadline);
    const spentMs = Math.floor(systemClock.monotonicMs() - fromMs);
    const leftMs = waitMs && Math.max(waitMs - spentMs, Math.min(waitMs, MIN_WAIT_MS));
    if (waitMs && leftMs) giveUpAfter(isConnected ? leftMs : Math.max(waitMs - spentMs, -OVERTIME_MS));
    const result: Promise<T> = callback(
      pawl,
      { signal: AbortSignal.any([signal, tooLate.signal]), waitMs: leftMs },
      clearDeadline,
    )
      .catch((error: unknown) => {
        // Fail without waiting for `close`, which the store wouldn't respond to either. The request has left nothing behind.
        if (error instanceof EngineUnavailableError && error.outcome === 'definite') reject(error);
        // Report the --wait that the user passed, rather than what was left of it after connecting.
        if (!(waitMs && error instanceof AcquireTimeoutError)) throw error;
        throw new AcquireTimeoutError(error.lock, waitMs, error.holders, error.moreHolders);
      })
      .finally(() => {
        respondedResult = result;
      });
    pawl.on('queued', () => {
      respondedResult = result;
    });
    return result;
  };
  try {
    if (lazy !== undefined && waitMs && waitMs < SHORT_WAIT_MS)
      isConnected = await connectFirst(lazy, signal);
    return await Promise.race([lazy?.use(withClient) ?? withPawl(place, withClient), givenUp]);
  } catch (error) {
    // The acquire only knows that it ran out of time. The failed connection says why.
    if (lazy?.hasConnected === false && error instanceof EngineUnavailableError)
      throw lazy.lastFailure ?? noResponse(place);
    throw error;
  } finally {
    clearDeadline();
  }
}

/** Waits for the client's first attempt to connect, unless the store is silent or `signal` aborts. @returns whether it has connected */
async function connectFirst(lazy: LazyClient, signal: AbortSignal): Promise<boolean> {
  const { promise: isSilent, resolve } = Promise.withResolvers<boolean>();
  using _silence = disposable(whenStoreIsSilent(0, () => resolve(false)));
  const attempt = await within(
    systemClock,
    SHORT_WAIT_MS,
    Promise.race([lazy.connectEarly(), isSilent]),
    signal,
  );
  return attempt?.value === true;
}

/** The error for a store or server that has let a deadline pass. */
export function noResponse(place: Place): EngineUnavailableError {
  const message = `${storeName(place)} did not respond in time, so the lock was not acquired. Check that it is running and reachable, or use a longer --wait.`;
  return new EngineUnavailableError(message, 'indefinite');
}

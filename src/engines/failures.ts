import {
  EngineUnavailableError,
  type ErrorOutcome,
  type PawlError,
  StoreUnusableError,
} from '../errors/index.ts';
import { messageOf } from '../errors/message-of.ts';
import type { Clock } from '../runtime/clock.ts';
import type { CommitResult } from './engine.ts';

/* How engines handle a store that returns an error or doesn't respond. */

/** Longest time to wait for a response or a connection from a store, in ms. */
export const RESPONSE_TIMEOUT_MS = 5000;
/** Longest time to wait while a store creates a table or an index, in ms. A busy server needs far longer for that than for a call. */
export const CREATION_TIMEOUT_MS = 60_000;
/** How long the calls in flight may go on after `close`, in ms. Then they fail, so that a silent store can't keep the process running. */
export const CLOSE_GRACE_MS = 1000;

/**
 * Waits for a response from a store, for at most `timeoutMs`. While this function waits, the process does not exit.
 *
 * @param errorFor makes the error for a timeout.
 * @throws the error of `response`, or the error for a timeout.
 */
export function withResponseTimeout<T>(
  clock: Clock,
  response: Promise<T>,
  errorFor = (why: string) => new Error(why),
  timeoutMs = RESPONSE_TIMEOUT_MS,
): Promise<T> {
  // Every command passes through here, so this avoids the second promise that `within` would need.
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(timeoutMs, () => reject(errorFor(`no response within ${timeoutMs} ms`)));
    response.then(
      (value) => {
        timer.cancel();
        resolve(value);
      },
      (error) => {
        timer.cancel();
        reject(error);
      },
    );
  });
}

/**
 * Creates the error that callers of an engine get if its store fails.
 *
 * @param store the name of the store.
 * @param why the store's response, or what happened instead of a response.
 * @param advice what the user should do.
 */
export function unavailable(
  store: string,
  why: string,
  outcome: ErrorOutcome,
  cause?: unknown,
  advice = /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|no response/.test(why)
    ? 'Check that it is running, and that the host and the port are right.'
    : 'Check that it is running and accepts writes.',
): EngineUnavailableError {
  const message = `${store} failed: ${why.replace(/\.$/, '')}. ${advice}`;
  return new EngineUnavailableError(message, outcome, cause === undefined ? undefined : { cause });
}

/**
 * Creates the error for a rejected login. If no login has succeeded yet, the settings are wrong. Otherwise it counts as an
 * outage, because the credentials may work again, for example after a password rotation.
 *
 * @param where the subject of the sentence "… cannot be used"
 */
export function rejectedLogin(
  { store, where }: { readonly store: string; readonly where: string },
  hasLoggedIn: boolean,
  message: string,
  advice: string,
  cause: unknown,
): PawlError {
  if (hasLoggedIn) return unavailable(store, message, 'definite', cause, `${advice}.`);
  return new StoreUnusableError(where, `${message.replace(/\.$/, '')}. ${advice}`, { cause });
}

/**
 * Returns the results of all parts of a batch, or throws if a part has failed. The error's outcome is `definite` only if no write
 * of the batch happened.
 *
 * @param earlier the results of earlier parts of the same batch.
 */
export function allOrError(
  settled: readonly PromiseSettledResult<CommitResult | readonly CommitResult[]>[],
  earlier: readonly CommitResult[],
): CommitResult[] {
  const results = [...earlier, ...settled.flatMap((one) => (one.status === 'fulfilled' ? one.value : []))];
  const errors = settled.flatMap((one): unknown[] => (one.status === 'rejected' ? [one.reason] : []));
  if (errors.length === 0) return results;
  const isUnknown = (error: unknown) =>
    error instanceof EngineUnavailableError && error.outcome === 'indefinite';
  const [first] = errors;
  const worst = errors.find(isUnknown) ?? first;
  const happened = results.some(({ kind }) => kind === 'committed');
  if (!happened || isUnknown(worst)) throw worst;
  throw new EngineUnavailableError(messageOf(worst), 'indefinite', { cause: worst });
}

import { randomInt } from 'node:crypto';
import { AcquireAbortedError, isPawlError, PawlError } from '../errors/index.ts';
import { isSuspension } from '../errors/suspension.ts';
import type { Reply } from '../protocol/service.ts';
import { type Clock, type Timer, within } from '../runtime/clock.ts';

/**
 * The delay before the first retry, in ms. It doubles each time, up to {@link MAX_DELAY_MS}. Jitter is added, so that clients
 * don't all retry at the same time after an outage.
 */
const FIRST_DELAY_MS = 25;
const MAX_DELAY_MS = 1000;
/** How often a call is retried if the client does not know whether the call succeeded. */
const MAX_RETRIES = 3;
/** For how long a call without a response is retried, in ms. */
const RETRY_FOR_MS = 5000;

/**
 * How long a failed acquire may go on after its wait has ended, in ms. It cancels its request in this time. With the caller's own
 * steps, this stays below the second that L5 allows.
 */
export const OVERTIME_MS = 800;

/**
 * Whether to retry after a temporary error. It is called both before and after the backoff.
 *
 * @param tries how many attempts have failed
 */
export type RetryPolicy = (error: PawlError, tries: number) => boolean;

/**
 * Sends a call, and retries after temporary errors. All retries of a client happen here (C5).
 *
 * @param attempt sends the call. A retry sends the same IDs and tokens, so it is idempotent.
 * @param reply gets the response, or the error of the last attempt
 * @returns a timer whose `cancel` stops the retries. `reply` still gets the result of an attempt that is in flight.
 */
export function retry<T>(
  clock: Clock,
  attempt: () => Promise<T>,
  mayRetry: RetryPolicy,
  reply: Reply<T>,
): Timer {
  let tries = 0;
  let isCancelled = false;
  let backoff: Timer | undefined;
  const send = () => void attempt().then((response) => reply.answered(response), onError);
  const onError = (error: unknown) => {
    tries += 1;
    const shouldRetry = () =>
      !isCancelled && error instanceof PawlError && error.retryable && mayRetry(error, tries);
    if (!shouldRetry()) return reply.failed(error);
    const delayMs = Math.min(FIRST_DELAY_MS * 2 ** (tries - 1), MAX_DELAY_MS);
    const resume = () => (shouldRetry() ? send() : reply.failed(error));
    const jitteredMs = randomInt(delayMs, Math.ceil(delayMs * 1.5) + 1);
    // A call may have little of its `waitMs` left when the suspension ends.
    const backoffMs = isSuspension(error) ? Math.min(jitteredMs, error.suspendedMs) : jitteredMs;
    backoff = clock.setTimer(backoffMs, resume, { keepProcess: false });
  };
  send();
  return {
    cancel: () => {
      isCancelled = true;
      backoff?.cancel();
    },
  };
}

/** Like {@link retry}, but returns a promise. */
export function settle<T>(clock: Clock, attempt: () => Promise<T>, mayRetry: RetryPolicy): Promise<T> {
  return new Promise((answered, failed) => retry(clock, attempt, mayRetry, { answered, failed }));
}

/** Whether an error says that the store did not respond. */
export function isOutage(error: unknown): boolean {
  return isPawlError(error) && ['PAWL_ENGINE_UNAVAILABLE', 'PAWL_OUTCOME_UNKNOWN'].includes(error.code);
}

/** Calls `listener` once a call can't reach the store any more. After a timeout or a broken connection, that never happens. */
export function onceAnswered(response: Promise<unknown>, listener: () => void): void {
  response.then(listener, (error) => isPawlError(error) && error.outcome === 'definite' && listener());
}

/** Whether to retry a call if the client does not know whether the call succeeded. */
export function isWorthARetry(tries: number): boolean {
  return tries <= MAX_RETRIES;
}

/** Retries for up to 5 s from now, if the client does not know whether the call succeeded. */
export function whileUnknown(clock: Clock): RetryPolicy {
  const untilMs = clock.monotonicMs() + RETRY_FOR_MS;
  let isUnknown = false;
  return (error, tries) => {
    isUnknown ||= error.outcome === 'indefinite';
    return isUnknown && isWorthARetry(tries) && clock.monotonicMs() < untilMs;
  };
}

/** Sends a call and returns its response, retrying with the {@link whileUnknown} policy. */
export function responseOf<T>(clock: Clock, attempt: () => Promise<T>): Promise<T> {
  // The caller waits, so the process must keep running between two attempts.
  const running = clock.setTimer(NEVER_MS, () => {});
  return settle(clock, attempt, whileUnknown(clock)).finally(() => running.cancel());
}

/**
 * Like {@link responseOf}, for a call that changes the store. If an attempt has lost its response and the retries can't connect,
 * this throws that attempt's error, because the last one would claim that nothing has changed (C5).
 */
export function responseOfWrite<T>(clock: Clock, attempt: () => Promise<T>): Promise<T> {
  let indefinite: PawlError | undefined;
  return responseOf(clock, () =>
    attempt().catch((error: unknown) => {
      if (isPawlError(error) && error.outcome === 'indefinite') indefinite = error;
      throw isOutage(error) ? (indefinite ?? error) : error;
    }),
  );
}

/** A delay of about 35 years, in ms. A timer with this delay keeps the process running until it is cancelled. */
export const NEVER_MS = 2 ** 40;

/**
 * Like {@link within}, for a step of an acquire.
 *
 * @throws AcquireAbortedError if the caller's signal aborts first
 */
export async function withinOrAborted<T>(
  clock: Clock,
  limitMs: number,
  promise: Promise<T>,
  { lock, signal }: { readonly lock: string; readonly signal: AbortSignal | undefined },
): Promise<{ value: T } | undefined> {
  const response = await within(clock, limitMs, promise, signal);
  if (response === undefined && signal?.aborted === true) throw new AcquireAbortedError(lock, signal.reason);
  return response;
}

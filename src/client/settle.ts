import { randomInt } from 'node:crypto';
import { type Clock, sleep, within } from '../clock.ts';
import { AcquireAbortedError, PawlError } from '../errors.ts';

/**
 * The pause before the first retry, in ms. Each further pause is twice as long, up to {@link LONGEST_PAUSE_MS}. A random part is
 * added, so that not all clients retry at the same time after an outage.
 */
const FIRST_PAUSE_MS = 25;
const LONGEST_PAUSE_MS = 1000;
/** How often a call is retried if the client does not know whether the call succeeded. */
const RETRIES = 3;
/** For how long a call without an answer is retried, in ms. */
const ANSWER_LIMIT_MS = 5000;

/**
 * How long a failed acquire may go on after its wait has ended, in ms. It cancels its request in this time. With the caller's own
 * steps, this stays below the second that L5 allows.
 */
export const OVERTIME_MS = 800;

/** A call to the lock service, with retries. */
export interface Question<T> {
  /** Sends the call. A retry sends the same ids and tokens, so the call has no second effect. */
  attempt(): Promise<T>;
  /**
   * Whether to retry after a temporary error. Called before the pause and again after the pause.
   *
   * @param tries how many attempts have failed
   */
  goOn(error: PawlError, tries: number): boolean;
  answered(value: T): void;
  /**
   * Called when there are no more retries.
   *
   * @param error the error of the last attempt
   */
  failed(error: unknown): void;
}

/** Sends a call, and retries after temporary errors. All retries of a client happen here (C5). */
export function keepAsking<T>(clock: Clock, question: Question<T>): void {
  question.attempt().then(
    (value) => question.answered(value),
    (error) => void askAgain(clock, question, error),
  );
}

async function askAgain<T>(clock: Clock, question: Question<T>, firstError: unknown): Promise<void> {
  let error = firstError;
  let pauseMs = FIRST_PAUSE_MS;
  for (let tries = 1; ; tries += 1) {
    if (!(error instanceof PawlError && error.retryable && question.goOn(error, tries))) break;
    await sleep(clock, randomInt(pauseMs, Math.ceil(pauseMs * 1.5) + 1), { keepProcess: false });
    if (!question.goOn(error, tries)) break;
    pauseMs = Math.min(pauseMs * 2, LONGEST_PAUSE_MS);
    let value: T;
    try {
      value = await question.attempt();
    } catch (next) {
      error = next;
      continue;
    }
    question.answered(value);
    return;
  }
  question.failed(error);
}

/** Like {@link keepAsking}, but returns a promise. */
export function settle<T>(clock: Clock, attempt: () => Promise<T>, goOn: Question<T>['goOn']): Promise<T> {
  return new Promise((answered, failed) => keepAsking(clock, { attempt, goOn, answered, failed }));
}

/** Whether to retry a call if the client does not know whether the call succeeded. */
export function isWorthARetry(tries: number): boolean {
  return tries <= RETRIES;
}

/** Sends a call and returns the answer. Retries for up to 5 s if the client does not know whether the call succeeded. */
export function answerOf<T>(clock: Clock, attempt: () => Promise<T>): Promise<T> {
  const untilMs = clock.monotonicMs() + ANSWER_LIMIT_MS;
  let isUnknown = false;
  // The caller waits, so the process must keep running between two attempts.
  const running = clock.setTimer(NEVER_MS, () => {});
  return settle(clock, attempt, (error, tries) => {
    isUnknown ||= error.outcome === 'indefinite';
    return isUnknown && isWorthARetry(tries) && clock.monotonicMs() < untilMs;
  }).finally(() => running.cancel());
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
  work: Promise<T>,
  { lock, signal }: { readonly lock: string; readonly signal: AbortSignal | undefined },
): Promise<{ value: T } | undefined> {
  const answer = await within(clock, limitMs, work, signal);
  if (answer === undefined && signal?.aborted === true) throw new AcquireAbortedError(lock, signal.reason);
  return answer;
}

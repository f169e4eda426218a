/**
 * The rules of `--conflict-exit-code`. A cron job sets it to 0 to skip a busy lock, so an outage that got this code would go
 * unnoticed for as long as it lasts.
 */

import type { Pawl } from '../../client/pawl.ts';
import { nameProblem } from '../../core/names.ts';
import { AcquireTimeoutError, HeldError, QueueFullError, SessionEndedError } from '../../errors/index.ts';
import { systemClock, within } from '../../runtime/clock.ts';
import { UsageError } from '../arguments/usage-error.ts';
import { EXIT } from '../output/exit-codes.ts';
import { paintError, print } from '../output/terminal.ts';
import { printable } from '../output/text.ts';
import type { Place } from '../stores/store.ts';
import { noResponse } from './wait-limit.ts';

const MAX_EXIT_CODE = 255;
/** How long the store may take to show that it still responds, in ms. */
const RESPONSE_TIMEOUT_MS = 3000;

/** @throws UsageError if a process can't exit with this code. The system would turn 256 into 0, which means success. */
export function checkConflictCode(code: number | undefined): void {
  if (code === undefined || code <= MAX_EXIT_CODE) return;
  throw new UsageError(`--conflict-exit-code must be from 0 to ${MAX_EXIT_CODE}, but was ${code}.`);
}

/**
 * Call this when a wait has run out. If the store goes down or stops accepting writes while a request is queued, the wait times out
 * just as it does behind a holder, although the lock may have been free for most of that time.
 *
 * We test the store by taking another lock for a moment. Its name begins with that of `lock`, so the same permission covers it.
 * If that name would be too long, we can only read.
 *
 * @param options the command's options. The test uses their TTL, because the store may not allow the default one.
 * @throws EngineUnavailableError if the store doesn't work now.
 */
export async function requireResponse(
  pawl: Pawl,
  lock: string,
  options: Place & { readonly ttl: number | undefined },
): Promise<void> {
  const name = `${lock} (test of the store)`;
  const isUsable = nameProblem(name) === undefined;
  const testing: Promise<unknown> = isUsable
    ? pawl.tryWithLock(name, { mode: 'shared', ttlMs: options.ttl }, () => {})
    : pawl.inspect(lock);
  if ((await within(systemClock, RESPONSE_TIMEOUT_MS, testing)) === undefined) throw noResponse(options);
}

/**
 * Reports an error for which `pawl run` exits with 75 by default.
 *
 * @returns the exit code, or `undefined` for any other error.
 */
export function reportNotAcquired(error: unknown, conflictCode: number): number | undefined {
  // The session expired during the wait, because the store was unreachable or this process was paused.
  if (error instanceof SessionEndedError) return report(error.message, EXIT.unavailable);
  const isBusy =
    error instanceof HeldError || error instanceof AcquireTimeoutError || error instanceof QueueFullError;
  return isBusy ? report(error.message, conflictCode) : undefined;
}

/** With the code 0, this prints nothing, because cron emails whatever a job prints. */
function report(message: string, exitCode: number): number {
  if (exitCode !== EXIT.ok) print(`${paintError('pawl:')} ${printable(message)}\n`, process.stderr);
  return exitCode;
}

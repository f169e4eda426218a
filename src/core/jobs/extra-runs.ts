/**
 * Records the runs of `runJob` that are outside the schedule. They stay out of the job's `running` and `lastRun`, because
 * instances derive their next tick from those.
 */

import type { RunReport } from '../commands.ts';
import type { Draft, DraftLock } from '../draft.ts';
import type { Holder } from '../records.ts';
import { replaceRequested } from './history.ts';
import { EXTRA_LABEL, REQUEST_LABEL, timeIn } from './labels.ts';
import { isPaused } from './pauses.ts';
import { pendingRequest } from './requests.ts';
import { endedRun, isRunOf, withLostRunEnded } from './runs.ts';
import { hasFailed } from './status.ts';

/** Starts an extra run if this new holder names the pending request, and deletes that (J10). Its instance reads the result back. */
export function startExtraRun(
  draft: Draft,
  lock: DraftLock,
  { owner, slot, sinceMs: startMs }: Holder,
): void {
  const { job } = lock;
  const request = job && pendingRequest(job, startMs);
  if (job === undefined || request === undefined || request.isOwed) return;
  // A pause deletes the request, but a node whose clock is ahead accepts another before a limited pause has ended (J9).
  if (isPaused(job.pause, startMs)) return;
  const { id, by } = request;
  const tickMs = timeIn(owner, EXTRA_LABEL);
  if (owner[REQUEST_LABEL] !== id || tickMs === undefined) return;
  lock.job = { ...job, request: undefined };
  replaceRequested(draft, lock, { running: { tickMs, owner, startMs, slot, request: { id, by } } });
}

/** @returns whether the holder had an extra run. Its success makes up for a failed last run of the same tick. */
export function endExtraRun(
  lock: DraftLock,
  holder: Holder,
  result: RunReport['result'],
  nowMs: number,
): boolean {
  const running = lock.job?.extra?.running;
  if (lock.job === undefined || running === undefined || !isRunOf(running, holder)) return false;
  const run = endedRun(running, result?.outcome ?? 'unknown', result?.error, nowMs);
  const job = { ...withLostRunEnded(lock.job, lock.holders), extra: { lastRun: run } };
  const { lastRun } = job;
  const repairs = run.outcome === 'succeeded' && lastRun?.tickMs === run.tickMs && hasFailed(job);
  lock.job = repairs ? { ...job, lastRun: { ...lastRun, repaired: true }, lastSuccessMs: nowMs } : job;
  return true;
}

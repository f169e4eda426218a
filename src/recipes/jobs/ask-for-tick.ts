import { randomInt } from 'node:crypto';
import type { AskedLock } from '../../core/commands.ts';
import {
  AcquireAbortedError,
  EngineUnavailableError,
  SessionEndedError,
  TickDoneError,
} from '../../errors/index.ts';
import type { HeldLock, Locks } from '../../leases/locks.ts';
import type { AbandonedRequest, CheckedSettings } from '../../leases/options.ts';
import { isOutage, OVERTIME_MS } from '../../leases/retries.ts';
import { pause, type Timer } from '../../runtime/clock.ts';
import { printable } from '../../runtime/printable.ts';
import { MissedGrants } from './missed-grants.ts';

/** How often a call starts over, because its tick has opened again, or because it doesn't wait and its session had ended. */
const MAX_ATTEMPTS = 5;
/** The manual promises that a call that doesn't wait ends within 20 seconds. This leaves it the overtime of any acquire. */
const NO_WAIT_LIMIT_MS = 19_000;
/** How long a call that waits keeps trying through one outage, in ms (J2). */
const MAX_OUTAGE_MS = 60_000;
/** The shortest delay between two attempts, in ms. The longest delay is twice as long. */
const DELAY_MS = 250;

/**
 * Acquires the lock of a job for one tick.
 *
 * @throws TickDoneError; OutcomeUnknownError if this call may have used up the tick itself; the errors of an acquire
 */
export async function askForTick(
  locks: Locks,
  lock: AskedLock,
  settings: CheckedSettings,
): Promise<HeldLock> {
  const limitMs = settings.wait ? (settings.waitMs ?? Number.POSITIVE_INFINITY) : NO_WAIT_LIMIT_MS;
  const untilMs = locks.clock.monotonicMs() + limitMs;
  const acquire = settings.wait ? acquireThroughOutage : acquireWithoutWaiting;
  // With `takeOver`, only a finished run uses up the tick.
  if (lock.tick?.takeOver === true) return acquire(locks, lock, settings, untilMs);
  const missed = new MissedGrants(locks, lock, settings);
  const onAbandoned = (request: AbandonedRequest) => missed.add(request);
  for (let attempts = 1, { waitMs } = settings; ; attempts += 1) {
    try {
      return await acquire(locks, lock, { ...settings, waitMs, onAbandoned }, untilMs);
    } catch (error) {
      const isOpen =
        error instanceof TickDoneError && (await missed.isTickOpen(error, untilMs + OVERTIME_MS));
      if (!isOpen || attempts === MAX_ATTEMPTS) throw error;
      waitMs &&= waitLeftMs(locks, untilMs);
    }
  }
}

async function acquireWithoutWaiting(
  locks: Locks,
  lock: AskedLock,
  settings: CheckedSettings,
): Promise<HeldLock> {
  for (let attempts = 1; ; attempts += 1) {
    try {
      return await locks.acquire(lock, settings);
    } catch (error) {
      if (!(error instanceof SessionEndedError) || attempts === MAX_ATTEMPTS) throw error;
    }
  }
}

/**
 * Keeps asking through an outage (J2). It repeats the same request for as long as its session lives, because the store recognises
 * that request and returns a grant whose response was lost. Only when the session expires, in a long outage or a pause of the
 * process, does it start a new request.
 */
async function acquireThroughOutage(
  locks: Locks,
  lock: AskedLock,
  settings: CheckedSettings,
  untilMs: number,
): Promise<HeldLock> {
  const { clock } = locks;
  const isNeeded = locks.scopes.watchCallback();
  const outage = new AbortController();
  const onAbort = () => outage.abort(settings.signal?.reason);
  if (settings.signal?.aborted) onAbort();
  settings.signal?.addEventListener('abort', onAbort);
  let timer: Timer | undefined;
  const onQueued = () => {
    timer?.cancel();
    timer = undefined;
  };
  let failure: unknown;
  try {
    for (let { waitMs } = settings; ; ) {
      timer ??= clock.setTimer(MAX_OUTAGE_MS, () => outage.abort());
      try {
        return await locks.acquire(lock, {
          ...settings,
          waitMs,
          signal: outage.signal,
          onQueued,
          isPatient: true,
        });
      } catch (error) {
        if (error instanceof AcquireAbortedError && !settings.signal?.aborted)
          throw outageError(lock, failure);
        const hasEnded = error instanceof SessionEndedError;
        const mustStop = clock.monotonicMs() >= untilMs || (locks.isDraining && !isNeeded());
        if (!(hasEnded || isOutage(error)) || mustStop) throw error;
        const delayMs = hasEnded && failure === undefined ? 0 : randomInt(DELAY_MS, 2 * DELAY_MS);
        failure = error;
        timer ??= clock.setTimer(MAX_OUTAGE_MS, () => outage.abort());
        if (delayMs > 0) await pause(clock, Math.min(delayMs, untilMs - clock.monotonicMs()), outage.signal);
        waitMs &&= waitLeftMs(locks, untilMs);
      }
    }
  } finally {
    timer?.cancel();
    settings.signal?.removeEventListener('abort', onAbort);
  }
}

/** Never returns 0, which an acquire takes to mean one attempt without a time limit. */
function waitLeftMs({ clock }: Locks, untilMs: number): number {
  return Math.max(1, Math.ceil(untilMs - clock.monotonicMs()));
}

function outageError({ name }: AskedLock, cause: unknown): EngineUnavailableError {
  const message = `The store has not responded for ${MAX_OUTAGE_MS} ms, so this instance is giving up on this run of the job "${printable(name)}". Check that the store is running and reachable.`;
  return new EngineUnavailableError(message, 'indefinite', { cause });
}

import { randomInt } from 'node:crypto';
import type { AskedLock } from '../../../core/commands.ts';
import {
  AcquireAbortedError,
  EngineUnavailableError,
  SessionEndedError,
  TickDoneError,
} from '../../../errors/index.ts';
import { isSuspension } from '../../../errors/suspension.ts';
import type { HeldLock, Locks } from '../../../leases/locks.ts';
import type { AbandonedRequest, CheckedSettings } from '../../../leases/options.ts';
import { isOutage, OVERTIME_MS } from '../../../leases/retries.ts';
import { pause, type Timer } from '../../../runtime/clock.ts';
import { linkedTo } from '../../../runtime/linked-signal.ts';
import { printable } from '../../../runtime/printable.ts';
import { afterRunningFor } from '../../../runtime/running-time.ts';
import { MissedGrants } from './missed-grants.ts';

/** How often a call starts over, because its tick has opened again, or because it doesn't wait and its session had ended. */
const MAX_ATTEMPTS = 5;
/**
 * A call with `waitMs: 0` gives up on a silent store after this many seconds. Canceling its request can take one more second,
 * and the manual promises an error within 20 seconds.
 */
const NO_WAIT_SECONDS = 19;
/** Such a call waits for a suspension of the store that ends within this time, which leaves it enough for another attempt. */
const MAX_SIT_OUT_MS = 15_000;
/** How long a call that waits keeps trying through one outage, in ms (J2). */
const MAX_OUTAGE_MS = 60_000;
/** The shortest delay between two attempts, in ms. The longest delay is twice as long. */
const DELAY_MS = 250;

/**
 * Acquires the lock of a job for one tick.
 *
 * @param isPatient whether to keep asking through an outage. The call still only waits for another holder if `settings` say so.
 * @throws TickDoneError; OutcomeUnknownError if this call may have used up the tick itself; the errors of an acquire
 */
export async function askForTick(
  locks: Locks,
  lock: AskedLock,
  settings: CheckedSettings,
  isPatient: boolean,
): Promise<HeldLock> {
  if (isPatient) return askUntilSure(locks, lock, settings, acquireThroughOutage);
  // If sessions open but acquires get no response, each attempt lasts until its session expires, and then the next one begins.
  // Without a limit for the whole call, those attempts could add up to minutes.
  const { controller, unlink } = linkedTo(settings.signal);
  const timer = afterRunningFor(locks.clock, NO_WAIT_SECONDS, () => controller.abort());
  try {
    return await askUntilSure(locks, lock, { ...settings, signal: controller.signal }, acquireWithoutWaiting);
  } catch (error) {
    const isTimeUp = error instanceof AcquireAbortedError && !settings.signal?.aborted;
    throw isTimeUp ? outageError(lock, 1000 * NO_WAIT_SECONDS) : error;
  } finally {
    timer.cancel();
    unlink();
  }
}

/** Asks for the tick, and makes sure that the result doesn't hide a grant that the call has missed (J2). */
async function askUntilSure(
  locks: Locks,
  lock: AskedLock,
  settings: CheckedSettings,
  acquire: typeof acquireThroughOutage,
): Promise<HeldLock> {
  const untilMs = locks.clock.monotonicMs() + (settings.waitMs || Number.POSITIVE_INFINITY);
  // With `takeOver`, only a finished run uses up the tick.
  if (lock.tick?.takeOver === true) return acquire(locks, lock, settings, untilMs);
  const missed = new MissedGrants(locks, lock, settings);
  const onAbandoned = (request: AbandonedRequest) => missed.add(request);
  for (let attempts = 1, { waitMs } = settings; ; attempts += 1) {
    try {
      return await acquire(locks, lock, { ...settings, waitMs, onAbandoned }, untilMs);
    } catch (error) {
      if (!(error instanceof TickDoneError)) throw await missed.withDoubt(error);
      const checkUntilMs = Math.min(untilMs + OVERTIME_MS, locks.clock.monotonicMs() + MAX_OUTAGE_MS);
      if (!(await missed.isTickOpen(error, checkUntilMs)) || attempts === MAX_ATTEMPTS) throw error;
      waitMs &&= waitLeftMs(locks, untilMs);
    }
  }
}

async function acquireWithoutWaiting(
  locks: Locks,
  lock: AskedLock,
  settings: CheckedSettings,
): Promise<HeldLock> {
  for (let attempts = 1; ;) {
    try {
      return await locks.acquire(lock, settings);
    } catch (error) {
      if (isSuspension(error) && error.suspendedMs <= MAX_SIT_OUT_MS && !locks.isDraining) {
        // Giving up would lose the tick. The delay is short, so that the call notices a shutdown.
        await pause(locks.clock, Math.min(error.suspendedMs, 2 * DELAY_MS), settings.signal);
      } else if (error instanceof SessionEndedError && attempts < MAX_ATTEMPTS) attempts += 1;
      else throw error;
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
  const { controller: outage, unlink } = linkedTo(settings.signal);
  // A call that doesn't queue makes one attempt in the usual case, which a jump of fake timers must not end as an outage.
  const limitOutage = () =>
    settings.wait
      ? clock.setTimer(MAX_OUTAGE_MS, () => outage.abort())
      : afterRunningFor(clock, MAX_OUTAGE_MS / 1000, () => outage.abort());
  let timer: Timer | undefined;
  const onQueued = () => {
    timer?.cancel();
    timer = undefined;
  };
  let failure: unknown;
  try {
    for (let { waitMs } = settings; ;) {
      timer ??= limitOutage();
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
          throw outageError(lock, MAX_OUTAGE_MS, failure);
        const hasEnded = error instanceof SessionEndedError;
        const nextTryMs = clock.monotonicMs() + (isSuspension(error) ? error.suspendedMs : 0);
        const mustStop = nextTryMs >= untilMs || (locks.isDraining && !isNeeded());
        if (!(hasEnded || isOutage(error)) || mustStop) throw error;
        const delayMs = hasEnded && failure === undefined ? 0 : randomInt(DELAY_MS, 2 * DELAY_MS);
        failure = error;
        timer ??= limitOutage();
        if (delayMs > 0) await pause(clock, Math.min(delayMs, untilMs - clock.monotonicMs()), outage.signal);
        waitMs &&= waitLeftMs(locks, untilMs);
      }
    }
  } finally {
    timer?.cancel();
    unlink();
  }
}

/** Never returns 0, which an acquire takes to mean one attempt without a time limit. */
function waitLeftMs({ clock }: Locks, untilMs: number): number {
  return Math.max(1, Math.ceil(untilMs - clock.monotonicMs()));
}

function outageError({ name }: AskedLock, waitedMs: number, cause?: unknown): EngineUnavailableError {
  const message = `The store has not responded for ${waitedMs} ms, so this instance is giving up on this run of the job "${printable(name)}". Check that the store is running and reachable.`;
  return new EngineUnavailableError(message, 'indefinite', { cause });
}

import { randomInt } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { AskedLock } from '../../core/commands.ts';
import type { Owner } from '../../core/records.ts';
import {
  AcquireAbortedError,
  EngineUnavailableError,
  isPawlError,
  SessionEndedError,
  TickDoneError,
} from '../../errors/index.ts';
import { outcomeUnknown } from '../../errors/outcome-unknown.ts';
import type { HeldLock, Locks } from '../../leases/locks.ts';
import type { CheckedSettings } from '../../leases/options.ts';
import { isOutage, OVERTIME_MS } from '../../leases/retries.ts';
import { TRACEPARENT } from '../../protocol/tracer.ts';
import { pause, type Timer } from '../../runtime/clock.ts';
import { printable } from '../../runtime/printable.ts';

/** How many times a call that does not wait can ask. It asks again if the client's session had ended. */
const MAX_ATTEMPTS = 5;
/** How long a call that waits keeps trying through one outage, in ms (J2). */
const MAX_OUTAGE_MS = 60_000;
/** The shortest delay between two attempts, in ms. The longest delay is twice as long. */
const DELAY_MS = 250;

/** Acquires the lock of a job for one tick. @throws TickDoneError, and the errors of an acquire */
export async function askForTick(
  locks: Locks,
  lock: AskedLock,
  settings: CheckedSettings,
): Promise<HeldLock> {
  if (settings.wait) return acquireThroughOutage(locks, lock, settings);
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
): Promise<HeldLock> {
  const { clock } = locks;
  const untilMs = clock.monotonicMs() + (settings.waitMs ?? Number.POSITIVE_INFINITY);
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
  let mayHaveBeenGranted = false;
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
        if (error instanceof TickDoneError && mayHaveBeenGranted && lock.tick?.takeOver === false) {
          if (await mayBeLost(locks, lock.name, settings, untilMs))
            throw outcomeUnknown(
              `the acquire of the job "${lock.name}"`,
              'This tick counts as done, but the job may not have run on any instance. Check its last run with "pawl jobs".',
              { cause: failure },
            );
        }
        const hasEnded = error instanceof SessionEndedError;
        const mustStop = clock.monotonicMs() >= untilMs || (locks.isDraining && !isNeeded());
        if (!(hasEnded || isOutage(error)) || mustStop) throw error;
        mayHaveBeenGranted ||= hasEnded || (isPawlError(error) && error.outcome === 'indefinite');
        const delayMs = hasEnded && failure === undefined ? 0 : randomInt(DELAY_MS, 2 * DELAY_MS);
        failure = error;
        timer ??= clock.setTimer(MAX_OUTAGE_MS, () => outage.abort());
        if (delayMs > 0) await pause(clock, Math.min(delayMs, untilMs - clock.monotonicMs()), outage.signal);
        // Never let this drop to 0, which an acquire takes to mean one attempt without a time limit.
        waitMs &&= Math.max(1, Math.ceil(untilMs - clock.monotonicMs()));
      }
    }
  } finally {
    timer?.cancel();
    settings.signal?.removeEventListener('abort', onAbort);
  }
}

function outageError({ name }: AskedLock, cause: unknown): EngineUnavailableError {
  const message = `The store has not responded for ${MAX_OUTAGE_MS} ms, so this instance is giving up on this run of the job "${printable(name)}". Check that the store is running and reachable.`;
  return new EngineUnavailableError(message, 'indefinite', { cause });
}

/**
 * Called when the store says that the tick is done, after an earlier request of ours ended with an unknown outcome.
 *
 * Without `takeOver`, the grant itself marks a tick as done. If that grant was ours and its response was lost, nobody has run the
 * job, and reporting "done" would hide that. But another instance may just as well have taken the tick, and then "done" is right.
 * The job's record tells them apart: a grant that we missed shows as a run with our own owner labels, and turns into a lost run
 * when its session expires, so this waits for up to one TTL. If it can't find out, it assumes the worst.
 */
async function mayBeLost(
  locks: Locks,
  name: string,
  settings: CheckedSettings,
  untilMs: number,
): Promise<boolean> {
  const { clock } = locks;
  const expiryMs = clock.monotonicMs() + settings.ttlMs + OVERTIME_MS;
  for (;;) {
    const state = await locks.inspect(name).catch(() => undefined);
    if (state === undefined) return true;
    const { running, lastRun } = state.job ?? {};
    if (running == null) return lastRun?.outcome === 'lost';
    if (!isSameOwner(running.owner, settings.owner) || clock.monotonicMs() >= expiryMs) return false;
    if (clock.monotonicMs() >= untilMs || settings.signal?.aborted || locks.isDraining) return true;
    await pause(clock, DELAY_MS, settings.signal);
  }
}

/** A tracer adds a different `traceparent` label to each acquire, so that label says nothing about who the owner is. */
function isSameOwner(stored: Owner, own: Owner): boolean {
  return isDeepStrictEqual({ ...stored, [TRACEPARENT]: '' }, { ...own, [TRACEPARENT]: '' });
}

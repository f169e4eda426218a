import type { Resolved } from '../../../callbacks/resolved.ts';
import type { ReturnedFailure } from '../../../callbacks/returned-failure.ts';
import type { RunReport } from '../../../core/commands.ts';
import type { Tick } from '../../../core/jobs/job.ts';
import { MAX_ERROR_LENGTH } from '../../../core/jobs/lock.ts';
import { checkOptionsArgument, missingCallback } from '../../../errors/call-arguments.ts';
import { AcquireTimeoutError, HeldError, TickDoneError } from '../../../errors/index.ts';
import { thrownText } from '../../../errors/thrown-text.ts';
import { checkOptions } from '../../../errors/unknown-option.ts';
import type { Lease } from '../../../leases/lease.ts';
import type { HeldLock, Locks } from '../../../leases/locks.ts';
import { askedLock, isFenced, type LockSettings, NO_LIMITS } from '../../../leases/options.ts';
import { checkFlag } from '../../../protocol/arguments.ts';
import { askForTick } from './ask-for-tick.ts';
import { checkInterval, type GivenTick, type TickWarnings, timeOfTick } from './given-tick.ts';
import { ReceivedGrants } from './received-grants.ts';
import { checkSameSchedule } from './same-interval.ts';

/** Options for `oncePer`, which runs a scheduled job. */
export interface JobSettings
  extends Omit<
    LockSettings,
    'mode' | 'requestId' | 'barging' | 'reentrant' | 'preemptAfterMs' | 'maxWaiters'
  > {
  /**
   * If true, the other instances wait while one runs the job, and one of them runs it again if that instance crashes or
   * fails. The job can then run twice, so it must be idempotent. A run doesn't count as completed if its `lease.signal`
   * aborted, or if it has used `lease.finishRequested` and was asked to finish. If false (the default), each run starts at most once, and is
   * lost if its instance crashes.
   */
  readonly takeOver?: boolean | undefined;
  /**
   * How long to wait while another instance is running the job, in milliseconds. Default: it doesn't wait for that, or has no
   * limit with `takeOver`. If the store is down, the call retries for up to a minute, or for `waitMs` if that is shorter. If it
   * is already in the queue, that minute starts once its TTL has run out.
   */
  readonly waitMs?: number | undefined;
  /** The job shows as overdue if no run succeeds for this long, in ms. Default: never. */
  readonly overdueAfterMs?: number | undefined;
  /**
   * Whether to save a failed run's error message in the store, where anyone who can read the lock can see it. Pawl
   * hides the passwords and keys that it recognizes. Default: true.
   */
  readonly recordError?: boolean | undefined;
}

export const JOB_OPTIONS: Readonly<Record<keyof JobSettings, 1>> = {
  ttlMs: 1,
  waitMs: 1,
  maxHoldMs: 1,
  takeOver: 1,
  signal: 1,
  owner: 1,
  lockDelayMs: 1,
  fenced: 1,
  overdueAfterMs: 1,
  recordError: 1,
};

/**
 * `ran` tells you whether this instance ran the job. If it didn't, `done` means that this run or a later one had
 * already been started (with `takeOver`, completed), and `busy` means that another instance was still running the job
 * when the wait ended. `paused` means that an operator has paused the job.
 */
export type TickResult<T> =
  | { readonly ran: true; readonly value: T }
  | {
      readonly ran: false;
      readonly because: 'done' | 'busy' | 'paused';
      /**
       * If this tick was skipped because a later one is already done, this is the later tick. The skipped tick may
       * never have run.
       */
      readonly laterTickMs?: number;
    };

export interface Job<T> {
  readonly name: string;
  readonly tick: GivenTick;
  readonly settings: JobSettings;
  readonly callback: (lease: Lease) => T;
  readonly ofEvery?: Pick<Tick, 'nextMs' | 'move' | 'request'>;
}

/** Checks the values of a job's options, and fills in the defaults. @throws InvalidArgumentError, TtlTooShortError, ClosedError */
export function checkJobSettings(locks: Locks, settings: JobSettings) {
  const { takeOver = false, recordError = true, overdueAfterMs, fenced, ...lockSettings } = settings;
  checkFlag('takeOver', takeOver);
  checkFlag('recordError', recordError);
  if (overdueAfterMs !== undefined) checkInterval('overdueAfterMs', overdueAfterMs);
  const demand = takeOver ? 'whole' : 'alone';
  const { waitMs = takeOver ? NO_LIMITS.waitMs : 0 } = lockSettings;
  const checked = locks.check({ ...lockSettings, waitMs });
  return { takeOver, recordError, overdueAfterMs, demand, fenced: isFenced({ fenced }), checked } as const;
}

/**
 * Runs a scheduled job on one of several instances. See `Pawl.oncePer` for the details and errors.
 * @param onStart is called if this instance gets the tick
 */
export async function oncePer<T>(
  locks: Locks,
  warnings: TickWarnings,
  job: Job<T>,
  onStart: (held: HeldLock) => void,
): Promise<TickResult<Resolved<T>>> {
  const { name, settings, callback } = job;
  if (typeof callback !== 'function') throw missingCallback('oncePer', callback);
  checkOptionsArgument('oncePer', settings);
  checkOptions(settings, JOB_OPTIONS);
  const { atMs, everyMs } = timeOfTick(job.tick, locks.clock.wallMs());
  const { takeOver, recordError, overdueAfterMs, demand, fenced, checked } = checkJobSettings(
    locks,
    settings,
  );
  const received = ReceivedGrants.of(locks);
  let held: HeldLock;
  try {
    held = await askForTick(
      locks,
      askedLock(name, null, checked, { atMs, everyMs, takeOver, overdueAfterMs, ...job.ofEvery }),
      checked,
      settings.waitMs !== 0,
    );
  } catch (error) {
    if (error instanceof TickDoneError) {
      if (error.paused) return { ran: false, because: 'paused' };
      if (everyMs !== undefined) await checkSameSchedule(locks, name, everyMs, checked.signal);
      const { laterTickMs } = error;
      return { ran: false, because: 'done', ...(laterTickMs === undefined ? {} : { laterTickMs }) };
    }
    if (error instanceof HeldError || error instanceof AcquireTimeoutError)
      return { ran: false, because: 'busy' };
    throw error;
  }
  received.add(name, held.lease.token);
  onStart(held);
  if (everyMs !== undefined)
    warnings.checkGap(name, atMs, everyMs, async () => (await locks.inspect(name)).job);
  let returned: { readonly error: unknown } | undefined;
  // The caller still gets the value, so only the run's record has the failure.
  const onFailure = (failure: ReturnedFailure) => {
    returned = { error: jobError(failure) };
  };
  const report = (thrown: { readonly error: unknown } | undefined): RunReport => {
    const failure = thrown ?? returned;
    const doneTickMs = takeOver ? atMs : undefined;
    if (failure === undefined) return { result: { outcome: 'succeeded' }, doneTickMs };
    return {
      result: {
        outcome: 'failed',
        error: recordError ? thrownText(failure.error, MAX_ERROR_LENGTH) : undefined,
      },
    };
  };
  const ending = await held.run({ demand, fenced, report, onFailure }, callback);
  if (ending.gives !== 'value') throw ending.error;
  return { ran: true, value: ending.value };
}

/** A job that returns a failure, as `() => fetch(url)` does with a 503, has failed too. */
export function jobError({ description }: ReturnedFailure): Error {
  return new Error(`The job has returned ${description}.`);
}

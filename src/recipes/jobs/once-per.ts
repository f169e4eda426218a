import type { RunReport } from '../../core/commands.ts';
import { cutError } from '../../core/jobs.ts';
import { AcquireTimeoutError, HeldError, InvalidArgumentError, TickDoneError } from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import type { Lease } from '../../leases/lease.ts';
import type { HeldLock, Locks } from '../../leases/locks.ts';
import { askedLock, isFenced, type LockSettings, NO_LIMITS } from '../../leases/options.ts';
import { checkFlag } from '../../protocol/arguments.ts';
import { askForTick } from './ask-for-tick.ts';
import { checkInterval, type JobInterval, type TickWarnings, timeOfTick } from './job-schedule.ts';

/** Options of `oncePer`, which runs a scheduled job. */
export interface JobSettings
  extends Omit<LockSettings, 'mode' | 'requestId' | 'barging' | 'reentrant' | 'preemptAfterMs'> {
  /**
   * If true, the other replicas wait while one replica runs the job. If that replica dies or fails, another one runs the job
   * again. So each run is done at least once. A run whose `lease.signal` aborted is not done. If false,
   * each run starts at most once, and is lost if its replica dies.
   */
  readonly takeOver?: boolean | undefined;
  /**
   * How long to wait while another replica runs the job, in ms. A call that may wait also keeps trying through an outage of the
   * store, for up to a minute. Default: 0, or no limit with `takeOver`.
   */
  readonly waitMs?: number | undefined;
  /** The job shows as overdue if no run succeeds for this long, in ms. Default: never. */
  readonly overdueAfterMs?: number | undefined;
  /** Whether the store keeps the text of the error of a failed run. Every reader of the lock sees it. Default: true. */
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
 * `ran` says whether this replica ran the job. If not, `done` means that this run or a later one is already done. `busy` means
 * that another replica still ran the job at the end of the wait.
 */
export type TickResult<T> =
  | { readonly ran: true; readonly value: T }
  | {
      readonly ran: false;
      readonly because: 'done' | 'busy';
      /** Set if this tick is skipped because a later one is done: that later tick. This tick may never have run. */
      readonly laterTickMs?: number;
    };

export interface Job<T> {
  readonly name: string;
  readonly tick: Date | number | JobInterval;
  readonly settings: JobSettings;
  readonly work: (lease: Lease) => T;
}

/** Runs a scheduled job on one of several replicas. See `Pawl.oncePer`, also for the errors. */
export async function oncePer<T>(
  locks: Locks,
  warnings: TickWarnings,
  job: Job<T>,
): Promise<TickResult<Awaited<T>>> {
  const { name, settings, work } = job;
  if (typeof work !== 'function') throw new InvalidArgumentError('work', 'a function', work);
  checkOptions(settings, JOB_OPTIONS);
  const { takeOver = false, recordError = true, overdueAfterMs, fenced, ...ofLock } = settings;
  checkFlag('takeOver', takeOver);
  checkFlag('recordError', recordError);
  if (overdueAfterMs !== undefined) checkInterval('overdueAfterMs', overdueAfterMs);
  const nowMs = locks.clock.wallMs();
  const { atMs, everyMs } = timeOfTick(job.tick, nowMs);
  if (everyMs === undefined) warnings.check(name, atMs, nowMs);
  const demand = isFenced({ fenced }) ? 'fenced' : takeOver ? 'whole' : 'alone';
  const { waitMs = takeOver ? NO_LIMITS.waitMs : 0 } = ofLock;
  const checked = locks.check({ ...ofLock, waitMs });
  let held: HeldLock;
  try {
    held = await askForTick(
      locks,
      askedLock(name, null, checked, { atMs, everyMs, takeOver, overdueAfterMs }),
      checked,
    );
  } catch (error) {
    if (error instanceof TickDoneError) {
      const { laterTickMs } = error;
      return { ran: false, because: 'done', ...(laterTickMs === undefined ? {} : { laterTickMs }) };
    }
    if (error instanceof HeldError || error instanceof AcquireTimeoutError)
      return { ran: false, because: 'busy' };
    // A server of an earlier release misses the field `atMs`, which a tick with `everyMs` does not have.
    if (error instanceof InvalidArgumentError && error.parameter === 'atMs')
      throw new InvalidArgumentError(
        'everyMs',
        'left out until the Pawl server is upgraded (pass the scheduled time instead)',
        everyMs,
      );
    throw error;
  }
  if (everyMs !== undefined)
    warnings.checkGap(name, atMs, everyMs, async () => (await locks.inspect(name)).job);
  const report = (failure: { readonly error: unknown } | undefined): RunReport =>
    failure === undefined
      ? { result: { outcome: 'succeeded' }, doneTickMs: takeOver ? atMs : undefined }
      : { result: { outcome: 'failed', error: recordError ? textOf(failure.error) : undefined } };
  const ending = await held.run({ demand, report }, work);
  if (ending.gives !== 'value') throw ending.error;
  return { ran: true, value: ending.value };
}

function textOf(error: unknown): string | undefined {
  try {
    return cutError(String(error));
  } catch {
    // Not every value can become a string, and the caller must still get what its work threw.
    return undefined;
  }
}

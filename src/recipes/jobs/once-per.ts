import { cutError, type JobState } from '../../core/jobs.ts';
import type { Tick } from '../../core/records.ts';
import {
  AcquireTimeoutError,
  HeldError,
  InvalidArgumentError,
  SessionEndedError,
  TickDoneError,
} from '../../errors/index.ts';
import { checkOptions } from '../../errors/unknown-option.ts';
import type { Lease } from '../../leases/lease.ts';
import type { AcquireSettings } from '../../leases/options.ts';
import type { LockRequest } from '../../leases/request.ts';
import { type RunSettings, runUnder } from '../../leases/run-work.ts';
import type { Scopes } from '../../leases/scope.ts';
import { isFenced, type LockSettings } from '../../leases/with-lock.ts';
import { checkFlag } from '../../protocol/arguments.ts';
import type { Clock } from '../../runtime/clock.ts';
import { checkInterval, type JobInterval, type TickWarnings, timeOfTick } from './job-schedule.ts';

/** How many times a call can ask for the lock. The call asks again if the client's session ended during the wait. */
const MOST_ASKS = 5;

/** Options of `oncePer`, which runs a scheduled job. */
export interface JobSettings
  extends Omit<LockSettings, 'mode' | 'requestId' | 'barging' | 'reentrant' | 'preemptAfterMs'> {
  /**
   * If true, the other replicas wait while one replica runs the job. If that replica dies or fails, another one runs the job
   * again. So each run is done at least once. A run whose `lease.signal` aborted is not done. If false,
   * each run starts at most once, and is lost if its replica dies.
   */
  readonly takeOver?: boolean | undefined;
  /** How long to wait while another replica runs the job, in ms. Default: 0, or no limit with `takeOver`. */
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

export interface JobContext {
  readonly clock: Clock;
  readonly acquire: (settings: AcquireSettings, tick: Tick) => Promise<LockRequest>;
  readonly look: () => Promise<JobState | undefined>;
  readonly scopes: Scopes;
  readonly warnings: TickWarnings;
}

/** Runs a scheduled job on one of several replicas. See `Pawl.oncePer`, also for the errors. */
export async function oncePer<T>(context: JobContext, job: Job<T>): Promise<TickResult<Awaited<T>>> {
  const { name, settings, work } = job;
  if (typeof work !== 'function') throw new InvalidArgumentError('work', 'a function', work);
  checkOptions(settings, JOB_OPTIONS);
  const { takeOver = false, recordError = true, overdueAfterMs } = settings;
  checkFlag('takeOver', takeOver);
  checkFlag('recordError', recordError);
  if (overdueAfterMs !== undefined) checkInterval('overdueAfterMs', overdueAfterMs);
  const nowMs = context.clock.wallMs();
  const { atMs, everyMs } = timeOfTick(job.tick, nowMs);
  if (everyMs === undefined) context.warnings.check(name, atMs, nowMs);
  const demand = isFenced(settings) ? 'fenced' : takeOver ? 'whole' : 'alone';
  let request: LockRequest;
  try {
    request = await ask(context, job, { atMs, everyMs, takeOver, overdueAfterMs });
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
  if (everyMs !== undefined) context.warnings.checkGap(name, atMs, everyMs, context.look);
  const beforeRelease: RunSettings['beforeRelease'] = (failure) => {
    request.report =
      failure === undefined
        ? { result: { outcome: 'succeeded' }, doneTickMs: takeOver ? atMs : undefined }
        : { result: { outcome: 'failed', error: recordError ? textOf(failure.error) : undefined } };
  };
  const value = await runUnder(context.scopes, request, { permits: null, demand, beforeRelease }, work);
  return { ran: true, value };
}

function textOf(error: unknown): string | undefined {
  try {
    return cutError(String(error));
  } catch {
    // Not every value can become a string, and the caller must still get what its work threw.
    return undefined;
  }
}

/**
 * Acquires the lock for the job. If the process pauses for too long, its session ends, and it loses its place in the queue. Then
 * this function asks again.
 */
async function ask(
  { clock, acquire }: JobContext,
  { settings }: Job<unknown>,
  tick: Tick,
): Promise<LockRequest> {
  const {
    takeOver,
    fenced,
    overdueAfterMs,
    recordError,
    waitMs = takeOver === true ? undefined : 0,
    ...rest
  } = settings;
  const fromMs = clock.monotonicMs();
  let leftMs = waitMs;
  for (let asks = 1; ; asks += 1) {
    try {
      return await acquire({ ...rest, waitMs: leftMs }, tick);
    } catch (error) {
      if (!(error instanceof SessionEndedError) || asks === MOST_ASKS) throw error;
      // A wait that is used up must not become 0, which means one attempt however long it takes.
      if (waitMs) leftMs = Math.max(1, Math.ceil(waitMs - (clock.monotonicMs() - fromMs)));
    }
  }
}

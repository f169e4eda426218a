import type { ScheduleFacts } from '../../../core/jobs/job.ts';
import { checkOptionsArgument } from '../../../errors/call-arguments.ts';
import { invalidArgument } from '../../../errors/invalid-argument.ts';
import { checkOptions } from '../../../errors/unknown-option.ts';
import type { Lease } from '../../../leases/lease.ts';
import type { Locks } from '../../../leases/locks.ts';
import { checkDuration, checkName, MAX_INTERVAL_MS } from '../../../protocol/arguments.ts';
import { checkInterval } from '../once-per/given-tick.ts';
import {
  checkJobSettings,
  JOB_OPTIONS,
  type Job,
  type JobSettings,
  type TickResult,
} from '../once-per/once-per.ts';
import type { Timetable, When } from './timetable.ts';

/** Options for `every`. Aborting `signal` stops the schedule on this instance, and lets a run in progress finish. */
export interface ScheduleSettings extends Omit<JobSettings, 'takeOver' | 'waitMs' | 'overdueAfterMs'> {
  /**
   * What happens to a run that has started and doesn't complete, because its process dies, its lease is lost or it throws. With
   * `'repeat'`, it runs again until it succeeds or the next tick is due, so the job must be idempotent. With `'skip'`, each
   * tick starts at most once.
   */
  readonly onCrash: 'repeat' | 'skip';
  /**
   * Runs every missed tick in order, instead of only the latest one. With `'repeat'`, a tick must then succeed before the next
   * one starts. If the job falls further behind than this, in ms, it stops and logs an error, rather than drop ticks or trust a
   * wrong clock.
   */
  readonly catchUpMs?: number | undefined;
  /** Drops and logs a tick that would start or be repeated more than this long after its time, in ms. It excludes `catchUpMs`. */
  readonly maxLateMs?: number | undefined;
  /** The job's previous name. The first instance takes over that job's record, and the old name never runs again. */
  readonly renamedFrom?: string | undefined;
  /** The time zone of a cron expression, such as `'Europe/Berlin'`. Default: UTC. */
  readonly timezone?: string | undefined;
  /**
   * Reads the job's record this often between two ticks, in ms, so that `runJob` reaches the job from any process. By default, an
   * idle schedule sends nothing to the store.
   */
  readonly pollMs?: number | undefined;
  /**
   * The job shows as late if no run succeeds for this long, in ms. By default, it does after two periods and a minute, or if
   * nobody starts a tick for 15 minutes.
   */
  readonly overdueAfterMs?: number | undefined;
}

interface CheckedSchedule {
  readonly repeats: boolean;
  readonly renamedFrom: string | undefined;
  /** What the job's record says about this schedule. */
  readonly facts: ScheduleFacts;
  /** Includes the client's default. */
  readonly maxHoldMs: number | undefined;
  /** The options that each run passes to `oncePer`. */
  readonly settings: JobSettings;
}

/** One call of `every`. */
export interface Plan extends CheckedSchedule {
  readonly name: string;
  readonly timetable: Timetable;
  readonly callback: (lease: Lease, tick: Date) => unknown;
  readonly oncePer: (job: Job<unknown>) => Promise<TickResult<unknown>>;
  readonly stopped: AbortSignal;
}

/** A lower `maxLateMs` or `pollMs` was probably meant in seconds. */
const MIN_OPTION_MS = 1000;
/** The caller of `runJob` waits for three times `pollMs`. */
const MAX_POLL_MS = 300_000;

/** Checks the options when the schedule starts, because its first tick may be days away. @throws the errors of a wrong option */
export function checkScheduleSettings(
  locks: Locks,
  when: When,
  settings: ScheduleSettings | undefined,
): CheckedSchedule {
  if (settings !== undefined) {
    const { takeOver: _takeOver, waitMs: _waitMs, ...types } = JOB_OPTIONS;
    checkOptionsArgument('every', settings);
    checkOptions(settings, {
      onCrash: 1,
      catchUpMs: 1,
      maxLateMs: 1,
      timezone: 1,
      pollMs: 1,
      renamedFrom: 1,
      ...types,
    });
  }
  if (settings?.onCrash !== 'repeat' && settings?.onCrash !== 'skip')
    throw invalidArgument(
      'onCrash',
      "every needs an onCrash option. Pass { onCrash: 'repeat' } if a run that was cut off or has failed is safe to run again, or { onCrash: 'skip' } if it isn't.",
    );
  const { onCrash, catchUpMs, maxLateMs, timezone, pollMs, renamedFrom, ...jobSettings } = settings;
  if (renamedFrom !== undefined) checkName(renamedFrom, 'renamedFrom');
  if (catchUpMs !== undefined) checkInterval('catchUpMs', catchUpMs);
  if (maxLateMs !== undefined) checkDuration('maxLateMs', maxLateMs, MIN_OPTION_MS, MAX_INTERVAL_MS);
  if (pollMs !== undefined) checkDuration('pollMs', pollMs, MIN_OPTION_MS, MAX_POLL_MS);
  if (maxLateMs !== undefined && catchUpMs !== undefined)
    throw invalidArgument(
      'maxLateMs',
      'maxLateMs drops late ticks, while catchUpMs runs all of them. Choose one.',
    );
  if (timezone !== undefined && typeof when !== 'string')
    throw invalidArgument(
      'timezone',
      "timezone only applies to a cron expression, such as '0 3 * * *'. A period counts from 1970 in UTC.",
    );
  const { maxHoldMs } = checkJobSettings(locks, jobSettings).checked;
  const facts: ScheduleFacts = {
    ...(typeof when === 'string' && { cron: when, timezone: timezone ?? 'UTC' }),
    ...(typeof when === 'number' && { periodMs: when }),
    ...{ catchUpMs, maxLateMs, pollMs, overdueAfterMs: settings.overdueAfterMs },
  };
  return {
    repeats: onCrash === 'repeat',
    renamedFrom,
    facts,
    maxHoldMs,
    settings: { ...jobSettings, signal: undefined },
  };
}

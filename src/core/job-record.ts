import { isJobRecord } from './record-shapes.ts';
import { type Owner, parse, stringify } from './records.ts';

/** A job run that has started. Times are in ms since 1970, by the clock of the process that recorded them. */
export interface StartedRun {
  readonly tickMs: number;
  readonly owner: Owner;
  readonly startMs: number;
}

/**
 * How a job run ended. `lost` means that the lease ended before the job finished, and `unknown` means that the holder released
 * the lock without reporting a result.
 */
export type RunOutcome = 'succeeded' | 'failed' | 'lost' | 'unknown';

/** A job run that has ended. */
export interface EndedRun extends StartedRun {
  readonly outcome: RunOutcome;
  /** How long the run took, in ms, or `null` if it was lost. */
  readonly durationMs: number | null;
  /** Why the run failed, if its holder reported a reason. It is at most 500 UTF-16 code units long. */
  readonly error?: string | undefined;
}

/** A tick that an instance of `every` has noted as owed. The note only counts while `lastStartMs` is the start of the latest run. */
export interface OwedTick {
  readonly nextMs: number;
  readonly lastStartMs?: number | undefined;
}

/** What the store remembers of a job besides its lock. Each write of this record also writes the record of the lock. */
export interface JobRecord {
  /** When the job first ran, or first ran after it was reset. */
  readonly firstMs: number;
  /** The settings of the run that started last. */
  readonly takeOver: boolean;
  readonly everyMs?: number | undefined;
  readonly overdueAfterMs?: number | undefined;
  /** The latest run, until its lock is released. It counts as lost if no holder has the same start time and slot. */
  readonly running?: (StartedRun & { readonly slot: number }) | undefined;
  readonly lastRun?: EndedRun | undefined;
  /** When the last successful run ended. A run is treated as successful if it neither failed nor was lost. */
  readonly lastSuccessMs?: number | undefined;
  /**
   * For a job with `everyMs`: the last completed tick, and the latest time that still counts as that tick. The lock's record
   * stores `untilMs` as its `doneTickMs`.
   */
  readonly covered?: { readonly tickMs: number; readonly untilMs: number } | undefined;
  /** A new or changed schedule of `every`, which owes its ticks after `afterMs`. */
  readonly registered?: (OwedTick & { readonly afterMs: number }) | undefined;
  /** The tick at which a schedule has stopped, because it is further behind than `catchUpMs` allows. */
  readonly stopped?: OwedTick | undefined;
}

export function encodeJob(record: JobRecord): string {
  return stringify(record);
}

export function decodeJob(key: string, text: string): JobRecord {
  return parse<JobRecord>(key, text, isJobRecord);
}

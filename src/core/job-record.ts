import { isJobRecord } from './record-shapes.ts';
import { type Owner, parse, stringify } from './records.ts';

/** A run of a job that has started. Times are in ms since 1970, by the clock of the node that made the commit. */
export interface StartedRun {
  readonly tickMs: number;
  readonly owner: Owner;
  readonly startMs: number;
}

/** `lost`: the lease ended before the work did. `unknown`: the holder released the lock without saying how the work ended. */
export type RunOutcome = 'succeeded' | 'failed' | 'lost' | 'unknown';

/** A run of a job that is over. */
export interface EndedRun extends StartedRun {
  readonly outcome: RunOutcome;
  /** `null` if the run was lost. */
  readonly durationMs: number | null;
  /** Why the run failed, if its holder said so. At most 500 UTF-16 units. */
  readonly error?: string | undefined;
}

/** What the store remembers of a job besides its lock. Each write of this record also writes the record of the lock. */
export interface JobRecord {
  /** When the job first ran, or first ran after it was reset. */
  readonly firstMs: number;
  /** The settings of the run that started last. */
  readonly takeOver: boolean;
  readonly everyMs?: number | undefined;
  readonly overdueAfterMs?: number | undefined;
  /** The run that started last, until it is released. It is lost if the lock has no holder with this start and slot. */
  readonly running?: (StartedRun & { readonly slot: number }) | undefined;
  readonly lastRun?: EndedRun | undefined;
  /** When the last run ended that neither failed nor was lost. */
  readonly lastSuccessMs?: number | undefined;
  /**
   * The last done tick with `everyMs`, and the last time that counts as the same tick. The lock has `untilMs` as its `doneTickMs`,
   * so that nodes which do not read this record skip the tick too.
   */
  readonly covered?: { readonly tickMs: number; readonly untilMs: number } | undefined;
}

export function encodeJob(record: JobRecord): string {
  return stringify(record);
}

export function decodeJob(key: string, text: string): JobRecord {
  return parse<JobRecord>(key, text, isJobRecord);
}

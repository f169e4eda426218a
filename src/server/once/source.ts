import { FenceUsageError } from '../../errors/fence-errors.ts';
import type { ListedRun, SettleableOnceStore } from '../../once/store.ts';

/** What a read of the records of `once` has found. */
export type OnceListing =
  | {
      readonly runs: readonly ListedRun[];
      /** Why some runs may be missing. */
      readonly caution: string | undefined;
    }
  | {
      /** Why there are no records to read, as a sentence that says what to do. */
      readonly absence: string;
    };

/** The records of `once` that a server shows. `pawl serve` provides them, so that `pawl/server` loads no database driver. */
export interface OnceSource extends Pick<SettleableOnceStore, 'settle'> {
  /** Whether the operator has said where the records are. If not, the application may simply not use `once`. */
  readonly isNamed: boolean;
  /** True if the server has no database that could have the records, so that their absence says nothing. */
  readonly isUnused?: boolean;
  /** Scans the table for at most `limit` runs without a result. */
  list(limit: number): Promise<OnceListing>;
}

/** The source of a server that has no records to look at. */
export function noRecords(absence: string): OnceSource {
  return {
    isNamed: false,
    isUnused: true,
    list: async () => ({ absence }),
    settle: (key) => Promise.reject(nothingToSettle(key, absence)),
  };
}

export function nothingToSettle(key: string, absence: string): FenceUsageError {
  return new FenceUsageError(key, `Nothing was changed. ${absence}`);
}

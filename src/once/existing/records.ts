import type { SettleableOnceStore } from '../store.ts';

/** A table or collection of `once` that exists already, and the store that works on it without creating or repairing anything. */
export interface ExistingRecords {
  readonly store: Pick<SettleableOnceStore, 'list' | 'settle'> & {
    deleteOlderThan(ageMs: number): number | Promise<number>;
  };
  /** Why the list of runs may be incomplete. */
  readonly caution?: string | undefined;
}

import type { UnfinishedRun } from './store.ts';

/** A run with less than this share of its time left has missed several renewals. */
const BEHIND_SHARE = 0.75;

/** The statements with which a database that locks rows renews runs. */
export interface RenewalStatements {
  /** Renews the runs whose rows nobody has locked. @returns how many those were */
  renewUnlocked(runs: readonly UnfinishedRun[], runMs: number): Promise<number>;
  /** Finds the runs that have less than `leftMs` left, and locks nothing. */
  findBehind(runs: readonly UnfinishedRun[], leftMs: number): Promise<UnfinishedRun[]>;
  /** Renews one run, and waits for its row. */
  renewOne(run: UnfinishedRun, runMs: number): Promise<unknown>;
}

/**
 * Creates a store's `renew`. A statement that waited for one row would keep the others locked, and their runs from recording a
 * result, so it skips locked rows. But retries of a key can keep its row locked nearly all the time. So a run that has fallen behind
 * waits for its row alone. Only one does so at a time, which leaves room for the next renewal of the others.
 */
export function renewingAroundLocks(
  statements: RenewalStatements,
  isOutsideTransactions: () => boolean,
): (runs: readonly UnfinishedRun[], runMs: number) => Promise<void> {
  let isWaiting = false;
  return async (runs, runMs) => {
    if (runs.length === 0 || !isOutsideTransactions()) return;
    if ((await statements.renewUnlocked(runs, runMs)) >= runs.length || isWaiting) return;
    isWaiting = true;
    try {
      for (const run of await statements.findBehind(runs, Math.floor(BEHIND_SHARE * runMs)))
        await statements.renewOne(run, runMs);
    } finally {
      isWaiting = false;
    }
  };
}

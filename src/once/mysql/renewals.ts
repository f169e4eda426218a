import { hex } from '../../database/sql.ts';
import type { RenewalStatements } from '../renew-around-locks.ts';
import type { UnfinishedRun } from '../store.ts';
import { idOf, matchesRun, NOW, type Select, untilOf, withKeyHint } from './statements.ts';

/** `giveUp` writes 0, which a late renewal must not undo. */
const IS_RENEWABLE = 'done = 0 AND until_ms > 0';

/** MariaDB's `sql_safe_updates` rejects the join that renews several runs. MySQL accepts it, and reads this as a comment. */
const WITHOUT_SAFE_UPDATES = '/*M! SET STATEMENT sql_safe_updates = 0 FOR */';

function matchingRuns(runs: readonly UnfinishedRun[]): string {
  return `(id, run) IN (${runs.map(({ key, run }) => `(${idOf(key)}, X'${hex(run)}')`)}) AND ${IS_RENEWABLE}`;
}

/** @param change returns the number of changed rows */
export function mysqlRenewals(
  table: string,
  select: Select,
  change: (text: string) => Promise<number>,
): RenewalStatements {
  return {
    // Only a `SELECT` can skip locked rows. The `LIMIT` keeps the server from merging it into the `UPDATE`.
    renewUnlocked: (runs, runMs) =>
      withKeyHint((hint) =>
        change(`${WITHOUT_SAFE_UPDATES} UPDATE (SELECT id FROM ${table} ${hint} WHERE ${matchingRuns(runs)} LIMIT ${runs.length} FOR UPDATE SKIP LOCKED) AS unlocked
          STRAIGHT_JOIN ${table} AS record ${hint} ON record.id = unlocked.id SET record.until_ms = ${untilOf(runMs)}`),
      ),
    async findBehind(runs, leftMs) {
      const rows = await select(['id', 'run'], `${matchingRuns(runs)} AND until_ms < ${NOW} + ${leftMs}`);
      return rows.map(([key = '', run = '']) => ({ key, run }));
    },
    renewOne: ({ key, run }, runMs) =>
      change(
        `UPDATE ${table} SET until_ms = ${untilOf(runMs)} WHERE ${matchesRun(key, run)} AND ${IS_RENEWABLE}`,
      ),
  };
}

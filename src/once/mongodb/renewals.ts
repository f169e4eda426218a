import { failureOf, type MongoCollection } from '../../adapters/mongodb.ts';
import { READ_OPTIONS } from '../../database/mongodb.ts';
import type { RenewalStatements } from '../renew-around-locks.ts';
import type { UnfinishedRun } from '../store.ts';
import { BYTEWISE, NOW_MS, WRITE_OPTIONS } from './commands.ts';

/** Uses `w: 1`, because waiting for replication would count against the limit. The next renewal replaces one that an election loses. */
const QUICK_WRITE_OPTIONS = { ...BYTEWISE, writeConcern: { w: 1 }, maxTimeMS: 1000 };

function matchingRuns(runs: readonly UnfinishedRun[]): object {
  return { $or: runs.map(({ key, run }) => ({ _id: key, run })), done: false };
}

/**
 * MongoDB can't skip a document that a transaction has locked, and an update that waits for it never reaches the ones behind it. So
 * the update has a time limit, after which each run gets its own.
 */
export function mongodbRenewals(records: () => Promise<MongoCollection>): RenewalStatements {
  const renew = async (runs: readonly UnfinishedRun[], runMs: number, options: object): Promise<unknown> =>
    (await records()).updateMany(
      matchingRuns(runs),
      [{ $set: { untilMs: { $add: [NOW_MS, runMs] } } }],
      options,
    );
  const renewUnlocked = async (runs: readonly UnfinishedRun[], runMs: number): Promise<number> => {
    try {
      await renew(runs, runMs, QUICK_WRITE_OPTIONS);
      return runs.length;
    } catch (error) {
      if (failureOf(error) !== 'timeout') throw error;
      let count = 0;
      if (runs.length > 1) for (const run of runs) count += await renewUnlocked([run], runMs);
      return count;
    }
  };
  return {
    renewUnlocked,
    async findBehind(runs, leftMs) {
      const behind = { ...matchingRuns(runs), $expr: { $lt: ['$untilMs', { $add: [NOW_MS, leftMs] }] } };
      const found = await (await records()).find(behind, { ...READ_OPTIONS, ...BYTEWISE }).toArray();
      return found.map(({ _id, run }) => ({ key: String(_id), run: String(run) }));
    },
    renewOne: (run, runMs) => renew([run], runMs, WRITE_OPTIONS),
  };
}

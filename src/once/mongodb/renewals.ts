import { failureOf, type MongoCollection } from '../../adapters/mongodb.ts';
import { READ_OPTIONS } from '../../database/mongodb.ts';
import type { RenewalStatements } from '../renew-around-locks.ts';
import type { UnfinishedRun } from '../store.ts';
import { BYTEWISE, NOW_MS, WRITE_OPTIONS } from './commands.ts';

/** Uses `w: 1`, because waiting for replication would count against the limit. The next renewal replaces one that an election loses. */
const QUICK_WRITE_OPTIONS = { ...BYTEWISE, writeConcern: { w: 1 }, maxTimeMS: 1000 };

/** Into how many groups a renewal is split after a timeout. */
const GROUPS = 20;

/** A filter for the records of these runs. An `$or` of pairs would cost the server several times as much, because it plans each. */
function matchingRuns(runs: readonly UnfinishedRun[], ...conditions: object[]): object {
  const isNamed = { $in: [['$_id', '$run'], { $literal: runs.map(({ key, run }) => [key, run]) }] };
  return { _id: { $in: runs.map(({ key }) => key) }, done: false, $expr: { $and: [isNamed, ...conditions] } };
}

/**
 * MongoDB can't skip a document that a transaction has locked, and an update that waits for it never reaches the ones behind it. So
 * the update has a time limit, after which it is repeated for smaller groups. The server may also just be slow, so a statement for
 * each run would only add to its load.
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
      const size = Math.ceil(runs.length / GROUPS);
      for (let start = 0; runs.length > 1 && start < runs.length; start += size)
        count += await renewUnlocked(runs.slice(start, start + size), runMs);
      return count;
    }
  };
  return {
    renewUnlocked,
    async findBehind(runs, leftMs) {
      const behind = matchingRuns(runs, { $lt: ['$untilMs', { $add: [NOW_MS, leftMs] }] });
      const found = await (await records()).find(behind, { ...READ_OPTIONS, ...BYTEWISE }).toArray();
      return found.map(({ _id, run }) => ({ key: String(_id), run: String(run) }));
    },
    renewOne: (run, runMs) => renew([run], runMs, WRITE_OPTIONS),
  };
}

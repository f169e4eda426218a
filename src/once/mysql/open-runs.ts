import { hex } from '../../database/sql.ts';
import type { OpenRuns } from '../open-runs.ts';
import { readNote } from '../sql/note.ts';
import type { UnfinishedRun } from '../store.ts';
import { ENDED, IS_OVER, idOf, KEPT_HASH, matchesRun, NOW, type Select, untilOf } from './statements.ts';

/** The runs without a result in MySQL. @param write returns the number of changed rows */
export function mysqlOpenRuns(
  table: string,
  select: Select,
  write: (statement: string, where: string) => Promise<number>,
): OpenRuns {
  const changes = async (statement: string, { key, run }: UnfinishedRun) =>
    (await write(statement, `${matchesRun(key, run)} AND until_ms <= ${NOW}`)) > 0;
  return {
    async find(key, limit) {
      const where = key === undefined ? 'done = 0' : `done = 0 AND id = ${idOf(key)}`;
      const from =
        limit === undefined ? table : `(SELECT * FROM ${table} WHERE ${where} LIMIT ${limit}) AS limited`;
      const rows = await select(['id', 'run', 'value', IS_OVER, 'COALESCE(until_ms, 0)'], where, from);
      return rows.map(([key = '', run = '', value = '', over, until]) => ({
        key,
        run,
        note: readNote(value),
        isOverdue: over === '1',
        untilMs: Number(until),
      }));
    },
    finish(run, value, keepMs) {
      const hash = run.note.hash === undefined ? '' : `input_hash = ${KEPT_HASH},`;
      return changes(
        `UPDATE ${table} SET ${hash} done = 1, run = ${ENDED}, value = X'${hex(value)}', until_ms = ${untilOf(keepMs)}`,
        run,
      );
    },
    forget: (run) => changes(`DELETE FROM ${table}`, run),
  };
}

import { OnceRunningError } from '../../errors/once-errors.ts';
import type { OpenRun } from '../../once/open-runs.ts';
import type { UnfinishedRun } from '../../once/store.ts';
import { UsageError } from '../arguments/usage-error.ts';
import { escaped, unescaped } from '../output/escapes.ts';
import type { OnceTable } from './records.ts';

/**
 * Applies `change` to the unfinished run that the operator has named.
 *
 * A key is read as `ls` prints it. But a script may pass the raw key from `ls --json`, and that can itself contain something like
 * `\u{a}`, so the literal text is tried too. The run id decides which key is meant.
 *
 * @returns the run that was changed
 * @throws OnceRunningError or UsageError, which say why nothing was changed
 */
export async function settle(
  tables: readonly OnceTable[],
  given: UnfinishedRun,
  change: (table: OnceTable, run: OpenRun) => Promise<boolean>,
): Promise<UnfinishedRun> {
  const printed = { key: unescaped(given.key), run: unescaped(given.run) };
  const readings = printed.key === given.key && printed.run === given.run ? [given] : [printed, given];
  const places = readings.flatMap((run) => tables.map((table) => ({ table, run })));
  for (const { table, run } of places) {
    const [found] = await table.find(run.key);
    if (found?.run === run.run && (await change(table, found))) return run;
  }

  const rejection = (key: string, why: string) => `Nothing was changed: '${escaped(key)}' ${why}`;
  for (const { table, run } of places) {
    const { key } = run;
    const [record] = await table.find(key);
    if (record === undefined) {
      if (await table.has(key)) throw new UsageError(rejection(key, 'already has a result.'));
      continue;
    }
    if (record.run !== run.run) {
      const why = `belongs to another run, ${escaped(record.run)}. That run may have had a different outcome, so check it first.`;
      throw new UsageError(rejection(key, why));
    }
    const why =
      'still counts as running. If it hangs, stop its process. Try again when pawl once ls shows it as overdue.';
    throw new OnceRunningError(key, rejection(key, why));
  }
  const why = 'has no record. Put the key in single quotes, exactly as pawl once ls prints it.';
  throw new UsageError(rejection(printed.key, why));
}

import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { existingOnceStore } from '../../once/existing/store.ts';
import { DEFAULT_TABLE } from '../../once/sql/table.ts';
import { type ErrorMessage, writeError } from '../../protocol/errors.ts';
import { nothingToSettle, type OnceListing, type OnceSource } from '../../server/once/source.ts';

/* The thread in which `pawl serve` uses the records of `once`. */

export interface OncePlace {
  readonly db: string;
  readonly table: string | undefined;
  /** The database, without its password. */
  readonly name: string;
}

export type Task = { readonly list: number } | { readonly settle: Parameters<OnceSource['settle']> };
export type Reply = { readonly listing: OnceListing | undefined } | { readonly error: ErrorMessage };

const { db, table, name }: OncePlace = workerData;
const NO_TABLE = `There is no ${table ?? DEFAULT_TABLE} in ${name}. If your application uses once, name its database and table with --once and --once-table.`;

/** Each task opens the database anew, so that it notices a table that has been created, dropped or moved. */
async function perform(task: Task): Promise<OnceListing | undefined> {
  await using store = await existingOnceStore(db, { table, onlyReads: 'list' in task });
  if ('list' in task)
    return store === undefined
      ? { absence: NO_TABLE }
      : { runs: await store.listAtMost(task.list), caution: store.caution };
  if (store === undefined) throw nothingToSettle(task.settle[0], NO_TABLE);
  await store.settle(...task.settle);
  return undefined;
}

// Node would print a warning as plain text, in the middle of the server's JSON log.
process.removeAllListeners('warning');

parentPort?.on('message', async ({ task, port }: { task: Task; port: MessagePort }) => {
  const reply: Reply = await perform(task).then(
    (listing) => ({ listing }),
    (error) => ({ error: writeError(error) }),
  );
  port.postMessage(reply);
});

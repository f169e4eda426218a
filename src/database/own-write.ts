import { databaseError } from '../adapters/errors.ts';
import {
  ConnectionBusy,
  joinsTransaction,
  type SqlHandle,
  type SqlStatements,
  UNGUARDED,
} from '../adapters/sql.ts';
import { commitFailure } from './commit-failure.ts';
import { enclosingTransactions } from './enclosing-transactions.ts';
import { NO_SUCH_SAVEPOINT, retryOnDeadlock } from './mysql.ts';
import { firstText, unreadable } from './sql.ts';

/**
 * Runs Pawl's own statements in MySQL and commits them, whatever the connection's `autocommit`. Use it for reads too, which
 * would otherwise leave a snapshot open. Inside the user's transaction, it commits nothing.
 *
 * @param run gets `isOwn: false` inside the user's transaction. If it throws, its earlier statements may still commit.
 * @throws what `run` throws; WriteUnknownError if the response to the commit is lost
 */
export async function runAndCommit<T>(
  resource: string,
  handle: SqlHandle,
  run: (sql: SqlStatements, isOwn: boolean) => Promise<T>,
): Promise<T> {
  if (handle.inTransaction === true) return run(handle, false);
  const avoidsTransaction = handle.mayBePool || handle.noTransaction !== undefined;
  if (avoidsTransaction && (await hasAutocommit(resource, handle)))
    return run(handle, !(await isInTransaction(handle)));
  // Inside a fenced callback on a single connection, a new transaction would queue behind its own caller.
  const isInCallback =
    handle.isSingle && enclosingTransactions(handle.dialect, []).some(({ owner }) => owner === handle.owner);
  if (isInCallback && (await isInTransaction(handle))) return run(handle, false);
  let done: { readonly value: T } | undefined;
  let failure: { readonly error: unknown } | undefined;
  try {
    await handle.transaction(async (_tx, inside) => {
      try {
        done = { value: await run(inside, true) };
      } catch (error) {
        // A library may replace this error with that of its rollback.
        failure = { error };
        // On a single connection, a rollback would also undo what the program has sent meanwhile.
        if (!handle.isSingle) throw error;
      }
    }, UNGUARDED);
  } catch (error) {
    if (error instanceof ConnectionBusy) return run(handle, false);
    throw done === undefined ? (failure?.error ?? error) : commitFailure(resource, error);
  }
  if (done === undefined)
    throw failure?.error ?? unreadable(resource, 'the client did not begin a transaction');
  return done.value;
}

/**
 * Like {@link runAndCommit}, but starts over after a deadlock, unless it ran inside the user's transaction. The deadlock has then
 * rolled back that whole transaction. If a retry hid that, the user's remaining statements would commit without the earlier ones.
 */
export function runAndCommitWithRetries<T>(
  resource: string,
  handle: SqlHandle,
  run: (sql: SqlStatements, isOwn: boolean) => Promise<T>,
): Promise<T> {
  let wasOwn = false;
  const attempt = () => {
    // Galera can report the deadlock of the user's transaction to our probe, before `run` is called.
    wasOwn = false;
    // Inside an ambient transaction, the one that `runAndCommit` begins is only a savepoint.
    const isNested = joinsTransaction(handle);
    return runAndCommit(resource, handle, (sql, isOwn) => {
      wasOwn = isOwn && !isNested;
      return run(sql, isOwn);
    });
  };
  return retryOnDeadlock(attempt, () => wasOwn);
}

export async function hasAutocommit(resource: string, db: SqlStatements): Promise<boolean> {
  return firstText(resource, await db.rows("SELECT CONCAT('is ', @@autocommit + 0) AS setting")) === 'is 1';
}

/** Detects an open transaction by setting a savepoint, which outside of one disappears immediately. */
export async function isInTransaction(connection: SqlStatements): Promise<boolean> {
  await connection.change('SAVEPOINT pawl_probe');
  return connection.change('RELEASE SAVEPOINT pawl_probe').then(
    () => true,
    (error) => databaseError(error).errno !== NO_SUCH_SAVEPOINT && Promise.reject(error),
  );
}

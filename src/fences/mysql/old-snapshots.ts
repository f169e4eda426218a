import { FenceBusyError } from '../../errors/fence-errors.ts';

/*
 * A transaction that reads any table before it checks its token keeps the snapshot of that read. It can miss the previous holder's
 * write, and overwrite it. MariaDB can reject such a transaction when it locks the fence's row, which that holder has changed.
 *
 * MySQL can't. Only a plain read shows whether a transaction has a snapshot, and that read would itself start one.
 */

/** MariaDB's error number for a row that has changed since the transaction's snapshot. */
export const RECORD_CHANGED = 1020;

/**
 * A further argument for an SQL function, which is `ON` or `OFF`, or `NULL` in the early releases that lack the setting. MySQL skips
 * this kind of comment. The table isn't InnoDB's, so reading it starts no snapshot.
 */
export const SNAPSHOT_ISOLATION =
  "/*M! , (SELECT VARIABLE_VALUE FROM information_schema.SESSION_VARIABLES WHERE VARIABLE_NAME = 'INNODB_SNAPSHOT_ISOLATION') */";

/** A prefix that makes one statement fail with {@link RECORD_CHANGED}. From MariaDB 11.6.2 on, all statements do by default. */
export const REJECT_OLD_SNAPSHOT = '/*M! SET STATEMENT innodb_snapshot_isolation = ON FOR */ ';

export function oldSnapshotError(resource: string, cause: unknown): FenceBusyError {
  const error = new FenceBusyError(
    resource,
    `The fence of "${resource}" has been used since this transaction's snapshot, so its reads could be outdated, and MariaDB has rolled it back. ` +
      'Repeat the whole transaction. To avoid this, take the lock first, and call lease.fence before you read any table.',
    { cause },
  );
  // Keep the driver's error number, because applications use it to decide whether to retry a transaction.
  return Object.assign(error, { errno: RECORD_CHANGED });
}

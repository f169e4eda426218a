import { connectionOf, type KyselyDatabase } from './kysely.ts';
import { isRollbackQueued } from './pg-timeout.ts';

/** A transaction that was begun with Kysely's `startTransaction`, which is how MikroORM 7 begins its own. */
export interface ControlledTransaction extends KyselyDatabase {
  readonly isCommitted: boolean;
  readonly isRolledBack: boolean;
  rollback(): { execute(): Promise<void> };
}

/**
 * The errors of `pg` and SQLite for a `ROLLBACK` when the connection or the transaction no longer exists. A dialect from a later
 * Kysely says "discarded", and closes the connection when it is released.
 */
const ALREADY_ENDED =
  /Connection terminated|not queryable|ECONNRESET|EPIPE|has been discarded|no transaction is active/;

/**
 * Gives the connection of a failed transaction back to its pool, if Kysely hasn't done so.
 *
 * Kysely 0.29.6, which MikroORM 7.2.5 pins, only releases a connection after a successful `ROLLBACK`. That statement fails if the
 * database has already ended the transaction, for example because Pawl terminated the connection at `maxHoldMs`. The pool
 * would then be one connection short forever, and closing it would hang.
 *
 * So we roll back once more, and hide the error from Kysely if it proves that the transaction is gone, or will be before the
 * next statement. After any other error the transaction may still be open, and nobody else may get its connection.
 *
 * Relies on this test in `kysely-assumptions.test.ts`:
 * - "the Kysely of MikroORM 7.2.5 keeps a connection until a ROLLBACK succeeds"
 */
export async function releaseConnection(tx: ControlledTransaction): Promise<void> {
  if (tx.isCommitted || tx.isRolledBack) return;
  const connection = await connectionOf(tx);
  const { executeQuery } = connection;
  connection.executeQuery = (...args) => {
    connection.executeQuery = executeQuery;
    return connection.executeQuery(...args).catch((error) => {
      if (!ALREADY_ENDED.test(String(error)) && !isRollbackQueued(error)) throw error;
      return { rows: [] };
    });
  };
  await tx.rollback().execute();
}

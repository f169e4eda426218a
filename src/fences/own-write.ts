import { ConnectionBusy, type SqlHandle, type SqlStatements, type StatementGuard } from '../adapters/sql.ts';
import { firstText } from './sql.ts';

/** No statement of a user runs in these transactions. */
const UNGUARDED: StatementGuard = {
  send: async (_text, send) => send(),
  observe: (_text, sent) => sent,
  check() {},
  watch() {},
  ended() {},
};

/**
 * Runs Pawl's own statements in MySQL, and commits them whatever `autocommit` and `completion_type` say. Inside the user's
 * transaction, it commits nothing.
 *
 * @param step gets `isOwn: false` inside the user's transaction
 */
export async function ownWrite<T>(
  resource: string,
  handle: SqlHandle,
  step: (db: SqlStatements, isOwn: boolean) => Promise<T>,
): Promise<T> {
  if (handle.inTransaction === true) return step(handle, false);
  // An object with only `query` may send each statement on another connection, so it gets no transaction without need.
  if (handle.inTransaction === undefined && (await hasAutocommit(resource, handle)))
    return step(handle, !(await keepsSavepoint(handle)));
  return handle
    .transaction(async (_tx, inside) => {
      const result = await step(inside, true);
      await inside.change('COMMIT AND NO CHAIN NO RELEASE');
      return result;
    }, UNGUARDED)
    .catch((error) => (error instanceof ConnectionBusy ? step(handle, false) : Promise.reject(error)));
}

async function hasAutocommit(resource: string, db: SqlStatements): Promise<boolean> {
  return firstText(resource, await db.rows("SELECT CONCAT('is ', @@autocommit + 0) AS setting")) !== 'is 0';
}

/** With `autocommit`, a savepoint outlives its statement only in an open transaction. */
function keepsSavepoint(db: SqlStatements): Promise<boolean> {
  return db
    .change('SAVEPOINT pawl_own')
    .then(() => db.change('RELEASE SAVEPOINT pawl_own'))
    .then(
      () => true,
      () => false,
    );
}

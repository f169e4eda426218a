import { databaseError } from '../../adapters/errors.ts';
import { FenceUsageError } from '../../errors/fence-errors.ts';
import { isPawlError } from '../../errors/index.ts';
import { messageOf } from '../../errors/message-of.ts';

/** MySQL's error for a table that the user may not use. */
const TABLE_ACCESS_DENIED = 1142;
/** The messages of MongoDB and of Atlas for a missing privilege. */
const NOT_AUTHORIZED = /^(not authorized on|user is not allowed to do action) /;
/** The SQLSTATEs of Postgres for a missing privilege, and for a read-only server or transaction. */
const POSTGRES_CODES = ['42501', '25006'];
/** MySQL's errors for a denied column, and for a read-only server or transaction. */
const MYSQL_ERRNOS = [1143, 1290, 1792];
const SQLITE_READ_ONLY = 'attempt to write a readonly database';

/** Whether MySQL or MongoDB has denied access to a table. They do that whether or not it exists. */
export function isDeniedOrMissing(error: unknown): boolean {
  return databaseError(error).errno === TABLE_ACCESS_DENIED || NOT_AUTHORIZED.test(reasonOf(error));
}

/** Whether the database has rejected a statement that its user may not run. Such a statement has changed nothing. */
export function isForbidden(error: unknown): boolean {
  const { code, errno } = databaseError(error);
  return (
    isDeniedOrMissing(error) ||
    POSTGRES_CODES.includes(code) ||
    MYSQL_ERRNOS.includes(errno) ||
    reasonOf(error) === SQLITE_READ_ONLY
  );
}

/** @param cause an error for which {@link isForbidden} is true */
export function forbiddenSettlement(key: string, cause: unknown): FenceUsageError {
  return new FenceUsageError(
    key,
    `Nothing was changed, because the database doesn't allow this user to settle "${key}" (${reasonOf(cause)}). The user needs SELECT, UPDATE and DELETE on the records of once, in a database that accepts writes.`,
    { cause },
  );
}

/** The driver's own message, without the command that MongoDB appends, which can include a result. */
function reasonOf(error: unknown): string {
  if (isPawlError(error) && error.cause !== undefined) return reasonOf(error.cause);
  return messageOf(error).replace(/ \{.*/s, '');
}

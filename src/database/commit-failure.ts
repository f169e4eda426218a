import { databaseError, isConnectionError } from '../adapters/errors.ts';
import { TransactionEndedError, WriteUnknownError } from '../errors/fence-errors.ts';

/** Error numbers of MySQL for a commit that was killed, timed out, or failed in replication. It may be stored all the same. */
const INTERRUPTED_ERRNOS = [1180, 1317, 1969, 3024];

/** Converts a commit's error into the one for the user. The outcome is unknown unless the database itself rejected the commit. */
export function commitFailure(resource: string, error: unknown): unknown {
  const { code, errno } = databaseError(error);
  // The server ended the idle transaction before the commit arrived.
  if (code === '25P03' || errno === 4031) return new TransactionEndedError(resource, error);
  // From 45000 on, the numbers are those of the driver `mariadb`.
  const isResponse = (errno > 0 && errno < 45000) || /^(\d|F0|HV|P[02W]|XX|SQLITE|ERR_SQLITE)/.test(code);
  // 2000 to 2999 are client errors, which a MySQL proxy passes on. SQLSTATE 40003 means "statement completion unknown".
  const isInconclusive = (errno >= 2000 && errno < 3000) || INTERRUPTED_ERRNOS.includes(errno);
  const isUnknown = (isInconclusive && !code.includes('SQLITE')) || code === '40003';
  return isResponse && !isUnknown && !isConnectionError(error)
    ? error
    : new WriteUnknownError(resource, error);
}

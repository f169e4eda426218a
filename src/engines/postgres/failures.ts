import { PawlError, StoreUnusableError } from '../../errors/index.ts';
import { messageOf } from '../../errors/message-of.ts';
import { isError } from '../../runtime/builtins.ts';
import { rejectedLogin, unavailable } from '../failures.ts';

/** Pawl's own SQLSTATE code: the isolation level is too strict, so a transaction may not see the latest commits. */
export const ISOLATION_TOO_STRICT = 'PW010';
/** Pawl's own SQLSTATE code: the clock of Postgres may have jumped forward, so Postgres did not end the sessions. */
export const CLOCK_JUMPED = 'PW011';
/** The SQLSTATE code of a write on a standby, or on a server that was set to read-only. */
export const READ_ONLY = '25006';
export const INSUFFICIENT_PRIVILEGE = '42501';
/** SQLSTATE codes that mean: the server stopped, or the connection broke, while the statement ran. */
const CONNECTION_LOST = /^(57P0[12]|08)/;

/** SQLSTATE codes that mean: a table, a column, the schema, a function, a primary key or the row of `meta` is missing. */
const DAMAGE = new Set(['42P01', '3F000', '42703', '42883', '42P10', '23502']);
/** Codes of a login that Postgres or TLS rejects. */
const LOGIN_ERROR_CODES = /^(28...|3D000|42501)$|CERT|^UNABLE_TO_VERIFY/;
/** Messages for a rejected login from `pg`, and from PgBouncer, which has one code for all errors. */
const LOGIN_ERROR_MESSAGES =
  /authentication failed|no such (database|user)|SSL required|does not support SSL|^SASL: |protocol version|unsupported protocol/;
/** How Postgres and PgBouncer reject a setting that the client has sent with its login. */
const REJECTED_SETTING =
  /unrecognized configuration parameter|(invalid value|valid range) for parameter|invalid command-line argument|unsupported startup parameter/;

/** Pawl could not open a connection to Postgres, so it sent nothing. */
export class NotConnectedError extends Error {
  /** Whether an earlier connection of the engine was opened. */
  hasLoggedIn = true;
}

/** The code of an error: an SQLSTATE such as `40001`, or a system error such as `ECONNREFUSED`. Empty if the error has none. */
export function codeOf(error: unknown): string {
  return isError(error) && 'code' in error && typeof error.code === 'string' ? error.code : '';
}

/** Whether the error may mean that a part of the store was dropped or emptied. */
export function isDamage(error: unknown): boolean {
  return DAMAGE.has(codeOf(error));
}

/** Whether Postgres rejected the statement. If so, Postgres has changed nothing. */
function isRejection(error: unknown): boolean {
  const code = codeOf(error);
  return /^[0-9A-Z]{5}$/.test(code) && !CONNECTION_LOST.test(code);
}

/** Whether the connection can run Pawl's next statement after this error. */
export function leavesUsable(error: unknown): boolean {
  return isRejection(error) && codeOf(error) !== READ_ONLY;
}

/** Whether `pg` has stopped waiting for the response. The statement may still run in the server. */
export function isTimeout(error: unknown): boolean {
  return messageOf(error).endsWith('Query read timeout');
}

/** Converts an error of the driver to an error of Pawl. */
export function toPawlError(error: unknown): PawlError {
  if (error instanceof PawlError) return error;
  const message = messageOf(error);
  if (
    error instanceof NotConnectedError &&
    (LOGIN_ERROR_CODES.test(codeOf(error.cause)) || LOGIN_ERROR_MESSAGES.test(message))
  ) {
    const advice = 'Check the user, the password, the database and the TLS settings in the connection string';
    return rejectedLogin(
      { store: 'Postgres', where: 'The Postgres database' },
      error.hasLoggedIn,
      message,
      advice,
      error.cause,
    );
  }
  if (error instanceof NotConnectedError && !error.hasLoggedIn && REJECTED_SETTING.test(message)) {
    const detail = `${message}. Check "options" and the other parameters of the connection string`;
    return new StoreUnusableError('The Postgres database', detail, { cause: error.cause });
  }
  if (message.endsWith('in a replication connection')) {
    const detail = `${message}. Remove "replication" from the connection string`;
    return new StoreUnusableError('The Postgres database', detail, { cause: error });
  }
  if (codeOf(error) === ISOLATION_TOO_STRICT)
    return new StoreUnusableError('The Postgres store', message, { cause: error });
  if (codeOf(error) === READ_ONLY)
    return unavailable('Postgres', 'it is read-only', 'definite', error, 'Connect to the primary instead.');
  if (codeOf(error) === INSUFFICIENT_PRIVILEGE)
    return unavailable(
      'Postgres',
      message,
      'definite',
      error,
      'Grant the privileges that docs/databases/postgres.md lists.',
    );
  const outcome = error instanceof NotConnectedError || isRejection(error) ? 'definite' : 'indefinite';
  return unavailable('Postgres', message, outcome, error);
}

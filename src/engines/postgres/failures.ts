import { isError } from '../../builtins.ts';
import { PawlError, StoreUnusableError } from '../../errors.ts';
import { messageOf, unavailable } from '../failures.ts';

/** Pawl's own SQLSTATE code: the isolation level is too strict, so a transaction may not see the latest commits. */
export const OUTDATED = 'PW010';
/** Pawl's own SQLSTATE code: the clock of Postgres may have jumped forward, so Postgres did not end the sessions. */
export const DOUBT = 'PW011';
/** The SQLSTATE code of a write on a standby, or on a server that was set to read-only. */
export const READ_ONLY = '25006';
export const INSUFFICIENT_PRIVILEGE = '42501';
/** SQLSTATE codes that mean: the server stopped, or the connection broke, while the statement ran. */
const CUT_OFF = /^(57P0[12]|08)/;

/** Pawl could not open a connection to Postgres, so it sent nothing. */
export class NotConnectedError extends Error {}

/** The code of an error: an SQLSTATE such as `40001`, or a system error such as `ECONNREFUSED`. Empty if the error has none. */
export function codeOf(error: unknown): string {
  return isError(error) && 'code' in error && typeof error.code === 'string' ? error.code : '';
}

/** Whether Postgres refused the statement. If so, Postgres has changed nothing. */
function isRefusal(error: unknown): boolean {
  const code = codeOf(error);
  return /^[0-9A-Z]{5}$/.test(code) && !CUT_OFF.test(code);
}

/** Whether the connection can run Pawl's next statement after this error. */
export function leavesUsable(error: unknown): boolean {
  return isRefusal(error) && codeOf(error) !== READ_ONLY;
}

/** Whether `pg` has stopped waiting for the answer. The statement may still run in the server. */
export function isTimeout(error: unknown): boolean {
  return messageOf(error).endsWith('Query read timeout');
}

/** Converts an error of the driver to an error of Pawl. */
export function toPawlError(error: unknown): PawlError {
  if (error instanceof PawlError) return error;
  const said = messageOf(error);
  if (codeOf(error) === OUTDATED) return new StoreUnusableError('The Postgres store', said, { cause: error });
  if (codeOf(error) === READ_ONLY)
    return unavailable('Postgres', 'it is read-only', 'definite', error, 'Point the address at the primary.');
  if (codeOf(error) === INSUFFICIENT_PRIVILEGE)
    return unavailable('Postgres', said, 'definite', error, 'Grant the rights that docs/engines.md lists.');
  const outcome = error instanceof NotConnectedError || isRefusal(error) ? 'definite' : 'indefinite';
  return unavailable('Postgres', said, outcome, error);
}

import { PawlError, StoreUnusableError } from '../../errors.ts';
import { messageOf, unavailable } from '../failures.ts';

/** Pawl's own SQLSTATE code: the isolation level is too strict, so a transaction may not see the latest commits. */
export const OUTDATED = 'PW010';
/** Pawl's own SQLSTATE code: the clock of Postgres may have jumped forward, so Postgres did not end the sessions. */
export const DOUBT = 'PW011';
/** SQLSTATE codes that mean: the server stopped, or the connection broke, while the statement ran. */
const CUT_OFF = /^(57P0[12]|08)/;

/** Pawl could not open a connection to Postgres, so it sent nothing. */
export class NotConnectedError extends Error {}

/** The code of an error: an SQLSTATE such as `40001`, or a system error such as `ECONNREFUSED`. Empty if the error has none. */
export function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : '';
}

/** Whether Postgres refused the statement. If so, Postgres has changed nothing, and the connection still works. */
export function isRefusal(error: unknown): boolean {
  const code = codeOf(error);
  return /^[0-9A-Z]{5}$/.test(code) && !CUT_OFF.test(code);
}

/** Converts an error of the driver to an error of Pawl. */
export function toPawlError(error: unknown): PawlError {
  if (error instanceof PawlError) return error;
  const said = messageOf(error);
  if (codeOf(error) === OUTDATED) return new StoreUnusableError('The Postgres store', said, { cause: error });
  const outcome = error instanceof NotConnectedError || isRefusal(error) ? 'definite' : 'indefinite';
  return unavailable('Postgres', said, outcome, error);
}

import { databaseError } from '../adapters/errors.ts';
import { FenceError, MissingTokenError } from '../errors/fence-errors.ts';
import { withoutQuery } from '../runtime/query-text.ts';
import { parseToken } from '../tokens/token.ts';
import type { Checks } from './bearer.ts';
import { staleToken } from './stale-token.ts';

/** Matches a guard's error message in every database and release. Only MySQL includes the highest token. */
const REJECTION =
  /is fenced and refused this (?:INSERT|UPDATE|DELETE|TRUNCATE): its transaction carries (?:no token|only the token of another|a stale token(?: below (\d+))?)/;
/** Error number of MySQL for a SIGNAL. */
const SIGNALLED = 1644;
/** Advice that doesn't fit into the 128 characters of a MySQL trigger's message. */
const MYSQL_ADVICE =
  " If you did, run pawl fence install again with the same options. That repairs a guard after the fence's table was dropped, and warns if lease.fence cannot work.";

const cameAfterCommit = new WeakSet<object>();

/**
 * Marks an error from a hook that ran after the commit, so that {@link withGuardRejection} doesn't replace it with one that
 * says nothing was written.
 */
export function afterCommit(error: unknown): unknown {
  if (typeof error === 'object' && error !== null) cameAfterCommit.add(error);
  return error;
}

/**
 * Converts a table guard's rejection of one of the callback's writes into Pawl's error. Other errors are returned unchanged,
 * including the application's own that have the rejection as their cause.
 */
export function withGuardRejection(error: unknown, checks: Checks): unknown {
  if (error instanceof FenceError || typeof error !== 'object' || error === null) return error;
  if (cameAfterCommit.has(error)) return error;
  const { code, errno, message } = databaseError(error);
  // Check the code first, because another error's message may quote user data that matches.
  if (!/^(PW00[12]|SQLITE_CONSTRAINT|ERR_SQLITE_ERROR|1811$)/.test(code) && errno !== SIGNALLED) return error;
  const [found, below] = REJECTION.exec(message) ?? [];
  if (found === undefined || !isLibraryError(error, code)) return error;
  const [{ resource, bearer }, ...others] = checks;
  const [token, highest = 0n] = [typeof bearer === 'object' ? bearer?.token : bearer, parseToken(below)];
  if (others.length === 0 && typeof token === 'bigint' && highest > token)
    return Object.assign(staleToken(resource, bearer, token, highest), { cause: error });
  const hint = explain(found, checks, errno === SIGNALLED);
  return new MissingTokenError(resource, { refusal: withoutQuery(message) + hint, cause: error });
}

/** Adds what the guard can't know: that the write came from inside a fenced callback, and under which lock. */
function explain(rejection: string, checks: Checks, isMysql: boolean): string {
  if (rejection.endsWith('no token'))
    return ` This statement ran inside your callback, so check that you sent it through tx, and not through the pool or the ORM's main client.${isMysql ? MYSQL_ADVICE : ''}`;
  if (!rejection.endsWith('of another')) return '';
  const held = checks.map(({ resource }) => `"${resource}"`).join(', ');
  return ` You hold the lock ${held}, but the table's guard requires another lock name for this row. Run pawl fence report to see which names it accepts.`;
}

/**
 * Whether the error comes from the database library rather than the application. Libraries keep the driver's code, or add the
 * statement, their name or their version.
 */
function isLibraryError(error: { readonly code?: unknown; readonly name?: unknown }, code: string): boolean {
  return (
    error.code === code ||
    error.name === 'DrizzleError' ||
    error.name === 'SqlQueryError' || // Prisma 8
    ['query', 'sql', 'clientVersion'].some((field) => field in error)
  );
}

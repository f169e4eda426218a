import { messageOf } from '../../errors/message-of.ts';
import { codeOf, NotConnectedError } from './failures.ts';
import type { KeptConnection } from './kept-connection.ts';

/*
 * The engine's pool closes idle connections, so after a long callback only the connection for renewals may be left. If other
 * programs have used up the server's connections by then, the client would keep renewing a lock that it cannot release.
 */

/** SQLSTATE: the server, the database or the role has reached its limit of connections. */
const TOO_MANY_CONNECTIONS = '53300';
/**
 * PgBouncer has one SQLSTATE for all errors, so only its message shows that it has reached `max_client_conn`. A full Pgpool-II sends
 * its error in place of the response to a request for TLS, where `pg` doesn't read it.
 */
const POOLER_IS_FULL = /no more connections allowed|error establishing an SSL connection/;
const LOCK_TIMEOUT = '55P03';

/**
 * An SQL condition that is always true. Renewals queue behind the statement, so one release that waits for a row could cost the
 * client all its other leases. The setting ends with the statement, and the subquery makes Postgres apply it first.
 */
const WAITS_BRIEFLY = "(SELECT set_config('lock_timeout', '250ms', true) <> '')";

/**
 * Runs a statement on the connection for renewals if the pool could not send it because the server is full.
 *
 * @param failure the error of the pool
 * @param text a `SELECT` that ends with its `WHERE` clause
 * @throws `failure` if it has another cause, if the connection stays busy, or if the statement would have to wait; errors of `pg`
 */
export async function retryIfServerFull(
  failure: unknown,
  kept: KeptConnection,
  text: string,
  values?: unknown[],
): Promise<unknown[]> {
  if (!isFull(failure)) throw failure;
  const rows = await kept.queryWhenFree(`${text} AND ${WAITS_BRIEFLY}`, values).catch((error) => {
    throw codeOf(error) === LOCK_TIMEOUT ? failure : error;
  });
  if (rows === undefined) throw failure;
  return rows;
}

function isFull(error: unknown): boolean {
  if (!(error instanceof NotConnectedError)) return false;
  return codeOf(error.cause) === TOO_MANY_CONNECTIONS || POOLER_IS_FULL.test(messageOf(error));
}

import { has } from './adapter.ts';
import { BEGIN, COMMIT, isPgTimeout, markFollowedByRollback, ROLLBACK, sendUntimed } from './pg-timeout.ts';

/*
 * Many libraries return a `pg` connection to their pool although a timeout has left its transaction open. They only reveal the
 * connection after its `BEGIN`, so we have to watch every borrower, including the application. A borrower can still recover, for
 * example by repeating its `COMMIT`, so we don't close a connection until it comes back.
 */

interface Client {
  readonly connectionParameters?: { query_timeout?: unknown };
  query(...args: unknown[]): unknown;
  end(): Promise<unknown>;
}

interface Pool {
  on(event: 'acquire' | 'release', listener: (...args: unknown[]) => void): unknown;
}

/** What a connection's latest borrower has done with it. */
interface Loan {
  /** On a pool of one connection, a transaction can span several loans. That is never Pawl's, so we leave it alone. */
  hasBegun: boolean;
  /** Whether the latest `BEGIN`, `COMMIT` or `ROLLBACK` has timed out. */
  isUnconfirmed: boolean;
}

/** Prisma 7 ignores a failure of this statement, and the fence's statement guard doesn't see it. */
const PRISMA_ROLLBACK = /^rollback to savepoint prisma_sp_\d+$/i;

const watchedPools = new WeakSet<Pool>();
const loans = new WeakMap<Client, Loan>();

/** Watches each connection that a `pg` pool lends from now on. It ignores any other object. */
export function watchPool(pool: unknown): void {
  if (!has<Pool>(pool, 'on', 'connect') || !('totalCount' in pool) || watchedPools.has(pool)) return;
  watchedPools.add(pool);
  pool.on('acquire', (client) => watchLoan(client));
  pool.on('release', (_error, client) => closeIfUnconfirmed(client));
}

/** Starts watching a connection's next borrower. A connection without `query_timeout` is unchanged. */
export function watchLoan(client: unknown): void {
  if (!has<Client>(client, 'query', 'end') || !client.connectionParameters?.query_timeout) return;
  const previous = loans.get(client);
  loans.set(client, { hasBegun: false, isUnconfirmed: false });
  if (previous === undefined) watchStatements(client);
  // Before version 3.6, `pg-pool` has no `release` event, so the connection is still open.
  else if (previous.isUnconfirmed) sendUntimed(client, 'ROLLBACK').catch(() => {});
}

/**
 * Closes a connection that is going back to its pool, if a timeout may have left its transaction open.
 *
 * @returns whether it has closed the connection
 */
export function closeIfUnconfirmed(client: unknown): boolean {
  if (!has<Client>(client, 'end') || !loans.get(client)?.isUnconfirmed) return false;
  client.end().catch(() => {});
  return true;
}

function watchStatements(client: Client): void {
  const { query } = client;
  const send = (...args: unknown[]) => query.apply(client, args);
  let count = 0;
  client.query = (...args) => {
    const position = ++count;
    const text = (args[0] as { text?: unknown } | undefined)?.text ?? args[0];
    const loan = loans.get(client) as Loan;
    if (typeof text !== 'string') return send(...args);
    loan.hasBegun ||= BEGIN.test(text);
    if (!loan.hasBegun) return send(...args);
    if (PRISMA_ROLLBACK.test(text)) {
      return sendAndObserve(send, args, (error) => {
        if (isPgTimeout(error)) sendUntimed(client, text).catch(() => {});
      });
    }
    if (!BEGIN.test(text) && !COMMIT.test(text) && !ROLLBACK.test(text)) return send(...args);
    return sendAndObserve(send, args, (error) => {
      loan.isUnconfirmed = isPgTimeout(error);
      // Prisma 6 and MikroORM 7 never return the connection after a failed `ROLLBACK`, so its rows would stay locked. If other
      // statements have been queued in the meantime, another `ROLLBACK` could undo those instead.
      if (!loan.isUnconfirmed || !ROLLBACK.test(text) || position !== count) return;
      sendUntimed(client, text).catch(() => {});
      markFollowedByRollback(error as Error);
    });
  };
}

/** Sends a statement with a callback or a promise, and calls `onSettled` before the sender sees the result. */
function sendAndObserve(
  send: Client['query'],
  args: unknown[],
  onSettled: (error?: unknown) => void,
): unknown {
  const callback = args.at(-1);
  if (typeof callback === 'function') {
    return send(...args.slice(0, -1), (error: unknown, result: unknown) => {
      const settle = () => {
        onSettled(error);
        callback(error, result);
      };
      // `pg` reports a timeout before it removes the statement from its queue, and warns if another one joins it there.
      if (isPgTimeout(error)) queueMicrotask(settle);
      else settle();
    });
  }
  const sent = send(...args);
  if (has<Promise<unknown>>(sent, 'then')) sent.then(() => onSettled(), onSettled);
  return sent;
}

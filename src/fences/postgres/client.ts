import { FenceUsageError, TransactionEndedError, WriteUnknownError } from '../errors.ts';

/**
 * A `Client` or `PoolClient` of `pg`, or any object with such a method `query`. In Kysely, pass
 * `{ query: (text) => sql.raw(text).execute(trx) }`. In Drizzle, pass `{ query: (text) => tx.execute(sql.raw(text)) }`. `text`
 * can contain several statements. It has no parameters.
 */
export interface PostgresClient {
  query(text: string): Promise<unknown>;
}

/** A connection without an open transaction, such as a `Client` of `pg`. */
export interface PostgresConnection {
  query(
    text: string,
    values?: unknown[],
  ): Promise<{ rows: Record<string, unknown>[]; rowCount: number | null }>;
  on?(event: 'error', listener: (error: Error) => void): unknown;
  off?(event: 'error', listener: (error: Error) => void): unknown;
}

/** A connection of a pool. */
export interface PostgresPoolClient extends PostgresConnection {
  release(destroy?: boolean): void;
}

/** A pool of `pg`. */
export interface PostgresPool {
  connect(): Promise<PostgresPoolClient>;
  on?(event: 'error', listener: (error: Error) => void): unknown;
}

/** The type of the connections in a pool `D`. If `D` is a connection, the type is `D` itself. */
export type ConnectionOf<D> = D extends PostgresPool ? Given<D['connect']> : D;

/**
 * The type of the connection that `connect` returns. In `pg`, `connect` has several overloads, and the first one returns a
 * promise.
 */
type Given<F> = F extends { (): Promise<infer C>; (...args: never[]): unknown }
  ? C
  : F extends () => Promise<infer C>
    ? C
    : never;

/** Whether `db` is a pool. A pool may run each statement on another connection, so it cannot run a transaction. */
export function isPool(db: object): db is PostgresPool {
  return 'totalCount' in db || !('query' in db);
}

/**
 * Gets a connection for a transaction.
 *
 * @throws FenceUsageError if `db` is a connection with an open transaction. The fence must start the transaction itself, so that
 *   it checks the token first.
 */
export async function connectionFor<D extends PostgresPool | PostgresConnection>(
  db: D,
  resource: string,
): Promise<{ client: ConnectionOf<D> & PostgresConnection; release: (broken: boolean) => void }> {
  type Connection = ConnectionOf<D> & PostgresConnection;
  if (isPool(db)) {
    const client = await db.connect();
    return {
      client: client as PostgresConnection as Connection,
      release: (broken) => client.release(broken),
    };
  }
  // `now()` is the start of the transaction. It equals the start of this statement only if no transaction was open before.
  const { rows } = await db.query('SELECT now() = statement_timestamp() AS free');
  if (rows[0]?.free !== true) {
    throw new FenceUsageError(
      resource,
      `The connection for "${resource}" has an open transaction. Pass one without a transaction, or a pool. In your own transaction, call postgresFence().fenced first.`,
    );
  }
  return { client: db as Connection, release: () => {} };
}

export function rowsOf<Row>(answer: unknown): Row[] {
  if (Array.isArray(answer)) return answer as Row[];
  const { rows } = answer as { rows: Row[] };
  return rows;
}

/** An SQL expression for `text`. It means the same with all settings of the connection. */
export function textValue(text: string): string {
  return `convert_from(decode('${Buffer.from(text, 'utf8').toString('hex')}', 'hex'), 'UTF8')`;
}

/** An SQL literal for `text`, for places where SQL allows no expression. */
export function literal(text: string): string {
  const quoted = text.replaceAll("'", "''");
  return quoted.includes('\\') ? ` E'${quoted.replaceAll('\\', '\\\\')}'` : `'${quoted}'`;
}

/**
 * The SQLSTATE and the detail of a database error. Also works if a query builder has put the error into the `cause` of its own
 * error.
 */
export function databaseError(error: unknown): { code: string; detail: string } | undefined {
  for (let each = error; each instanceof Error; each = each.cause) {
    if (!('code' in each) || typeof each.code !== 'string') continue;
    const detail = 'detail' in each && typeof each.detail === 'string' ? each.detail : '';
    return { code: each.code, detail };
  }
  return undefined;
}

/** SQLSTATEs, and codes of Node and `postgres`: the connection has ended, or there is none. */
const NO_CONNECTION = /^(08|57P|25P03|CONNECT|ECONN|EPIPE|ETIMEDOUT)/;
/** Errors of `pg` that have no code. */
const NO_CONNECTION_IN_PG =
  /^(Connection terminated|Client was closed|Client has encountered a connection error)/;

/**
 * The error for a transaction that failed before its COMMIT was sent. If the connection has ended, this is TransactionEndedError.
 *
 * @param lost the error that ended the connection, if the driver has reported it
 */
export function failureBeforeCommit(resource: string, error: unknown, lost?: Error): unknown {
  const { code } = databaseError(error) ?? { code: '' };
  const isEnded =
    code === ''
      ? error instanceof Error && NO_CONNECTION_IN_PG.test(error.message)
      : NO_CONNECTION.test(code);
  return isEnded ? new TransactionEndedError(resource, lost ?? error) : error;
}

/**
 * The error for a COMMIT that failed. If Postgres did not answer, or was ending, the transaction may be committed.
 */
export function commitFailure(resource: string, cause: unknown): unknown {
  const { code } = databaseError(cause) ?? { code: '' };
  const isAnswer = /^(\d|F0|HV|P0|XX)/.test(code) && !/^(08|57P)/.test(code);
  return isAnswer ? cause : new WriteUnknownError(resource, cause);
}

/**
 * Refuses two characters: Postgres cannot store NUL, and the fence separates names by the record separator (`\x1e`).
 *
 * @throws FenceUsageError
 */
export function checkText(resource: string): void {
  if (!resource.includes('\0') && !resource.includes('\x1e')) return;
  throw new FenceUsageError(
    resource,
    `The name of the fenced resource ${JSON.stringify(resource)} has a character that the fence cannot store.`,
  );
}

/** @throws FenceUsageError unless `schema` is a name of at most 40 lower-case letters, digits and `_` */
export function checkSchema(schema: unknown): asserts schema is string {
  if (typeof schema === 'string' && /^[a-z_][a-z0-9_]{0,39}$/.test(schema)) return;
  throw new FenceUsageError(
    String(schema),
    `The schema of a fence must be a name of lower-case letters, digits and "_", at most 40, but was "${schema}".`,
  );
}

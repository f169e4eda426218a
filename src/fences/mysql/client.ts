import { TransactionEndedError } from '../errors.ts';

/** A connection or pool of `mysql2/promise`, for MySQL and MariaDB. */
export interface MysqlClient {
  query(sql: string, values?: unknown[]): Promise<[unknown, ...unknown[]]>;
}

/** A connection of a pool. */
export interface MysqlPoolConnection extends MysqlClient {
  release(): void;
  destroy(): void;
}

/** A pool of `mysql2/promise`. */
export interface MysqlPool<C extends MysqlPoolConnection = MysqlPoolConnection> {
  getConnection(): Promise<C>;
}

/** The server's answer to a statement that returns no rows. */
export interface MysqlHeader {
  readonly insertId: number | string;
  /** The state of the connection, as bits: {@link IN_TRANSACTION} and {@link AUTOCOMMIT}. */
  readonly serverStatus?: number;
}

const IN_TRANSACTION = 1;
const AUTOCOMMIT = 2;

export function isInTransaction({ serverStatus = 0 }: MysqlHeader): boolean {
  return (serverStatus & IN_TRANSACTION) !== 0;
}

export function isAutocommit({ serverStatus = 0 }: MysqlHeader): boolean {
  return (serverStatus & AUTOCOMMIT) !== 0;
}

/** The error number of the MySQL server. 0 if the error has no number. */
export function errorNumber(error: unknown): number {
  return error instanceof Error && 'errno' in error && typeof error.errno === 'number' ? error.errno : 0;
}

/** Codes of Node and `mysql2`: the connection has ended, or there is none. */
const NO_CONNECTION = /^(PROTOCOL_CONNECTION_LOST|ECONN|EPIPE|ETIMEDOUT)/;
/** The error of `mysql2` for a statement on a connection that has ended. This error has no code. */
const CLOSED = /^Can't add new command when connection is in closed state/;
/** Error numbers: the server shuts down, somebody ended the connection, or the connection was idle for too long. */
const ENDED: ReadonlySet<number> = new Set([1053, 1927, 4031]);

/** The error for a transaction that failed before its COMMIT was sent. If the connection has ended, this is TransactionEndedError. */
export function failureBeforeCommit(resource: string, error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  const code = 'code' in error ? String(error.code) : '';
  const isEnded = NO_CONNECTION.test(code) || ENDED.has(errorNumber(error)) || CLOSED.test(error.message);
  return isEnded ? new TransactionEndedError(resource, error) : error;
}

export function identifier(name: string): string {
  return `\`${name.replaceAll('`', '``')}\``;
}

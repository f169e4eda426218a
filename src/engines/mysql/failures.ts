import { InvalidArgumentError, PawlError } from '../../errors/index.ts';
import { messageOf } from '../../errors/message-of.ts';
import { rejectedLogin, unavailable } from '../failures.ts';
import { NO_COMMON_TLS, NO_COMMON_TLS_ADVICE } from './optional-tls.ts';

export const DEADLOCK = 1213;
/** A number is out of range. The precheck in `database.ts` fails with this error. */
const OUT_OF_RANGE = 1690;
export const NO_SUCH_TABLE = 1146;
export const NO_SUCH_COLUMN = 1054;
/** The table was emptied or created after the statement had begun. */
const TABLE_CHANGED = 1412;
/** The database user that owns a trigger does not exist. */
const NO_DEFINER = 1449;
export const NOT_ALLOWED = [1044, 1142, 1143];
const READ_ONLY = [1290, 1792, 1836];
const TOO_LONG = 1406;
const LOCK_WAIT_TIMEOUT = 1205;
const TABLE_FULL = 1114;
const STATEMENT_BINLOG = 1665;
/** The server or the database user has reached its limit of connections. */
const TOO_MANY_CONNECTIONS = [1040, 1203, 1226];

/** The errors that only happen before a commit. Others, such as an interrupted statement, can also come after it. */
const REJECTIONS = [
  ...[DEADLOCK, OUT_OF_RANGE, NO_SUCH_TABLE, TOO_LONG, LOCK_WAIT_TIMEOUT, TABLE_FULL, STATEMENT_BINLOG],
  ...[TABLE_CHANGED, NO_DEFINER],
  ...NOT_ALLOWED,
  ...READ_ONLY,
];

/** The error number of MySQL. 0 if the error has none. */
export function errnoOf(error: unknown): number {
  return typeof error === 'object' && error !== null && 'errno' in error ? Number(error.errno) : 0;
}

export function isRejection(error: unknown): boolean {
  return REJECTIONS.includes(errnoOf(error));
}

/** Whether the server is no longer the primary, or its tables have changed. */
export function isOutdated(error: unknown): boolean {
  return [OUT_OF_RANGE, NO_SUCH_TABLE, TABLE_CHANGED, ...READ_ONLY].includes(errnoOf(error));
}

/** The error if Pawl has no connection, and so has sent nothing. */
export function notConnected(why: string, cause?: unknown): PawlError {
  return unavailable('MySQL', why, 'definite', cause);
}

/** Advice for a failed login. The patterns match the code and message of the driver's error. */
const LOGIN_ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /^ER_(BAD_DB|DBACCESS_DENIED)_ERROR/,
    'Check the name of the database, and that the user has privileges on it',
  ],
  [
    /^ER_(ACCESS_DENIED|HOST_NOT_PRIVILEGED|ACCOUNT_HAS_BEEN_LOCKED|MUST_CHANGE_PASSWORD)/,
    'Check the user and the password, and whether this user requires TLS',
  ],
  [
    /^ER_(WRONG_DB_NAME|TOO_LONG_IDENT)/,
    'Check the name of the database, which can have at most 64 characters',
  ],
  [/insecure transport/, 'Use TLS, for example with ssl={"verifyIdentity":true} in the connection string'],
  [/^HANDSHAKE_NO_SSL_SUPPORT/, 'Give the server a certificate, or remove TLS from the connection string'],
  [
    /^HANDSHAKE_SSL_ERROR.*cert/is,
    'Check the host name. To trust a private certificate authority, set NODE_EXTRA_CA_CERTS to its file',
  ],
  [NO_COMMON_TLS, NO_COMMON_TLS_ADVICE],
  [
    /^(AUTH_SWITCH_PLUGIN_ERROR|ER_NOT_SUPPORTED_AUTH_MODE|MYSQL_CLEAR_PASSWORD)|allowPublicKeyRetrieval/,
    'Check the authentication options',
  ],
];

/** The error for a connection that could not be opened. */
export function notLoggedIn(cause: unknown, hasLoggedIn: boolean): PawlError {
  const message = messageOf(cause);
  const advice = LOGIN_ADVICE.find(([pattern]) =>
    pattern.test(`${(cause as { code?: unknown }).code} ${message}`),
  )?.[1];
  if (advice === undefined) return notConnected(message, cause);
  return rejectedLogin({ store: 'MySQL', where: 'The MySQL database' }, hasLoggedIn, message, advice, cause);
}

/** Whether an error from {@link notLoggedIn} says that the server accepts no more connections. */
export function isServerFull(error: unknown): boolean {
  return error instanceof PawlError && TOO_MANY_CONNECTIONS.includes(errnoOf(error.cause));
}

export function readOnly(): PawlError {
  return unavailable('MySQL', 'it is read-only', 'definite', undefined, 'Connect to the primary instead.');
}

/** Converts an error of the driver to an error of Pawl. */
export function toPawlError(error: unknown): PawlError {
  if (error instanceof PawlError) return error;
  const [errno, message] = [errnoOf(error), messageOf(error)];
  const rejected = (advice: string) => unavailable('MySQL', message, 'definite', error, advice);
  if (errno === TOO_LONG) return new InvalidArgumentError('key', 'short enough for MySQL', message);
  if (READ_ONLY.includes(errno)) return readOnly();
  if (NOT_ALLOWED.includes(errno))
    return rejected('Grant the privileges that docs/databases/mysql.md lists.');
  if (errno === NO_SUCH_TABLE) return rejected('Run "pawl migrate".');
  if (errno === NO_DEFINER) return rejected('Run "pawl migrate" as root.');
  if (errno === STATEMENT_BINLOG) return rejected('Set binlog_format to ROW or MIXED.');
  return unavailable('MySQL', message, isRejection(error) ? 'definite' : 'indefinite', error);
}

import type { ServiceError } from '@grpc/grpc-js';
import type { PawlError } from '../../errors/index.ts';
import { isError } from '../../runtime/builtins.ts';
import { rejectedLogin, unavailable } from '../failures.ts';

/** The gRPC status codes that Pawl uses. */
export const STATUS = {
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  UNAVAILABLE: 14,
  UNAUTHENTICATED: 16,
} as const;

/** What the user should do if a connection fails. The pattern matches the error message. */
const ADVICE: readonly (readonly [RegExp, string])[] = [
  [
    /unable to (verify|get)|self[- ]signed/i,
    'Its certificate comes from an authority that is not trusted here. Pass the certificate of that authority as tls.ca.',
  ],
  [
    /does not match certificate/i,
    'In endpoints, use the name that is in its certificate. Or give the server a certificate for this name.',
  ],
  [
    /certificate has expired|certificate is not yet valid/i,
    'Renew its certificate, or correct the clock of this machine.',
  ],
  [
    /SSL alert number (4[2-9]|116)\b/,
    'It requires a client certificate that an authority of its --trusted-ca-file has signed. Pass it as tls.cert, with its key as tls.key.',
  ],
];
const ENABLE_TLS_ADVICE = 'If etcd requires TLS, use https:// in endpoints, and set tls.';
const DISABLE_TLS_ADVICE = 'If etcd does not use TLS, use http:// in endpoints, and do not set tls.';
const PROXY_ADVICE =
  "gRPC uses the proxy in grpc_proxy, https_proxy or http_proxy. To connect directly, add etcd's host to no_proxy.";
const CHECK_MEMBERS = 'Check that most of its members are running and accept writes.';

/** After these errors, etcd has done nothing. After any other error, the operation may have happened. */
const NO_EFFECT_CODES: ReadonlySet<number> = new Set([
  STATUS.INVALID_ARGUMENT,
  STATUS.NOT_FOUND,
  STATUS.FAILED_PRECONDITION,
  STATUS.OUT_OF_RANGE,
  STATUS.PERMISSION_DENIED,
  STATUS.UNAUTHENTICATED,
  STATUS.RESOURCE_EXHAUSTED,
  STATUS.UNIMPLEMENTED,
]);

/** The error if Pawl cannot connect to an etcd member. */
export class UnreachableError extends Error {
  readonly code = STATUS.UNAVAILABLE;
  readonly advice: string;

  /**
   * @param details the error text of gRPC.
   * @param secure whether Pawl tried to use TLS.
   * @param proxy the address of the HTTP proxy that gRPC used, if any.
   */
  constructor(target: string, details: string, secure: boolean, proxy?: string) {
    const message = reasonIn(details);
    const through = proxy === undefined ? '' : ` through the proxy ${proxy}`;
    // If a proxy rejects the connection, @grpc/grpc-js 1.14 gives "undefined" as the reason.
    super(
      `${target} cannot be reached${through}: ${message === 'undefined' ? 'the connection was rejected' : message}`,
    );
    const advice = adviceFor(message, secure);
    if (proxy === undefined) this.advice = advice;
    else this.advice = advice === CHECK_MEMBERS ? PROXY_ADVICE : `${advice} ${PROXY_ADVICE}`;
  }
}

/** Finds the cause in a long error text of gRPC, and returns it in one line. */
function reasonIn(details: string): string {
  const [, reason = details] = /Last error: (.*?)\. Resolution note:/s.exec(details) ?? [];
  return reason
    .replace(/^Error(?: \[\w+\])?: /, '')
    .replace(/\(\d{4}-[\dT:.-]+Z\)$/, '')
    .replaceAll(/\s+/g, ' ')
    .trim();
}

function adviceFor(message: string, secure: boolean): string {
  const known = ADVICE.find(([pattern]) => pattern.test(message));
  if (known !== undefined) return known[1];
  // If only the client or only the server uses TLS, the connection ends without a clear error.
  if (secure) {
    const ended = /before secure TLS connection|wrong version number|packet length|ECONNRESET/i.test(message);
    return ended ? DISABLE_TLS_ADVICE : CHECK_MEMBERS;
  }
  return /^Failed to connect$|ECONNRESET/.test(message) ? ENABLE_TLS_ADVICE : CHECK_MEMBERS;
}

/** Converts an error of gRPC to an error of Pawl. @param sent whether etcd may have received the request. */
export function toPawlError(error: unknown, sent: boolean, hasLoggedIn: boolean): PawlError {
  const message = detailsOf(error);
  if (/invalid user ID or password|user name is empty/.test(message))
    return rejectedLogin(
      { store: 'etcd', where: 'This etcd' },
      hasLoggedIn,
      message,
      'Check user and password',
      error,
    );
  const outcome = sent && !NO_EFFECT_CODES.has(codeOf(error)) ? 'indefinite' : 'definite';
  return unavailable('etcd', message, outcome, error, adviceOn(error, message));
}

function adviceOn(error: unknown, message: string): string {
  if (error instanceof UnreachableError) return error.advice;
  if (/space exceeded/.test(message))
    return 'Compact and defragment it, or raise --quota-backend-bytes. Then disarm its alarm.';
  const isAuthError =
    NO_EFFECT_CODES.has(codeOf(error)) && /user|password|permission|authenticat/i.test(message);
  return isAuthError
    ? 'Check user and password, and that this user may read and write the keys under the prefix.'
    : CHECK_MEMBERS;
}

/**
 * Whether the authentication token is invalid, or missing because authentication was just enabled. If so, etcd has done
 * nothing.
 */
export function isAuthTokenError(error: unknown): boolean {
  return (
    codeOf(error) === STATUS.UNAUTHENTICATED ||
    /revision of auth store is old|user name is empty/.test(detailsOf(error))
  );
}

/** Whether the member is a learner, which only copies the data of the others. If so, it has done nothing. */
export function isFromLearner(error: unknown): boolean {
  return /not supported for learner/i.test(detailsOf(error));
}

export function detailsOf(error: unknown): string {
  return isError(error) ? ((error as Partial<ServiceError>).details ?? error.message) : String(error);
}

/** The gRPC status code of an error, or of the error that caused it. */
export function codeOf(error: unknown): number {
  if (!isError(error)) return STATUS.UNKNOWN;
  const { code } = error as Partial<ServiceError>;
  if (typeof code === 'number') return code;
  return error.cause === undefined ? STATUS.UNKNOWN : codeOf(error.cause);
}

import type { Duplex } from 'node:stream';
import { InvalidArgumentError, LimitError } from '../../errors/index.ts';
import { type ErrorMessage, writeError } from '../../protocol/errors.ts';
import type { CheckedLimits } from '../limits.ts';

const STATUS: Readonly<Record<string, number>> = {
  PAWL_INVALID_ARGUMENT: 400,
  PAWL_TTL_TOO_SHORT: 400,
  PAWL_UNKNOWN_OPTION: 400,
  PAWL_UNAUTHENTICATED: 401,
  PAWL_FORBIDDEN: 403,
  PAWL_HELD: 409,
  PAWL_ACQUIRE_TIMEOUT: 409,
  PAWL_LOCK_SHAPE: 409,
  PAWL_REQUEST_MISMATCH: 409,
  PAWL_REQUEST_FINISHED: 409,
  PAWL_TICK_DONE: 409,
  PAWL_JOB_REFUSED: 409,
  PAWL_NOT_HELD: 409,
  PAWL_ONCE_RUNNING: 409,
  PAWL_FENCE_USAGE: 409,
  PAWL_SESSION_ENDED: 410,
  PAWL_LIMIT: 429,
  PAWL_QUEUE_FULL: 429,
  PAWL_ENGINE_UNAVAILABLE: 503,
  PAWL_OUTCOME_UNKNOWN: 503,
  PAWL_CLOSED: 503,
};

/** The statuses for a body and for headers that are too large. */
const TOO_LARGE = [413, 431];

export function statusOf(code: string): number {
  return STATUS[code] ?? 500;
}

/** An error in the format `application/problem+json`, with the fields of Pawl's errors. */
export interface Problem extends ErrorMessage {
  readonly type: 'about:blank';
  readonly title: string;
  readonly status: number;
  readonly detail: string;
}

/** An error that needs a certain HTTP status. */
export class HttpError extends Error {
  readonly status: number;
  /** The methods that the path allows, for status 405. Otherwise empty. */
  readonly allow: readonly string[];
  override readonly cause: InvalidArgumentError | LimitError;

  constructor(status: number, cause: InvalidArgumentError | LimitError, allow: readonly string[] = []) {
    super(cause.message, { cause });
    this.status = status;
    this.allow = allow;
    this.cause = cause;
  }
}

export function problemOf(error: unknown): Problem {
  const serialized = writeError(error instanceof HttpError ? error.cause : error);
  const status = error instanceof HttpError ? error.status : statusOf(serialized.code);
  // Other limits are about load, which passes. A request that is too large would be rejected every time.
  const retryable = serialized.retryable && !TOO_LARGE.includes(status);
  return {
    type: 'about:blank',
    title: serialized.code,
    status,
    detail: serialized.message,
    ...serialized,
    retryable,
  };
}

/** Sends an error directly to a socket, and closes the connection. Used if Node gives no response object. */
export function rejectConnection(socket: Duplex, error: unknown): void {
  const problem = problemOf(error);
  const body = JSON.stringify(problem);
  // Node's HTTP timeouts no longer apply to this socket. So close the socket here.
  socket.once('finish', () => socket.destroy());
  socket.end(
    `HTTP/1.1 ${problem.status} ${problem.code}\r\nContent-Type: application/problem+json\r\n` +
      `Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
  );
}

/**
 * Makes the error for a request that Node could not read. The HTTP was invalid, the headers were too long, or the request arrived
 * too slowly.
 */
export function malformed(error: Error, { headerBytes, headersMs, requestMs }: CheckedLimits): HttpError {
  const code = 'code' in error ? String(error.code) : '';
  if (code === 'HPE_HEADER_OVERFLOW')
    return new HttpError(431, new LimitError('headerBytes', headerBytes, 'send shorter headers'));
  if (code === 'ERR_HTTP_REQUEST_TIMEOUT') {
    // Node does not say which of the two limits it was.
    const advice = `send the request again, with its headers within ${Math.min(headersMs, requestMs)} ms`;
    return new HttpError(408, new LimitError('requestMs', requestMs, advice));
  }
  return new HttpError(400, new InvalidArgumentError('request', 'a complete HTTP/1.1 request', code));
}

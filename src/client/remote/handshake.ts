import { EngineUnavailableError, ForbiddenError, UnauthenticatedError } from '../../errors/index.ts';

/** How long the client waits for a new connection, in ms. */
export const HANDSHAKE_LIMIT_MS = 3000;

/** The error for a server that answers the handshake with this HTTP status. */
export function refusal(status: number): Error {
  if (status === 401) return new UnauthenticatedError('the server answered with status 401');
  if (status === 403) return new ForbiddenError('connect', 'to this server');
  return new EngineUnavailableError(`The server answered the handshake with status ${status}.`, 'definite');
}

export function unreachable(url: string, cause: NodeJS.ErrnoException): Error {
  // If the host has several addresses and none of them answers, the message is empty.
  const said = cause.message || cause.code;
  return new EngineUnavailableError(`The server at ${url} cannot be reached: ${said}.`, 'definite', {
    cause,
  });
}

/** Errors of requests to the server, and what the user can do about them. */

import { printable } from './text.js';

/** The server rejected a request, or did not respond. `status` is 0 if it did not respond, even if its proxy did. */
export class Trouble extends Error {
  /**
   * @param {number} status
   * @param {string} detail what the server said
   * @param {string} [code] Pawl's error code
   */
  constructor(status, detail, code) {
    super(detail);
    this.code = code;
    this.status = status;
  }
}

/**
 * Reads the error from the server's response.
 *
 * @param {number} status
 * @param {string} body
 * @returns {Trouble}
 */
export function troubleIn(status, body) {
  try {
    const { detail, code } = JSON.parse(body);
    if (typeof detail === 'string') return new Trouble(status, detail, code);
  } catch {
    // The response is not JSON, so it came from a proxy and not from the server.
  }
  // A proxy says in one of these ways that it has no server to ask: with a maintenance page, "not found", or an error.
  const isDown = status === 200 || status === 404 || status >= 500;
  return new Trouble(isDown ? 0 : status, `HTTP status ${status}.`);
}

/**
 * @param {Trouble} trouble
 * @param {boolean} hasToken whether a token was sent
 * @returns {string}
 */
export function troubleText({ status, message }, hasToken) {
  switch (status) {
    case 0:
      return 'The server cannot be reached. The data is stale. Retrying …';
    case 401:
      return hasToken
        ? `The server does not accept this access token. ${message}`
        : 'This server requires authentication. Enter an access token with the read permission.';
    case 403:
      return `${message} To use another access token, sign out.`;
    case 503:
      return `The server responded with an error: ${message} The data is stale. Retrying …`;
    default:
      return message;
  }
}

/**
 * Explains why a button's request has failed.
 *
 * @param {string} action such as "Breaking the lock"
 * @param {unknown} error
 * @param {string} [retryAdvice] most requests name one token or run, so repeating them can't reach a later one
 * @returns {string}
 */
export function actionFailureText(action, error, retryAdvice = 'It is safe to try again.') {
  const { status = 0, message = '' } = error instanceof Trouble ? error : {};
  if (status >= 400 && status < 500) return `${action} has failed. ${printable(message)}`;
  const cause = status >= 500 ? ` ${printable(message)}` : '';
  return `${action} may or may not have worked, because the server didn’t confirm it.${cause} ${retryAdvice}`;
}

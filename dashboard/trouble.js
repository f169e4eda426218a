/** Errors of requests to the server, and what the user can do about them. */

import { printable } from './text.js';

/** The `code` of a response that is not from the server. It says nothing about the next request. */
export const FROM_PROXY = 'proxy';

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
 * Reads the error from a response.
 *
 * @param {number} status
 * @param {string} body
 * @param {Headers} [headers]
 * @returns {Trouble}
 */
export function troubleIn(status, body, headers) {
  try {
    const { detail, code } = JSON.parse(body);
    if (typeof detail === 'string' && code.startsWith('PAWL_')) return new Trouble(status, detail, code);
  } catch {
    // The response is not one of Pawl's errors, so it came from a proxy and not from the server.
  }
  // A proxy may replace the body of the server's own request for an access token.
  const wantsToken = status === 401 && /^Bearer\b/i.test(headers?.get('www-authenticate') ?? '');
  return new Trouble(wantsToken ? 401 : 0, `A proxy responded with HTTP status ${status}.`, FROM_PROXY);
}

/**
 * @param {Trouble} trouble
 * @param {boolean} hasToken whether a token was sent
 * @returns {string}
 */
export function troubleText({ status, message, code }, hasToken) {
  switch (status) {
    case 0:
      return `The server cannot be reached. ${code === FROM_PROXY ? `${message} ` : ''}The data is stale. Retrying …`;
    case 401:
      return hasToken
        ? `The server does not accept this access token. ${message}`
        : 'This server requires authentication. Enter an access token with the read permission.';
    case 403:
      return `${message} To use another access token, sign out.`;
    case 400:
    case 431:
      return `The server can’t show what this address asks for. ${message}`;
    case -1:
      return message;
    default:
      return `The server responded with an error: ${message} The data is stale. Retrying …`;
  }
}

/**
 * Whether a request that has ended with this error may still have had an effect, or have one later.
 *
 * @param {unknown} error
 */
export function isUnconfirmed(error) {
  return !(error instanceof Trouble && error.status >= 400 && error.status < 500);
}

/**
 * Explains why a button's request has failed.
 *
 * @param {string} action such as "Breaking the lock"
 * @param {unknown} error
 * @returns {string}
 */
export function actionFailureText(action, error) {
  const { status = 0, message = '' } = error instanceof Trouble ? error : {};
  if (!isUnconfirmed(error)) return `${action} has failed. ${printable(message)}`;
  const cause = status >= 500 ? ` ${printable(message)}` : '';
  return `${action} may or may not have worked, because the server didn’t confirm it.${cause} It can still take effect later. It is safe to try again.`;
}

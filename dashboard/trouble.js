/** Errors of requests to the server, and what the user can do about them. */

/** The server refused a request, or did not answer. `status` is 0 if it did not answer. */
export class Trouble extends Error {
  /**
   * @param {number} status
   * @param {string} detail what the server said
   */
  constructor(status, detail) {
    super(detail);
    this.status = status;
  }
}

/**
 * Reads the error from an answer of the server.
 *
 * @param {number} status
 * @param {string} body
 * @returns {Trouble}
 */
export function troubleIn(status, body) {
  try {
    const { detail } = JSON.parse(body);
    if (typeof detail === 'string') return new Trouble(status, detail);
  } catch {
    // The answer is not JSON, so it came from a proxy and not from the server.
  }
  return new Trouble(status, `The answer was ${status}.`);
}

/**
 * @param {Trouble} trouble
 * @param {boolean} hasToken whether a token was sent
 * @returns {string}
 */
export function troubleText({ status, message }, hasToken) {
  switch (status) {
    case 0:
      return 'The server cannot be reached. What is shown is old; the page keeps trying.';
    case 401:
      return hasToken
        ? `The server does not accept this access token. ${message}`
        : 'This server wants to know who asks. Enter an access token that has the right to read.';
    case 403:
      return `${message} Another access token may have the right.`;
    case 503:
      return `The server answers, but cannot serve: ${message} What is shown is old; the page keeps trying.`;
    default:
      return message;
  }
}

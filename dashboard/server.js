import { FROM_PROXY, Trouble, troubleIn } from './trouble.js';

/** Timeout of a request, in ms. */
export const RESPONSE_TIMEOUT_MS = 10_000;
/** An action can still take effect long after that, and its user should hear of it. */
const ACTION_TIMEOUT_MS = 300_000;
const TOKEN_STORAGE_KEY = 'pawl-token';

/**
 * Sends requests to the server, with the access token that the user entered. If the server has rejected a request, the same
 * request is not sent again with this token. Otherwise an open page would fill the server's log.
 */
export class Server {
  #token = sessionStorage.getItem(TOKEN_STORAGE_KEY) ?? '';
  /** @type {Trouble | undefined} */
  #unauthenticated;
  /** @type {Map<string, Trouble>} */
  #forbidden = new Map();

  get hasToken() {
    return this.#token !== '';
  }

  /** @param {string} token the access token; `''` for none */
  use(token) {
    this.#token = token;
    if (token === '') sessionStorage.removeItem(TOKEN_STORAGE_KEY);
    else sessionStorage.setItem(TOKEN_STORAGE_KEY, token);
    this.#unauthenticated = undefined;
    this.#forbidden.clear();
  }

  /**
   * @param {string} path relative to the page
   * @returns {Promise<any>}
   * @throws {Trouble}
   */
  async json(path) {
    const rejection = this.#unauthenticated ?? this.#forbidden.get(path);
    if (rejection !== undefined) throw rejection;
    const token = this.#token;
    const { status, body, headers } = await send(path, { headers: this.#headers() });
    if (isSuccess(status, headers)) return JSON.parse(body);
    const error = troubleIn(status, body, headers);
    if (token === this.#token && error.code !== FROM_PROXY) {
      if (status === 401) this.#unauthenticated = error;
      if (status === 403) this.#forbidden.set(path, error);
    }
    throw error;
  }

  /**
   * @param {string} path
   * @param {object} fields
   * @returns {Promise<any>}
   * @throws {Trouble}
   */
  async post(path, fields) {
    const { status, body, headers } = await send(path, {
      method: 'POST',
      headers: { ...this.#headers(), 'content-type': 'application/json' },
      body: JSON.stringify(fields),
      signal: AbortSignal.timeout(ACTION_TIMEOUT_MS),
    });
    if (!isSuccess(status, headers)) throw troubleIn(status, body, headers);
    return JSON.parse(body);
  }

  /** @returns {Record<string, string>} */
  #headers() {
    return this.#token === '' ? {} : { authorization: `Bearer ${this.#token}` };
  }

  /**
   * Asks whether the server is ready. This needs no token.
   *
   * @returns {Promise<string | undefined>} the problem; `undefined` if the server reports none
   * @throws {Trouble} if nothing responds
   */
  async problem() {
    const { status, body, headers } = await send('readyz', {});
    // A proxy can respond with 503 too, and the page must not show its text as the server's.
    const isFromServer =
      headers.get('content-type')?.startsWith('text/plain') &&
      headers.get('cache-control')?.includes('no-store');
    return status === 503 && isFromServer ? body.trim() : undefined;
  }
}

/**
 * @param {number} status
 * @param {Headers} headers
 */
function isSuccess(status, headers) {
  return status === 200 && headers.get('content-type')?.startsWith('application/json');
}

/**
 * @param {string} path
 * @param {RequestInit} request
 */
async function send(path, request) {
  try {
    const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS);
    const response = await fetch(path, { signal, ...request, cache: 'no-store', redirect: 'error' });
    return { status: response.status, headers: response.headers, body: await response.text() };
  } catch (error) {
    throw new Trouble(0, String(error));
  }
}

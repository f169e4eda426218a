import { type Bearer, tokenOf } from '../bearer.ts';
import { FENCING_TOKEN } from './header.ts';

/** The parts of a lease that a request needs. */
export interface FetchLease {
  readonly token: bigint;
  /** The signed token, if the lock service signs tokens. Requests then send it instead of the plain token. */
  readonly sequencer?: string | undefined;
  /** Aborts the requests when the lease is lost, or may soon be lost. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Creates a `fetch` that sends the token of a lease with each request. When the signal of the lease aborts, the requests abort
 * too.
 *
 * @param lease a lease of any lock
 * @param fetch the function that sends the requests. Default: the global `fetch`.
 * @throws MissingTokenError, InvalidTokenError
 */
export function fencedFetch(
  lease: FetchLease,
  fetch: typeof globalThis.fetch = globalThis.fetch,
): typeof globalThis.fetch {
  const carried = lease?.sequencer ?? tokenOf('fetch', lease as Bearer).toString();
  return (input, init = {}) => {
    const request = input instanceof Request ? input : undefined;
    const headers = new Headers(init.headers ?? request?.headers);
    headers.set(FENCING_TOKEN, carried);
    const signals = [lease.signal, init.signal ?? request?.signal].filter((signal) => signal != null);
    return fetch(input, {
      ...init,
      headers,
      ...(signals.length > 0 ? { signal: AbortSignal.any(signals) } : {}),
    });
  };
}

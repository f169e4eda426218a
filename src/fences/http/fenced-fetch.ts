import { parseToken } from '../../tokens/token.ts';
import { type Bearer, tokenOf } from '../bearer.ts';
import { ON_REJECTED, staleToken } from '../stale-token.ts';
import { FENCING_TOKEN } from './header.ts';
import { PROBLEM_TYPE, type Problem } from './problem.ts';

/** The parts of a lease that a request needs. */
export interface FetchLease {
  readonly token: bigint;
  /** The signed token, if the lock server signs tokens. Requests then send it instead of the plain token. */
  readonly sequencer?: string | undefined;
  /** Aborts the requests when the lease is lost, or may soon be lost. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Keeps the sources of a combined signal alive for as long as that signal. A request's signal only follows the one that it was
 * created with while the request itself is alive, so its timeout could otherwise be garbage collected and never fire.
 */
const signalSources = new WeakMap<AbortSignal, unknown>();

/**
 * Creates a `fetch` function that sends the lease's token with every request. When the lease's signal aborts, the requests are
 * aborted too. Don't use it for the operation of `once`, where an aborted request leaves the outcome unknown.
 *
 * @param lease the lease whose token to send, which can belong to any lock
 * @param fetch the function that sends the requests. Default: the global `fetch`.
 * @throws MissingTokenError or InvalidTokenError if the lease doesn't have a valid token.
 */
export function fencedFetch(
  lease: FetchLease,
  fetch: typeof globalThis.fetch = globalThis.fetch,
): typeof globalThis.fetch {
  const carried = lease?.sequencer ?? tokenOf('fetch', lease as Bearer).toString();
  return async (input, init = {}) => {
    const request = input instanceof Request ? input : undefined;
    const headers = new Headers(init.headers ?? request?.headers);
    headers.set(FENCING_TOKEN, carried);
    const signals = [lease.signal, init.signal ?? request?.signal].filter((signal) => signal != null);
    const signal = signals.length > 0 ? AbortSignal.any(signals) : undefined;
    if (signal !== undefined) signalSources.set(signal, [signals, request]);
    const response = await fetch(input, { ...init, headers, ...(signal && { signal }) });
    if (ON_REJECTED in lease && response.status === 409) await reportRejection(lease, response);
    return response;
  };
}

/** Notifies the lease if a fence has rejected the request. The caller can still read the body. */
async function reportRejection(lease: FetchLease, response: Response): Promise<void> {
  if (!response.headers.get('content-type')?.startsWith(PROBLEM_TYPE)) return;
  const problem = (await response
    .clone()
    .json()
    .catch(() => null)) as Partial<Problem> | null;
  if (problem?.code === 'PAWL_STALE_TOKEN')
    staleToken(String(problem.resource), lease, lease.token, parseToken(problem.highest) ?? 0n);
}

import { isObject } from '../core/record-shapes.ts';
import { InvalidArgumentError, LimitError } from '../errors/index.ts';
import { checkOptions } from '../errors/unknown-option.ts';
import { checkWhole } from '../protocol/arguments.ts';

/** How much a server accepts, so that no client can overload it. */
const CAPACITIES = {
  /** Open connections, WebSocket and HTTP together. If there are more, new connections are closed at once. */
  connections: 10_000,
  /** Bytes in one WebSocket frame. If a client sends a longer frame, its connection is closed. */
  frameBytes: 1024 * 1024,
  /** Messages in one WebSocket frame. If a client sends more, its connection is closed. */
  messagesPerFrame: 10_000,
  /** Unanswered requests of one WebSocket connection. Further requests wait. */
  requestsInFlight: 1024,
  /** Unanswered requests of all WebSocket connections together. For renewals and releases, the limit is twice as high. */
  requests: 32_768,
  /** Sessions on this server. */
  sessions: 100_000,
  /** Sessions that one connection has opened, or whose events it gets. */
  sessionsPerConnection: 1000,
  /**
   * Sessions that one connection uses, and that the server does not know yet. This limit stops clients that guess session ids.
   */
  unknownSessions: 64,
  /** Locks that one session holds or waits for. */
  locksPerSession: 20_000,
  /** Finished requests of one session. The store remembers them, to notice requests that arrive twice. */
  requestsPerSession: 1_000_000,
  /** Clients that wait for one lock. Further clients get `PAWL_QUEUE_FULL`. */
  waitersPerLock: 100_000,
  /** Bytes that were sent to one client and that the client has not read. If there are more, its connection is closed. */
  bufferedBytes: 8 * 1024 * 1024,
  /** Bytes in the body of an HTTP request. */
  bodyBytes: 64 * 1024,
  /** Bytes in the headers of an HTTP request. */
  headerBytes: 16 * 1024,
  /** How long an acquire by HTTP may wait, in ms. A longer `waitMs` gets `PAWL_INVALID_ARGUMENT`. */
  longPollMs: 60_000,
  /** Clients that wait for a lock by HTTP at the same time. */
  longPolls: 10_000,
  /** Clients that watch a lock by HTTP at the same time. */
  watches: 1000,
};

/** How long a server waits, in ms. */
const TIMEOUTS = {
  /** For the TLS handshake of a client. */
  handshakeMs: 5000,
  /** For the headers of an HTTP request. */
  headersMs: 10_000,
  /** For a whole HTTP request. The answer may take longer. */
  requestMs: 30_000,
  /** For the next request on an idle HTTP connection. Set it above the idle timeout of your load balancer. */
  keepAliveMs: 75_000,
  /** For the access token on a WebSocket that had none in its handshake. */
  authenticationMs: 5000,
  /** Between two heartbeats on a WebSocket or a watch. A WebSocket that has not answered the last one is closed. */
  heartbeatMs: 15_000,
  /** For a WebSocket client that reads too slowly to catch up. */
  slowReaderMs: 15_000,
  /** For a waiting HTTP client to repeat its acquire after its connection broke. Then it loses its place in the queue. */
  reconnectMs: 1000,
  /** For the store, in `/readyz`. */
  readyMs: 2000,
};
/** Node's timeouts overflow at about 25 days. */
const LONGEST_TIMEOUT_MS = 86_400_000;

/** The default limits of a server. */
export const DEFAULT_LIMITS = { ...CAPACITIES, ...TIMEOUTS };

/** The limits of a server. Each is a whole number, at least 1. A timeout is at most one day. See docs/reference/limits.md. */
export type Limits = Readonly<typeof CAPACITIES & Partial<typeof TIMEOUTS>>;
export type CheckedLimits = Required<Limits>;

/** Checks limits, and adds the default values of the others. @throws InvalidArgumentError, UnknownOptionError */
export function checkLimits(given: Partial<Limits> = {}): CheckedLimits {
  if (!isObject(given)) throw new InvalidArgumentError('limits', 'an object of limits', given);
  checkOptions(given, DEFAULT_LIMITS);
  for (const [name, value] of Object.entries(given))
    checkWhole(`limits.${name}`, value, 1, name in TIMEOUTS ? LONGEST_TIMEOUT_MS : undefined);
  return { ...DEFAULT_LIMITS, ...given };
}

/**
 * @param present the current number.
 * @param advice what the user can do, for the error message.
 * @throws LimitError if `present` has reached the limit `name`.
 */
export function checkLimit(
  limits: Limits,
  name: keyof typeof CAPACITIES,
  present: number,
  advice: string,
): void {
  if (present >= limits[name]) throw new LimitError(name, limits[name], advice);
}

import { isObject } from '../core/record-shapes.ts';
import { InvalidArgumentError, LimitError } from '../errors/index.ts';
import { checkOptions } from '../errors/unknown-option.ts';
import { checkWhole } from '../protocol/arguments.ts';

/** How much a server accepts, so that no client can overload it. */
const CAPACITIES = {
  /** Open connections, counting both WebSocket and HTTP. Beyond this limit, new connections are closed immediately. */
  connections: 10_000,
  /** Bytes in one WebSocket frame. If a client sends a longer frame, its connection is closed. */
  frameBytes: 1024 * 1024,
  /** Messages in one WebSocket frame. If a client sends more, its connection is closed. */
  messagesPerFrame: 10_000,
  /** Pending requests on one WebSocket connection. Further requests have to wait. */
  requestsInFlight: 1024,
  /** Pending requests across all WebSocket connections. For renewals and releases, the limit is twice as high. */
  requests: 32_768,
  /** Sessions on this server. */
  sessions: 100_000,
  /** Sessions that one connection has opened or receives events for. */
  sessionsPerConnection: 1000,
  /**
   * Sessions that one connection uses but that the server doesn't know yet. This limit stops clients from guessing session ids.
   */
  unknownSessions: 64,
  /** Locks that one session holds or waits for. */
  locksPerSession: 20_000,
  /** Finished requests in one session. The store remembers them in order to detect duplicates. */
  requestsPerSession: 1_000_000,
  /** Clients waiting for one lock. Further requests fail with `PAWL_QUEUE_FULL`. */
  waitersPerLock: 100_000,
  /** Bytes sent to one client that it hasn't read yet. Beyond this limit, its connection is closed. */
  bufferedBytes: 8 * 1024 * 1024,
  /** Bytes in the body of an HTTP request. */
  bodyBytes: 64 * 1024,
  /** Bytes in the headers of an HTTP request. */
  headerBytes: 16 * 1024,
  /** How long an acquire over HTTP may wait, in ms. A longer `waitMs` fails with `PAWL_INVALID_ARGUMENT`. */
  longPollMs: 60_000,
  /** Clients waiting for a lock over HTTP at the same time. */
  longPolls: 10_000,
  /** Clients watching a lock over HTTP at the same time. */
  watches: 1000,
};

/** How long a server waits, in ms. */
const TIMEOUTS = {
  /** How long a client has to complete the TLS handshake. */
  handshakeMs: 5000,
  /** How long a client has to send the headers of an HTTP request. */
  headersMs: 10_000,
  /** How long a client has to send a whole HTTP request. The response may take longer. */
  requestMs: 30_000,
  /** How long an idle HTTP connection stays open. Set this higher than your load balancer's idle timeout. */
  keepAliveMs: 75_000,
  /** How long a WebSocket client has to send its access token, if the handshake didn't include one. */
  authenticationMs: 5000,
  /**
   * The interval between heartbeats on a WebSocket or a watch. A WebSocket that hasn't responded to the previous heartbeat is
   * closed.
   */
  heartbeatMs: 15_000,
  /** How long a WebSocket client that reads too slowly has to catch up. */
  slowReaderMs: 15_000,
  /**
   * How long a waiting HTTP client has to repeat its acquire after its connection breaks. After that, it loses its place in the
   * queue. A client without a session or a request UUID loses it immediately.
   */
  reconnectMs: 1000,
  /** How long `/readyz` waits for the store. */
  readyMs: 2000,
};
/** Node's timeouts overflow at about 25 days. */
const MAX_TIMEOUT_MS = 86_400_000;

/** The default limits of a server. */
export const DEFAULT_LIMITS = { ...CAPACITIES, ...TIMEOUTS };

/** A server's limits. Each is a whole number of at least 1, and timeouts can be at most one day. See docs/reference/limits.md. */
export type Limits = Readonly<typeof CAPACITIES & Partial<typeof TIMEOUTS>>;
export type CheckedLimits = Required<Limits>;

/** Checks limits, and adds the default values of the others. @throws InvalidArgumentError, UnknownOptionError */
export function checkLimits(overrides: Partial<Limits> = {}): CheckedLimits {
  if (!isObject(overrides)) throw new InvalidArgumentError('limits', 'an object of limits', overrides);
  checkOptions(overrides, DEFAULT_LIMITS);
  for (const [name, value] of Object.entries(overrides))
    checkWhole(`limits.${name}`, value, 1, name in TIMEOUTS ? MAX_TIMEOUT_MS : undefined);
  return { ...DEFAULT_LIMITS, ...overrides };
}

/**
 * @param current the current number.
 * @param advice what the user can do, for the error message.
 * @throws LimitError if `current` has reached the limit `name`.
 */
export function checkLimit(
  limits: Limits,
  name: keyof typeof CAPACITIES,
  current: number,
  advice: string,
): void {
  if (current >= limits[name]) throw new LimitError(name, limits[name], advice);
}

import { EngineUnavailableError, InvalidArgumentError } from '../../errors/index.ts';
import { messageOf } from '../../errors/message-of.ts';
import { type Clock, type Timer, within } from '../../runtime/clock.ts';
import { RESPONSE_TIMEOUT_MS, withResponseTimeout } from '../failures.ts';
import { leaveToReconnection, Reconnection } from '../reconnection.ts';
import type { Reply, ZooKeeperConnection } from './connection.ts';
import { dial } from './dial.ts';
import { errorForCode, unavailable } from './failures.ts';
import { type JuteReader, JuteWriter } from './jute.ts';
import {
  CODE,
  decodeMulti,
  encodeMulti,
  NEW_SESSION,
  OPERATION,
  type Operation,
  type PartResult,
  type ZkSession,
} from './protocol.ts';
import type { Access } from './servers.ts';

/** The session timeout that the main connection requests, in ms. The server may grant another time. */
const TIMEOUT_MS = 10_000;
const WELCOME_TIMEOUT_MS = 2000;
/** The maximum number of attempts for a read if the connection breaks. */
const READ_ATTEMPTS = 3;
/** Longest time to wait until the server has ended the session when the engine is closed, in ms. */
const CLOSE_TIMEOUT_MS = 1000;
/**
 * Longest request that Pawl sends, in bytes. Servers reject requests above their `jute.maxbuffer`, which is just below 1 MiB by
 * default.
 */
export const MAX_REQUEST_BYTES = 1_000_000;
const RECURSIVE = 1;
const ANY_WATCHER = 3;

/** Receives the changes of a ZooKeeper node and of all nodes below it. */
export interface Watcher {
  readonly path: string;
  onEvent(type: number, path: string): void;
  /**
   * Called when the watch becomes active, including after each reconnect. Earlier changes are not reported, so this function
   * must look for them.
   */
  onActive(): void;
}

/** The response to several operations in one request. */
export interface MultiReply {
  readonly zxid: bigint;
  readonly results: readonly PartResult[];
}

/**
 * The engine's main connection, for everything except the sessions of lock holders. The first call opens the connection. If it
 * breaks, a new one is opened.
 *
 * The main connection has its own ZooKeeper session, which is renewed while it is in use. That session keeps no locks alive.
 */
export class MainConnection {
  readonly clock: Clock;
  readonly access: Access;
  /**
   * Runs on each connection after the first, before any call uses it. If it rejects, the attempt to connect has failed.
   *
   * @param lastZxid the latest transaction that the previous connection has seen.
   */
  onReconnect: ((connection: ZooKeeperConnection, lastZxid: bigint) => Promise<void>) | undefined;
  readonly #watchers = new Map<Watcher, Promise<void>>();
  #session: ZkSession = NEW_SESSION;
  #lastZxid = 0n;
  #connection: ZooKeeperConnection | undefined;
  readonly #reconnection: Reconnection<ZooKeeperConnection>;
  #pinger: Timer | undefined;
  /** Whether a call has come since the last ping. */
  #wasUsed = false;
  #closed = false;
  #closing: Promise<void> | undefined;

  constructor(access: Access, clock: Clock) {
    this.access = access;
    this.clock = clock;
    this.#reconnection = new Reconnection({
      clock,
      open: () => this.#dial(),
      isNeeded: () => this.#watchers.size > 0 && !this.#closed,
    });
  }

  /** Sends a request over the main connection. @throws EngineUnavailableError */
  async request(type: number, body: Uint8Array): Promise<Reply> {
    return (await this.#connected()).request(type, body);
  }

  /**
   * Runs one operation.
   *
   * @param accepted error codes that the caller handles.
   * @returns ZooKeeper's code.
   * @throws EngineUnavailableError for any other error code.
   */
  async operate({ type, body }: Operation, ...accepted: number[]): Promise<number> {
    const { code } = await this.request(type, body);
    if (code !== CODE.ok && !accepted.includes(code)) throw errorForCode(code);
    return code;
  }

  /**
   * Runs several operations as one transaction: all of them happen, or none.
   *
   * @throws EngineUnavailableError, and InvalidArgumentError if the request is too large.
   */
  async multi(operations: readonly Operation[]): Promise<MultiReply> {
    const reply = await this.request(OPERATION.multi, checkSize('write', encodeMulti(operations)));
    return { zxid: reply.zxid, results: resultsOfMulti(reply) };
  }

  /**
   * Like {@link multi}, for operations that rely on what the current connection has read.
   *
   * @returns `undefined` if that connection has ended, in which case nothing was sent.
   */
  async multiUnlessReconnected(operations: readonly Operation[]): Promise<MultiReply | undefined> {
    const request = checkSize('write', encodeMulti(operations));
    const connection = this.#connection;
    if ((await this.#connected()) !== connection) return undefined;
    const reply = await connection.request(OPERATION.multi, request);
    return { zxid: reply.zxid, results: resultsOfMulti(reply) };
  }

  /**
   * Reads several nodes from one snapshot. The snapshot contains everything that was committed before this call.
   *
   * @throws EngineUnavailableError, and InvalidArgumentError if the request is too large.
   */
  async multiRead(operations: readonly Operation[]): Promise<MultiReply> {
    const request = checkSize('query', encodeMulti(operations));
    for (let left = READ_ATTEMPTS; ; left -= 1) {
      try {
        return await readSnapshot(await this.#connected(), request);
      } catch (error) {
        const broken = error instanceof EngineUnavailableError && error.outcome === 'indefinite';
        if (!broken || left <= 1 || this.#closed) throw error;
      }
    }
  }

  /**
   * Reports changes of a ZooKeeper node and of all nodes below it. `active` resolves when the watch is active, or when an
   * attempt to create it has failed. It never rejects.
   */
  watch(watcher: Watcher): { active: Promise<void>; stop: () => void } {
    const connection = this.#connection;
    this.#watchers.set(watcher, Promise.resolve());
    // If there is no connection, wait for a new one. It creates the watches of all watchers.
    const watched =
      connection?.open === true
        ? this.#watch(connection, watcher)
        : this.#connected().then(() => this.#watchers.get(watcher));
    const active = watched.catch(leaveToReconnection);
    const stop = () => {
      if (!this.#watchers.delete(watcher) || this.#connection === undefined) return;
      const body = new JuteWriter().text(watcher.path).int(ANY_WATCHER).bytes();
      this.#connection.request(OPERATION.removeWatches, body).catch(leaveToReconnection);
    };
    return { active, stop };
  }

  /** Ends the ZooKeeper session of the main connection, and closes the connection. A second call waits for the first one. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    this.#closed = true;
    this.#watchers.clear();
    this.#pinger?.cancel();
    const connection = this.#connection;
    if (connection === undefined) return;
    await within(this.clock, CLOSE_TIMEOUT_MS, connection.closeSession());
    connection.drop();
  }

  async #connected(): Promise<ZooKeeperConnection> {
    if (this.#closed) throw unavailable('the engine was closed', 'definite');
    this.#wasUsed = true;
    const connection = this.#connection;
    if (connection?.lastResponse.isOld && !(await connection.lastResponse.isAlive(() => connection.ping())))
      connection.drop('it has stopped responding');
    // Another connection of this engine may have found out that the server does not respond any more. So do not use this
    // connection again.
    if (connection !== undefined && this.access.servers.isSilent(connection.server))
      connection.drop('its server has stopped responding');
    else if (connection?.open === true) return connection;
    return withResponseTimeout(this.clock, this.#reconnection.get(), (why) => unavailable(why, 'definite'));
  }

  async #dial(): Promise<ZooKeeperConnection> {
    let connection = await this.#dialAs(this.#session);
    if (connection === 'expired') connection = await this.#dialAs(NEW_SESSION);
    if (connection === 'expired') throw unavailable('it rejected a new session', 'definite');
    this.#session = connection.session;
    try {
      if (this.#lastZxid > 0n && !this.#closed) await this.onReconnect?.(connection, this.#lastZxid);
    } catch (error) {
      connection.drop();
      // The calls that are waiting for this connection have sent nothing yet.
      const isIndefinite = error instanceof EngineUnavailableError && error.outcome === 'indefinite';
      throw isIndefinite ? new EngineUnavailableError(error.message, 'definite', { cause: error }) : error;
    }
    if (this.#closed) {
      void connection.closeSession();
      throw unavailable('the engine was closed', 'definite');
    }
    if (!connection.open) throw unavailable('the connection broke immediately', 'definite');
    this.#connection = connection;
    this.#pingAgain(connection);
    for (const watcher of this.#watchers.keys()) {
      this.#watchers.set(watcher, this.#watch(connection, watcher).catch(leaveToReconnection));
    }
    return connection;
  }

  #dialAs(session: ZkSession): Promise<ZooKeeperConnection | 'expired'> {
    return dial({
      access: this.access,
      clock: this.clock,
      session,
      timeoutMs: TIMEOUT_MS,
      lastZxid: this.#lastZxid,
      welcomeTimeoutMs: WELCOME_TIMEOUT_MS,
      retryForMs: RESPONSE_TIMEOUT_MS,
      onEvent: (type, path) => {
        for (const watcher of this.#watchers.keys())
          if (isBelow(path, watcher.path)) watcher.onEvent(type, path);
      },
      onEnd: () => this.#ended(),
    });
  }

  async #watch(connection: ZooKeeperConnection, watcher: Watcher): Promise<void> {
    const body = new JuteWriter().text(watcher.path).int(RECURSIVE).bytes();
    const { code } = await connection.request(OPERATION.addWatch, body);
    if (code !== CODE.ok) throw errorForCode(code);
    if (this.#watchers.has(watcher)) watcher.onActive();
  }

  #ended(): void {
    const connection = this.#connection;
    if (connection === undefined || connection.open) return;
    this.#connection = undefined;
    this.#pinger?.cancel();
    this.#lastZxid = connection.lastZxid;
    this.#reconnection.lost();
  }

  #pingAgain(connection: ZooKeeperConnection): void {
    const ping = () => {
      const isWatching = this.#watchers.size > 0;
      if (!isWatching && !this.#wasUsed && !connection.isBusy) return connection.drop();
      // Each request renews the session too.
      if (isWatching) connection.ping().catch(leaveToReconnection);
      this.#wasUsed = false;
      this.#pingAgain(connection);
    };
    this.#pinger = this.clock.setTimer(connection.timeoutMs / 3, ping, { keepProcess: false });
  }
}

/** Sends an encoded `multiRead` request, after the server has caught up with its leader. @throws EngineUnavailableError */
export async function readSnapshot(connection: ZooKeeperConnection, request: Buffer): Promise<MultiReply> {
  const synced = connection.request(OPERATION.sync, new JuteWriter().text('/').bytes());
  const read = connection.request(OPERATION.multiRead, request);
  const [, { zxid, code, body }] = await Promise.all([synced, read]);
  if (code !== CODE.ok) throw errorForCode(code);
  return { zxid, results: partsOf(body) };
}

/** Reads the reply to a `multi` request. @throws EngineUnavailableError if the reply has no valid results. */
export function resultsOfMulti({ code, body }: Reply): PartResult[] {
  if (body.left === 0) throw errorForCode(code);
  return partsOf(body);
}

/** Reads the results of a `multi` or `multiRead` request. @throws EngineUnavailableError if the response is not valid. */
export function partsOf(body: JuteReader): PartResult[] {
  try {
    return decodeMulti(body);
  } catch (error) {
    // The write may have happened, although the response is not valid. So the outcome is `indefinite`.
    throw unavailable(`it sent invalid data: ${messageOf(error)}`, 'indefinite', error);
  }
}

function checkSize(parameter: string, body: Buffer): Buffer {
  if (body.length <= MAX_REQUEST_BYTES) return body;
  const expected = `at most ${MAX_REQUEST_BYTES} bytes for ZooKeeper`;
  throw new InvalidArgumentError(parameter, expected, `${body.length} bytes`);
}

function isBelow(path: string, top: string): boolean {
  return path.startsWith(top) && (path.length === top.length || path[top.length] === '/');
}

import { InvalidArgumentError, TtlTooShortError } from '../../errors/index.ts';
import { TaskLimit } from '../../runtime/task-limit.ts';
import { RESPONSE_TIMEOUT_MS } from '../failures.ts';
import { ZooKeeperConnection } from './connection.ts';
import { dial } from './dial.ts';
import { errorForCode, unavailable } from './failures.ts';
import { decodeMarker, type Layout, type Marker } from './layout.ts';
import { type MainConnection, resultsOfMulti } from './main-connection.ts';
import {
  CODE,
  dataOperation,
  deleteOperation,
  EMPTY,
  encodeMulti,
  NEW_SESSION,
  NODE,
  OPERATION,
  type ZkSession,
} from './protocol.ts';

/**
 * The maximum number of connections that an engine opens at the same time. A server accepts only a few new connections at once.
 */
const MAX_CONCURRENT_DIALS = 32;
/** The longest session timeout that ZooKeeper's protocol supports, in ms. */
const MAX_MS = 2 ** 31 - 1;
/**
 * How long to wait for the response to a ping: an eighth of the TTL, but at least this time in ms. A client sends the first
 * renewal after a third of the TTL. If the server does not respond, there is still time to try another server before half of
 * the TTL is over.
 */
const MIN_TIMEOUT_MS = 500;
const PART_OF_TTL = 1 / 8;

export interface SessionsOptions {
  readonly main: MainConnection;
  readonly layout: Layout;
  readonly maxSessions: number;
  readonly engine: string;
}

/**
 * Keeps Pawl's sessions in ZooKeeper. Each of them is a ZooKeeper session with its own connection. Only {@link keepAlive} sends
 * the pings that renew it.
 *
 * A session is alive while its node exists. ZooKeeper deletes the node when the session expires. To end a session early, any
 * engine can delete the node.
 */
export class ZooKeeperSessions {
  readonly #options: SessionsOptions;
  /** The connections of this engine, by session id. If a session has no connection here, its next renewal opens one. */
  readonly #connections = new Map<string, ZooKeeperConnection>();
  readonly #attaching = new Map<string, Promise<ZooKeeperConnection | undefined>>();
  readonly #taskLimit = new TaskLimit(MAX_CONCURRENT_DIALS);
  /** The number of connections that are being opened now. */
  #connecting = 0;
  #closed = false;

  constructor(options: SessionsOptions) {
    this.#options = options;
  }

  /**
   * Opens or renews a session.
   *
   * @returns false if a session with this id has ended.
   * @throws EngineUnavailableError, TtlTooShortError, and InvalidArgumentError if the TTL is too long for the server.
   */
  async open(id: string, ttlMs: number): Promise<boolean> {
    if ((await this.#readSessions([id], [id])).markers.has(id)) return (await this.keepAlive([id])).has(id);
    if (ttlMs > MAX_MS) {
      throw new InvalidArgumentError('ttlMs', `at most ${MAX_MS} for ZooKeeper`, ttlMs);
    }
    if (await this.#limited(() => this.#openNew(id, ttlMs), this.#options.maxSessions)) return true;
    return (await this.keepAlive([id])).has(id);
  }

  /** Renews sessions for their whole TTL. @returns the sessions that were alive. @throws EngineUnavailableError */
  async keepAlive(ids: readonly string[]): Promise<Set<string>> {
    const held = ids.map((id) => this.#connections.get(id));
    const unheld = ids.filter((_, i) => held[i] === undefined);
    const found = await this.#readSessions(unheld, unheld);
    const markerOf = (id: string) => (found.living.has(id) ? found.markers.get(id) : undefined);
    const renewed = await Promise.all(ids.map((id, i) => this.#renew(id, held[i] ?? markerOf(id))));
    const { living } = await this.#readSessions(
      ids.filter((_, i) => renewed[i]),
      [],
    );
    for (const id of ids) if (!living.has(id)) this.#closeSession(id);
    return living;
  }

  async end(id: string): Promise<void> {
    await this.#options.main.operate(deleteOperation(this.#options.layout.session(id)), CODE.noNode);
    this.#closeSession(id);
  }

  async forget(ids: readonly string[]): Promise<void> {
    const { main, layout } = this.#options;
    const paths = ids.flatMap((id) => [layout.session(id), layout.claim(id)]);
    const { results } = await main.multiRead(paths.map(dataOperation));
    const isThere = (i: number) => results[i]?.code === CODE.ok;
    const over = ids.flatMap((id, i) => {
      if (isThere(2 * i)) return [];
      return isThere(2 * i + 1) ? [layout.marker(id), layout.claim(id)] : [layout.marker(id)];
    });
    await Promise.all(over.map((path) => main.operate(deleteOperation(path), CODE.noNode)));
  }

  /** Closes the connections. Does not end the sessions. */
  close(): void {
    this.#closed = true;
    for (const connection of [...this.#connections.values()]) connection.drop();
  }

  /**
   * Renews one session.
   *
   * @param source the session's connection, or the data to open one. `undefined` if the session has ended.
   * @returns false if the session has certainly ended. If the result is true, a read must show whether the session is still
   * alive.
   */
  async #renew(id: string, source: ZooKeeperConnection | Marker | undefined): Promise<boolean> {
    if (source === undefined) return false;
    if (source instanceof ZooKeeperConnection) {
      try {
        await source.ping();
        return true;
      } catch {
        // The connection is broken, but the session may still be alive. So open a new connection for it.
      }
    }
    const ttlMs = source instanceof ZooKeeperConnection ? source.timeoutMs : source.ttlMs;
    const connection =
      this.#connections.get(id) ?? (await this.#attach(id, { session: source.session, ttlMs }));
    await connection?.ping();
    return connection !== undefined;
  }

  /** Opens a connection for an existing session. @returns `undefined` if the session has ended. */
  #attach(id: string, { session, ttlMs }: Marker): Promise<ZooKeeperConnection | undefined> {
    // Concurrent calls share one connection. If a session gets a second connection, the server closes the first one.
    let attaching = this.#attaching.get(id);
    if (attaching === undefined) {
      attaching = this.#limited(async () => {
        const connection = await this.#dial(id, session, ttlMs);
        // The session has expired, but ZooKeeper may delete its node a moment later. So delete the node now.
        if (connection === undefined) await this.end(id);
        else if (connection.open) this.#connections.set(id, connection);
        return connection;
      }).finally(() => this.#attaching.delete(id));
      this.#attaching.set(id, attaching);
    }
    return attaching;
  }

  /**
   * Runs a task that opens a connection, or throws if the engine already has `maxSessions` connections. Reconnects pass no
   * limit, so that an existing session always gets its connection back.
   */
  #limited<T>(task: () => Promise<T>, maxSessions = Number.POSITIVE_INFINITY): Promise<T> {
    return this.#taskLimit.run(async () => {
      if (this.#closed) throw unavailable('the engine was closed', 'definite');
      if (this.#connections.size + this.#connecting >= maxSessions) {
        throw unavailable(
          `this engine already has ${maxSessions} sessions, which is its maxSessions`,
          'definite',
        );
      }
      this.#connecting += 1;
      try {
        return await task();
      } finally {
        this.#connecting -= 1;
      }
    });
  }

  /** Opens a new session. @returns false if a session with this id already exists. */
  async #openNew(id: string, ttlMs: number): Promise<boolean> {
    const connection = await this.#dial(id, NEW_SESSION, ttlMs);
    if (connection === undefined) throw unavailable('it rejected a new session', 'definite');
    const grantedMs = connection.timeoutMs;
    if (grantedMs === ttlMs && (await this.#mark(id, connection, ttlMs))) return true;
    await connection.closeSession();
    if (grantedMs === ttlMs) return false;
    if (grantedMs > ttlMs) throw new TtlTooShortError('ttlMs', ttlMs, grantedMs, this.#options.engine);
    const expected = `at most ${grantedMs} ms, including lockDelayMs. This is the server's maxSessionTimeout`;
    throw new InvalidArgumentError('ttlMs', expected, ttlMs);
  }

  async #dial(id: string, session: ZkSession, ttlMs: number): Promise<ZooKeeperConnection | undefined> {
    const { main } = this.#options;
    const within = (ms: number) => Math.min(Math.max(ms, MIN_TIMEOUT_MS), RESPONSE_TIMEOUT_MS);
    const [pingTimeoutMs, limitMs] = [within(ttlMs * PART_OF_TTL), within(ttlMs / 2)];
    let opened: ZooKeeperConnection | 'expired' | undefined;
    const onEnd = () => {
      if (this.#connections.get(id) === opened) this.#connections.delete(id);
    };
    opened = await dial({
      access: main.access,
      clock: main.clock,
      session,
      timeoutMs: ttlMs,
      lastZxid: 0n,
      responseTimeoutMs: limitMs,
      pingTimeoutMs,
      welcomeTimeoutMs: pingTimeoutMs,
      retryForMs: limitMs,
      onEnd,
    });
    if (opened === 'expired') return undefined;
    if (this.#closed) opened.drop();
    return opened;
  }

  /** Creates the nodes that belong to a new session. @returns false if a session with this id already exists. */
  async #mark(id: string, connection: ZooKeeperConnection, ttlMs: number): Promise<boolean> {
    const { layout } = this.#options;
    const { session } = connection;
    const marker = { session: session.id.toString(), password: session.password.toString('base64'), ttlMs };
    const reply = await connection.request(
      OPERATION.multi,
      encodeMulti([
        layout.create(layout.marker(id), Buffer.from(JSON.stringify(marker))),
        layout.create(layout.session(id), EMPTY, NODE.ephemeral),
      ]),
    );
    const failed = resultsOfMulti(reply).find((part) => part.code !== CODE.ok);
    if (failed === undefined) {
      if (connection.open) this.#connections.set(id, connection);
      return true;
    }
    if (failed.code !== CODE.nodeExists) throw errorForCode(failed.code);
    return false;
  }

  /** Reads which sessions in `ids` are alive. Also reads the stored data of the sessions in `marked`. */
  async #readSessions(ids: readonly string[], marked: readonly string[]) {
    const { main, layout } = this.#options;
    const living = new Set<string>();
    const markers = new Map<string, Marker>();
    if (ids.length + marked.length === 0) return { living, markers };
    const paths = [...ids.map((id) => layout.session(id)), ...marked.map((id) => layout.marker(id))];
    const { results } = await main.multiRead(paths.map(dataOperation));
    for (const { code } of results) if (code !== CODE.ok && code !== CODE.noNode) throw errorForCode(code);
    for (const [i, id] of ids.entries()) if (results[i]?.code === CODE.ok) living.add(id);
    for (const [i, id] of marked.entries()) {
      const data = results[ids.length + i]?.data;
      if (data !== undefined) markers.set(id, decodeMarker(id, data.toString()));
    }
    return { living, markers };
  }

  #closeSession(id: string): void {
    const connection = this.#connections.get(id);
    this.#connections.delete(id);
    void connection?.closeSession();
  }
}

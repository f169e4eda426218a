import type { Socket } from 'node:net';
import type { EngineUnavailableError } from '../../errors/index.ts';
import { type Clock, soon, type Timer } from '../../runtime/clock.ts';
import { RESPONSE_TIMEOUT_MS } from '../failures.ts';
import { LastResponse } from '../last-response.ts';
import { unavailable } from './failures.ts';
import { frame } from './frames.ts';
import { JuteReader, JuteWriter } from './jute.ts';
import { CODE, codeInWords, EMPTY, OPERATION, type Welcome, type ZkSession } from './protocol.ts';
import type { Server } from './servers.ts';

const GRACE_MS = 50;

/** Request numbers that have a special meaning in ZooKeeper's protocol. */
const XID = { event: -1, ping: -2, auth: -4 } as const;

export interface Reply {
  /** The id of the last transaction that the server had run when it responded. For a write, this is the write's own transaction. */
  readonly zxid: bigint;
  readonly code: number;
  readonly body: JuteReader;
}

export interface ConnectionOptions {
  readonly clock: Clock;
  /** The id of the latest transaction that this client has seen. */
  readonly lastZxid: bigint;
  /** Longest time to wait for a response, in ms. Default {@link RESPONSE_TIMEOUT_MS}. */
  readonly responseTimeoutMs?: number;
  /** Longest time to wait for the response to a ping, in ms. Default: the same as `responseTimeoutMs`. */
  readonly pingTimeoutMs?: number;
  readonly onEvent?: (type: number, path: string) => void;
  /** Called when the server takes too long to respond. Then the connection is closed. */
  readonly onSilent?: () => void;
  /** Called once when the connection has ended, for any reason. */
  readonly onEnd?: () => void;
}

interface Pending {
  readonly xid: number;
  /** When the response must be there, in ms of the monotonic clock. */
  readonly dueMs: number;
  resolve(reply: Reply): void;
  reject(error: Error): void;
}

/**
 * A connection to one server, for one ZooKeeper session. A ping renews the session, and only the caller of this class sends
 * pings.
 */
export class ZooKeeperConnection {
  readonly session: ZkSession;
  /** The session timeout that the server granted, in ms. */
  readonly timeoutMs: number;
  readonly server: Server;
  readonly lastResponse: LastResponse;
  readonly #socket: Socket;
  readonly #responseTimeoutMs: number;
  readonly #pingTimeoutMs: number;
  readonly #options: ConnectionOptions;
  readonly #waiting: Pending[] = [];
  /** Pings have their own list, because the protocol does not say in which order their responses arrive. */
  readonly #pings: Pending[] = [];
  #outbox: Buffer[] = [];
  #lastXid = 0;
  #lastZxid: bigint;
  #timer: Timer | undefined;
  /** When the timer fires, in ms of the monotonic clock. */
  #dueMs = Number.POSITIVE_INFINITY;
  #overdue: Pending | undefined;
  #failure: EngineUnavailableError | undefined;

  constructor(socket: Socket, server: Server, welcome: Welcome, options: ConnectionOptions) {
    this.#socket = socket;
    this.server = server;
    this.session = welcome.session;
    this.timeoutMs = welcome.timeoutMs;
    this.#options = options;
    this.lastResponse = new LastResponse(options.clock);
    this.#responseTimeoutMs = options.responseTimeoutMs ?? RESPONSE_TIMEOUT_MS;
    this.#pingTimeoutMs = options.pingTimeoutMs ?? this.#responseTimeoutMs;
    this.#lastZxid = options.lastZxid;
    // An idle connection does not keep the process running. A request without a response does.
    socket.unref();
  }

  get lastZxid(): bigint {
    return this.#lastZxid;
  }

  get open(): boolean {
    return this.#failure === undefined;
  }

  /** Whether a request waits for its response. */
  get isBusy(): boolean {
    return this.#waiting.length > 0;
  }

  /** Sends a request. The server responds to requests in the order in which they were sent. @throws EngineUnavailableError */
  request(type: number, body: Uint8Array): Promise<Reply> {
    this.#lastXid = this.#lastXid === 2 ** 31 - 1 ? 1 : this.#lastXid + 1;
    return this.#send(this.#lastXid, type, body);
  }

  /** Renews the session for its whole timeout. @throws EngineUnavailableError */
  async ping(): Promise<void> {
    await this.#send(XID.ping, OPERATION.ping, EMPTY);
  }

  /** Logs in with credentials. @throws EngineUnavailableError */
  async authenticate(scheme: string, credentials: string): Promise<void> {
    const body = new JuteWriter().int(0).text(scheme).buffer(Buffer.from(credentials)).bytes();
    const { code } = await this.#send(XID.auth, OPERATION.auth, body);
    if (code !== CODE.ok) throw unavailable(`it rejected the credentials: ${codeInWords(code)}`, 'definite');
  }

  /** Ends the ZooKeeper session, and closes the connection. Never rejects. */
  async closeSession(): Promise<void> {
    await this.request(OPERATION.closeSession, EMPTY).catch(() => {});
    this.drop();
  }

  /** Closes the connection. The ZooKeeper session stays alive until it expires. */
  drop(reason = 'the connection was closed'): void {
    if (this.#failure !== undefined) return;
    this.#failure = unavailable(reason, 'definite');
    this.#timer?.cancel();
    this.#socket.destroy();
    for (const { reject } of [...this.#waiting.splice(0), ...this.#pings.splice(0)]) {
      reject(unavailable(reason, 'indefinite'));
    }
    this.#options.onEnd?.();
  }

  /** Handles a message from the server. @throws RangeError if the message is not valid. */
  receive(payload: Buffer): void {
    this.lastResponse.markAlive();
    const body = new JuteReader(payload);
    const xid = body.int();
    const zxid = body.long();
    const code = body.int();
    if (xid === XID.event) {
      const type = body.int();
      body.int();
      this.#options.onEvent?.(type, body.text());
      return;
    }
    if (zxid > this.#lastZxid) this.#lastZxid = zxid;
    const waiting = (xid === XID.ping ? this.#pings : this.#waiting).shift();
    if (waiting?.xid !== xid)
      throw new RangeError(`a response to request ${xid}, which was not the next one`);
    if (this.#waiting.length === 0) this.#socket.unref();
    waiting.resolve({ zxid, code, body });
  }

  #send(xid: number, type: number, body: Uint8Array): Promise<Reply> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#outbox.length === 0) soon(() => this.#flush());
    this.#outbox.push(frame(new JuteWriter().int(xid).int(type).bytes(), body));
    const { promise, resolve, reject } = Promise.withResolvers<Reply>();
    const isPing = xid === XID.ping;
    const dueMs =
      this.#options.clock.monotonicMs() + (isPing ? this.#pingTimeoutMs : this.#responseTimeoutMs);
    if (!isPing) this.#socket.ref();
    (isPing ? this.#pings : this.#waiting).push({ xid, dueMs, resolve, reject });
    this.#scheduleTimeoutCheck(dueMs);
    return promise;
  }

  #flush(): void {
    const chunks = this.#outbox;
    this.#outbox = [];
    if (this.#failure === undefined)
      this.#socket.write(chunks.length === 1 ? (chunks[0] ?? EMPTY) : Buffer.concat(chunks));
  }

  /** Sets a timer to check for late responses. The timer fires at `dueMs` or earlier. */
  #scheduleTimeoutCheck(dueMs: number): void {
    if (dueMs >= this.#dueMs) return;
    const { clock } = this.#options;
    this.#dueMs = dueMs;
    this.#timer?.cancel();
    this.#timer = clock.setTimer(Math.max(0, dueMs - clock.monotonicMs()), () => this.#checkTimeouts(), {
      keepProcess: false,
    });
  }

  #checkTimeouts(): void {
    const { clock, onSilent } = this.#options;
    this.#dueMs = Number.POSITIVE_INFINITY;
    const [oldest] = [this.#waiting[0], this.#pings[0]]
      .filter((each) => each !== undefined)
      .sort((a, b) => a.dueMs - b.dueMs);
    if (oldest === undefined) return;
    const nowMs = clock.monotonicMs();
    if (oldest.dueMs > nowMs) this.#scheduleTimeoutCheck(oldest.dueMs);
    else if (this.#overdue !== oldest) {
      // If this process was paused, the response may be there, but the process has not read it yet. So wait a little longer.
      this.#overdue = oldest;
      this.#scheduleTimeoutCheck(nowMs + GRACE_MS);
    } else {
      onSilent?.();
      this.drop('the server took too long to respond');
    }
  }
}

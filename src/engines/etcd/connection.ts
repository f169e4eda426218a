import type { CallOptions, Client, ClientDuplexStream, ClientUnaryCall, Metadata } from '@grpc/grpc-js';
import { ClosedError } from '../../errors/index.ts';
import { type Clock, within } from '../../runtime/clock.ts';
import { CLOSE_GRACE_MS, RESPONSE_TIMEOUT_MS } from '../failures.ts';
import { LastResponse } from '../last-response.ts';
import { createClient, type Grpc } from './channel.ts';
import { type Endpoint, type EtcdAddress, parseEndpoints, tlsFiles } from './endpoints.ts';
import {
  codeOf,
  detailsOf,
  isAuthTokenError,
  isFromLearner,
  STATUS,
  toPawlError,
  UnreachableError,
} from './failures.ts';
import { decodeAuthenticate, encodeAuthenticate, encodeNothing } from './messages.ts';

/** A method of etcd's gRPC API, with functions that encode its request and decode its response. */
export interface Method<Request, Response> {
  readonly path: string;
  readonly encode: (request: Request) => Buffer;
  readonly decode: (response: Buffer) => Response;
}

const authenticate: Method<{ user: string; password: string }, string> = {
  path: '/etcdserverpb.Auth/Authenticate',
  encode: encodeAuthenticate,
  decode: decodeAuthenticate,
};

/** The health check of gRPC. etcd responds to this request without authentication. */
const health: Method<null, true> = {
  path: '/grpc.health.v1.Health/Check',
  encode: encodeNothing,
  decode: () => true,
};

/** Longest time to connect to an etcd member, in ms. */
const CONNECT_TIMEOUT_MS = 1500;
/** Longest time to find out why the connection failed, in ms. */
const REASON_TIMEOUT_MS = 250;
/** Longest time to wait for one etcd member before the request is sent to the next member, in ms. */
const MEMBER_TIMEOUT_MS = 1500;
/** After these errors, another etcd member may be able to respond. */
const FAILOVER_CODES: ReadonlySet<number> = new Set([
  STATUS.UNAVAILABLE,
  STATUS.DEADLINE_EXCEEDED,
  STATUS.CANCELLED,
]);

/** Sends requests to one member of an etcd cluster. If this member does not respond, the next member is used. */
export class EtcdConnection {
  readonly clock: Clock;
  readonly #grpc: Grpc;
  readonly #endpoints: readonly Endpoint[];
  readonly #tlsFiles: ReturnType<typeof tlsFiles>;
  readonly #address: EtcdAddress;
  readonly #clients = new Map<Endpoint, Client>();
  readonly #lastResponses = new WeakMap<Client, LastResponse>();
  readonly #inFlight = new Set<ClientUnaryCall>();
  /** Tells `close` that the last request in flight has ended. */
  #onIdle: (() => void) | undefined;
  #current = 0;
  /** Resolves with `undefined` while etcd has authentication switched off. */
  #token: Promise<string | undefined> | undefined;
  #hasLoggedIn = false;
  #closed = false;

  /** @throws InvalidArgumentError if an address or a certificate is not valid. */
  constructor(grpc: Grpc, address: EtcdAddress, clock: Clock) {
    this.clock = clock;
    this.#grpc = grpc;
    this.#address = address;
    this.#endpoints = parseEndpoints(address);
    this.#tlsFiles = tlsFiles(address.tls ?? {});
  }

  /**
   * Sends a request, and returns the response.
   *
   * @param repeatable whether it does no harm if etcd runs the request twice. Only such a request is sent again, to the next
   *   member.
   * @throws EngineUnavailableError
   */
  call<Request, Response>(
    method: Method<Request, Response>,
    request: Request,
    repeatable: boolean,
  ): Promise<Response> {
    return this.#onAnyMember(repeatable, (client, metadata, attempt) => {
      const timeoutMs =
        repeatable && attempt < this.#endpoints.length - 1 ? MEMBER_TIMEOUT_MS : RESPONSE_TIMEOUT_MS;
      return this.#send(client, method, request, metadata, timeoutMs);
    });
  }

  /** Opens a stream to the first member that can be reached. @throws EngineUnavailableError if no member can be reached. */
  stream<Request, Response>(
    method: Method<Request, Response>,
  ): Promise<ClientDuplexStream<Request, Response>> {
    return this.#onAnyMember(true, (client, metadata) =>
      // Without a listener, an error event would end the process. So add one before the caller gets the stream.
      client
        .makeBidiStreamRequest(method.path, method.encode, method.decode, metadata)
        .on('data', () => this.#lastResponses.get(client)?.markAlive())
        .on('error', (error) => {
          if (isAuthTokenError(error)) this.forgetToken();
        }),
    );
  }

  /** Calls `send` with one member after the other, until it succeeds. For `repeatable`, see {@link call}. */
  async #onAnyMember<T>(
    repeatable: boolean,
    send: (client: Client, metadata: Metadata, attempt: number) => T | Promise<T>,
  ): Promise<T> {
    let lastError: unknown;
    let sent = false;
    // One attempt for each member, and one more in case the authentication token has expired.
    for (let attempt = 0; attempt <= this.#endpoints.length; attempt += 1) {
      const member = this.#current;
      const client = await this.#liveClient(member);
      try {
        await this.#connect(client, member);
        const metadata = await this.#metadata(client);
        sent = true;
        const response = await send(client, metadata, attempt);
        this.#hasLoggedIn = true;
        return response;
      } catch (error) {
        if (error instanceof ClosedError) throw error;
        lastError = error;
        const hadNoEffect: boolean = !sent || isAuthTokenError(error) || isFromLearner(error);
        sent = sent && !hadNoEffect;
        if (!this.#prepareRetry(member, error)) break;
        if (!hadNoEffect && !repeatable) break;
      }
    }
    throw toPawlError(lastError, sent, this.#hasLoggedIn);
  }

  /** Uses the next member from now on. Call this if the current member accepts connections but does not work. */
  useNextMember(): void {
    this.#useNextMember(this.#current);
  }

  /** Call this if the authentication token is no longer valid. The next request then gets a new token. */
  forgetToken(): void {
    this.#token = undefined;
  }

  /** Waits up to {@link CLOSE_GRACE_MS} for the requests in flight, and then cancels them. */
  async close(): Promise<void> {
    this.#closed = true;
    for (const client of this.#clients.values()) client.close();
    if (this.#inFlight.size === 0) return;
    const { promise: idle, resolve } = Promise.withResolvers<void>();
    this.#onIdle = resolve;
    await within(this.clock, CLOSE_GRACE_MS, idle);
    // A closed client of gRPC lets the requests that it has sent run until their deadline.
    for (const call of this.#inFlight) call.cancel();
  }

  /**
   * Prepares another attempt after an error: with a new token, or with the next member.
   *
   * @returns false if another attempt cannot help.
   */
  #prepareRetry(member: number, error: unknown): boolean {
    if (isAuthTokenError(error) && this.#token !== undefined) this.forgetToken();
    else if (FAILOVER_CODES.has(codeOf(error)) || isFromLearner(error)) this.#useNextMember(member);
    else return false;
    return true;
  }

  #useNextMember(from: number): void {
    if (this.#current === from) this.#current = (from + 1) % this.#endpoints.length;
  }

  /**
   * Returns the member's client, replacing it if it has been idle and fails a ping. If a gateway has dropped the connection, a
   * call would time out before gRPC notices.
   */
  async #liveClient(member: number): Promise<Client> {
    const client = this.#client(member);
    const isConnected =
      client.getChannel().getConnectivityState(false) === this.#grpc.connectivityState.READY;
    const ping = () =>
      this.#send(client, health, null, new this.#grpc.Metadata(), MEMBER_TIMEOUT_MS).catch((error) => {
        if (FAILOVER_CODES.has(codeOf(error))) throw error;
      });
    if (!isConnected || (await this.#lastResponses.get(client)?.isAlive(ping))) return client;
    for (const [endpoint, each] of this.#clients) if (each === client) this.#clients.delete(endpoint);
    client.close();
    return this.#client(member);
  }

  #client(member: number): Client {
    if (this.#closed) throw new ClosedError('The etcd engine');
    const endpoint = this.#endpoints[member];
    if (endpoint === undefined) throw new RangeError('There is no etcd member to call.');
    let client = this.#clients.get(endpoint);
    if (client === undefined) {
      client = createClient(this.#grpc, endpoint, this.#tlsFiles);
      this.#clients.set(endpoint, client);
      this.#lastResponses.set(client, new LastResponse(this.clock));
    }
    return client;
  }

  async #connect(client: Client, member: number): Promise<void> {
    if (await this.#isReady(client)) return;
    // `waitForReady` does not report why the connection failed. The error of a request does.
    try {
      await this.#send(client, health, null, new this.#grpc.Metadata(), REASON_TIMEOUT_MS);
    } catch (error) {
      if (this.#closed) throw new ClosedError('The etcd engine');
      const code = codeOf(error);
      if (!FAILOVER_CODES.has(code)) return;
      const { target, secure } = this.#endpoints[member] ?? { target: 'it', secure: false };
      const silent = `no response within ${CONNECT_TIMEOUT_MS} ms`;
      const details = code === STATUS.UNAVAILABLE ? detailsOf(error) : silent;
      // If the environment names a proxy for this member, the channel's target is that proxy.
      const dialed = client.getChannel().getTarget();
      const proxy = dialed.endsWith(target) ? undefined : dialed.replace(/^dns:/, '');
      throw new UnreachableError(target, details, secure, proxy);
    }
  }

  #isReady(client: Client): Promise<boolean> {
    if (client.getChannel().getConnectivityState(true) === this.#grpc.connectivityState.READY)
      return Promise.resolve(true);
    const deadline = new Date(this.clock.wallMs() + CONNECT_TIMEOUT_MS);
    return new Promise((resolve) => client.waitForReady(deadline, (error) => resolve(error === undefined)));
  }

  async #metadata(client: Client): Promise<Metadata> {
    const metadata = new this.#grpc.Metadata();
    // With this header, a member that has lost contact to its cluster rejects a request immediately. Otherwise the client would
    // have to wait.
    metadata.set('hasleader', 'true');
    const { user, password } = this.#address;
    if (user === undefined || password === undefined) return metadata;
    this.#token ??= this.#send(client, authenticate, { user, password }, metadata.clone()).catch((error) => {
      if (/authentication is not enabled/.test(detailsOf(error))) return undefined;
      throw error;
    });
    try {
      const token = await this.#token;
      if (token !== undefined) metadata.set('token', token);
    } catch (error) {
      this.#token = undefined;
      throw error;
    }
    return metadata;
  }

  #send<Request, Response>(
    client: Client,
    { path, encode, decode }: Method<Request, Response>,
    request: Request,
    metadata: Metadata,
    timeoutMs = RESPONSE_TIMEOUT_MS,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      const options: CallOptions = { deadline: this.clock.wallMs() + timeoutMs };
      const call = client.makeUnaryRequest(
        path,
        encode,
        decode,
        request,
        metadata,
        options,
        (error, response) => {
          this.#inFlight.delete(call);
          if (this.#inFlight.size === 0) this.#onIdle?.();
          if (error === null || !FAILOVER_CODES.has(error.code)) this.#lastResponses.get(client)?.markAlive();
          if (error !== null) reject(error);
          else if (response === undefined) reject(new Error('etcd sent an empty response'));
          else resolve(response);
        },
      );
      this.#inFlight.add(call);
    });
  }
}

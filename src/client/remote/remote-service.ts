import type { EngineGuarantees } from '../../engines/engine.ts';
import {
  ClosedError,
  EngineUnavailableError,
  ForbiddenError,
  InvalidArgumentError,
  type PawlError,
  ProtocolVersionError,
  StoreUnusableError,
  UnauthenticatedError,
} from '../../errors/index.ts';
import { retry } from '../../leases/retries.ts';
import type { Call, ResponseOf } from '../../protocol/calls.ts';
import { readError } from '../../protocol/errors.ts';
import {
  type Hello,
  isKnownNotice,
  type Message,
  readFrame,
  readHello,
  readSessionEvent,
  type SessionEvent,
} from '../../protocol/messages.ts';
import type { LockService } from '../../protocol/service.ts';
import { CLOSE_CODES, type Closing, type Transport } from '../../protocol/transport.ts';
import type { Clock, Timer } from '../../runtime/clock.ts';
import { Requests } from './requests.ts';

/** How long the client waits for the server's first message on a new connection, in ms. */
const HELLO_TIMEOUT_MS = 3000;
/** The delay after all servers have failed, in ms. It doubles each round, up to {@link MAX_DELAY_MS}. */
const FIRST_DELAY_MS = 100;
const MAX_DELAY_MS = 1000;
/** If a server rejects this client, all calls fail for this long, in ms. After that, the next call connects again. */
const REJECTION_COOLDOWN_MS = 1000;

/** Opens connections to Pawl servers. */
export interface Dialer {
  /**
   * Connects to a server.
   *
   * @param signal gives up a handshake that is in progress, which would otherwise keep the process running
   * @throws UnauthenticatedError or ForbiddenError if the server rejects this client, in which case a retry doesn't help.
   * @throws InvalidArgumentError if the handshake is too large for this server.
   */
  dial(url: string, signal?: AbortSignal): Promise<Transport>;
}

/** Checks that the servers in a list share a store. */
export interface StoreCheck {
  /**
   * Call this before using a new connection.
   *
   * @param onDifference called if another server responds later, and has a different store
   * @throws StoreUnusableError
   */
  check(url: string, hello: Hello, onDifference: () => void): Promise<void>;
  close(): void;
}

export interface RemoteServiceOptions {
  /** The URLs of the servers, at least one. The client tries one after another. */
  readonly urls: readonly string[];
  readonly dialer: Dialer;
  readonly clock: Clock;
  /** The guarantees of the server's store. Set this only if you know them before the first connection. */
  readonly guarantees?: EngineGuarantees;
  /** The service closes it when it is closed itself. */
  readonly stores?: StoreCheck | undefined;
}

interface Listener {
  readonly onEvent: (event: SessionEvent) => void;
  readonly onInterrupted: () => void;
}

/**
 * Sends calls to a Pawl server, and receives the events of the client's sessions. Uses one connection at a time.
 *
 * If the connection is lost, the client connects to the next server in the list. Calls in flight fail, and their callers retry.
 * Unsent calls wait for the next connection. If a connection stops responding, the client opens a second one, and keeps
 * whichever responds first.
 */
export class RemoteService implements LockService {
  readonly #options: RemoteServiceOptions;
  readonly #requests: Requests;
  readonly #firstHello = Promise.withResolvers<void>();
  readonly #listeners = new Map<string, Listener>();
  /** The retry timer of each session whose `listen` call the server hasn't confirmed yet. */
  readonly #subscribing = new Map<string, Timer>();
  /** Ends the handshake, the wait for the server's `hello`, or the backoff between two rounds of connection attempts. */
  #stopConnecting: (() => void) | undefined;
  #guarantees: EngineGuarantees | undefined;
  #current: Transport | undefined;
  /** The connection whose server has said that it will stop. */
  #leaving: Transport | undefined;
  #connecting = false;
  #closed = false;
  #hasConnected = false;
  #attempts = 0;
  #rejection: { readonly error: PawlError; readonly untilMs: number } | undefined;
  /** The error of the last connection attempt that failed. */
  lastFailure: unknown;

  constructor(options: RemoteServiceOptions) {
    this.#options = options;
    this.#guarantees = options.guarantees;
    this.#requests = new Requests(options.clock, () => this.#connect());
    this.#firstHello.promise.catch(() => {});
    this.#connect();
  }

  /**
   * Resolves when the client is connected to a server.
   *
   * @throws UnauthenticatedError, ForbiddenError, ProtocolVersionError, InvalidArgumentError, StoreUnusableError, ClosedError
   */
  ready(): Promise<void> {
    return this.#firstHello.promise;
  }

  /**
   * What the store of the server guarantees.
   *
   * @throws EngineUnavailableError before the first connection
   */
  get guarantees(): EngineGuarantees {
    if (this.#guarantees !== undefined) return this.#guarantees;
    throw new EngineUnavailableError('The client has not connected to a lock server yet.', 'definite');
  }

  /**
   * Sends a call, without retries.
   *
   * @throws EngineUnavailableError if there is no response. Its outcome is `indefinite` if the server may have received the call.
   *   Also UnauthenticatedError, ClosedError, and the errors of the server.
   */
  ask<C extends Call>(call: C): Promise<ResponseOf<C['method']>> {
    if (this.#current === undefined) {
      if (this.#closed) return Promise.reject(new ClosedError('This Pawl client'));
      if (this.#rejection !== undefined && this.#options.clock.monotonicMs() < this.#rejection.untilMs)
        return Promise.reject(this.#rejection.error);
      this.#connect();
    }
    return this.#requests.add(call);
  }

  listen(session: string, onEvent: (event: SessionEvent) => void, onInterrupted = () => {}): () => void {
    this.#listeners.set(session, { onEvent, onInterrupted });
    this.#subscribe(session);
    return () => {
      this.#listeners.delete(session);
      // If this call fails, the connection is lost. Then the server sends no more events anyway.
      this.ask({ method: 'unlisten', session }).catch(() => {});
    };
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#stopConnecting?.();
    this.#options.stores?.close();
    for (const retries of this.#subscribing.values()) retries.cancel();
    this.#requests.flush();
    this.#current?.close(1000, '');
    this.#current = undefined;
    const error = new ClosedError('This Pawl client');
    this.#requests.disconnected(error);
    this.#requests.failUnsent(error);
    this.#firstHello.reject(error);
  }

  /** Asks the server to send the events of a session. Retries, because a busy server may reject the call. */
  #subscribe(session: string): void {
    if (this.#subscribing.has(session)) return;
    let isLate = false;
    const mayRetry = () => {
      isLate = true;
      return this.#listeners.has(session);
    };
    const onSettled = (isSubscribed: boolean) => {
      this.#subscribing.delete(session);
      // The first attempt failed, so the client may have missed events until now.
      if (isSubscribed && isLate) this.#listeners.get(session)?.onInterrupted();
    };
    const listen = () => this.ask({ method: 'listen', session });
    const reply = { answered: () => onSettled(true), failed: () => onSettled(false) };
    this.#subscribing.set(session, retry(this.#options.clock, listen, mayRetry, reply));
  }

  get #needsConnection(): boolean {
    if (this.#closed) return false;
    return this.#current === undefined || this.#current === this.#leaving || this.#requests.isSilent;
  }

  #connect(): void {
    if (this.#connecting || this.#closed) return;
    this.#connecting = true;
    void this.#tryServers().finally(() => {
      this.#connecting = false;
    });
  }

  async #tryServers(): Promise<void> {
    const { urls, dialer } = this.#options;
    let mismatches = 0;
    let tooLarge = 0;
    for (let failures = 0; this.#needsConnection;) {
      const url = urls[this.#attempts++ % urls.length] ?? '';
      let transport: Transport | undefined;
      try {
        const dialing = new AbortController();
        this.#stopConnecting = () => dialing.abort();
        transport = await dialer.dial(url, dialing.signal);
        await this.#awaitHello(url, transport);
        return;
      } catch (error) {
        this.lastFailure = error;
        // During a rolling upgrade, another server of the list may speak this client's protocol.
        mismatches = error instanceof ProtocolVersionError ? mismatches + 1 : 0;
        const noneFits = error instanceof ProtocolVersionError && mismatches === urls.length;
        // Another server may allow larger headers. If the same handshake has worked before, somebody has changed a server or
        // a proxy and can change it back, so we treat that as an outage.
        const isTooLarge =
          transport === undefined && error instanceof InvalidArgumentError && !this.#hasConnected;
        tooLarge = isTooLarge ? tooLarge + 1 : 0;
        const noneAccepts = isTooLarge && tooLarge === urls.length;
        if (
          noneFits ||
          noneAccepts ||
          error instanceof StoreUnusableError ||
          error instanceof UnauthenticatedError ||
          error instanceof ForbiddenError
        ) {
          this.#onRejected(error);
          return;
        }
      }
      failures += 1;
      if (failures % urls.length !== 0) continue;
      const round = failures / urls.length - 1;
      const delayMs = Math.min(MAX_DELAY_MS, FIRST_DELAY_MS * 2 ** Math.min(round, 10));
      // Add jitter, so that the clients of a failed server don't all reconnect at the same time.
      if (!this.#closed) await this.#backOff(Math.ceil(delayMs * (0.5 + Math.random() / 2)));
    }
  }

  #backOff(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = this.#options.clock.setTimer(delayMs, resolve, { keepProcess: false });
      this.#stopConnecting = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  /** Fails all waiting calls after the server has rejected this client, because a retry would not help. */
  #onRejected(error: PawlError): void {
    this.#rejection = { error, untilMs: this.#options.clock.monotonicMs() + REJECTION_COOLDOWN_MS };
    this.#firstHello.reject(error);
    this.#requests.failUnsent(error);
  }

  /** Waits for the server's first message, then uses this connection. */
  #awaitHello(url: string, transport: Transport): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const onTimeout = () => {
      transport.cut();
      reject(
        new EngineUnavailableError(
          'The server accepted the connection, but did not identify itself as a Pawl lock server.',
          'definite',
        ),
      );
    };
    const timer = this.#options.clock.setTimer(HELLO_TIMEOUT_MS, onTimeout, { keepProcess: false });
    this.#stopConnecting = () => {
      timer.cancel();
      if (this.#current !== transport) transport.close(1000, '');
    };
    let isOpen = true;
    const onHello = (hello: Hello) => {
      const use = () => {
        if (isOpen) this.#use(transport, hello);
        resolve();
      };
      const { stores } = this.#options;
      if (stores === undefined) return use();
      // The next connection repeats the check with fresh responses, and fails all calls if the stores still differ.
      const reconnect = () => this.#current?.cut();
      stores.check(url, hello, reconnect).then(use, (error) => {
        reject(error);
        transport.close(1000, '');
      });
    };
    const onMessage = (message: Message) => {
      // Ignore late responses on an old connection, because each connection numbers its calls from 0.
      const isCurrent = this.#current === transport;
      if (message.event === undefined) {
        if (isCurrent) this.#requests.answered(message);
      } else if (message.event === 'session' || isKnownNotice(message)) {
        this.#listeners.get(String(message.session))?.onEvent(readSessionEvent(message));
      } else if (message.event === 'hello') {
        timer.cancel();
        onHello(readHello(message));
      } else if (message.event === 'goaway') {
        // The server will stop soon. Keep using this connection until the client is connected to another server.
        if (!isCurrent) return;
        this.#leaving = transport;
        this.#connect();
      } else if (message.event === 'error') {
        // The server rejects the connection and sends nothing after this message.
        reject(readError(message.error));
        transport.close(1000, '');
      }
    };
    transport.start({
      onDrain: () => {
        if (this.#current === transport) this.#requests.flush();
      },
      onFrame: (frame) => {
        if (this.#current === transport) this.#requests.noteActivity();
        try {
          for (const message of readFrame(frame) ?? []) onMessage(message);
        } catch (error) {
          // The server uses another protocol, or another version of the protocol.
          reject(error);
          transport.cut();
        }
      },
      onClose: (closing) => {
        isOpen = false;
        timer.cancel();
        const reason = reasonOf(closing);
        reject(reason);
        if (this.#current !== transport) return;
        this.#drop(reason);
        if (reason instanceof UnauthenticatedError) this.#onRejected(reason);
        else this.#connect();
      },
    });
    return promise;
  }

  #use(transport: Transport, hello: Hello): void {
    if (!this.#needsConnection) {
      transport.close(1000, '');
      return;
    }
    const former = this.#current;
    const isSilent = this.#requests.isSilent;
    const why = isSilent ? 'The lock server is not responding.' : 'The lock server is shutting down.';
    if (former !== undefined) this.#drop(new EngineUnavailableError(why, 'definite'));
    this.#current = transport;
    this.#hasConnected = true;
    this.#guarantees = hello.guarantees;
    for (const session of this.#listeners.keys()) this.#subscribe(session);
    this.#requests.connected(transport, hello);
    this.#rejection = undefined;
    this.#firstHello.resolve();
    if (isSilent) former?.cut();
    else former?.close(1000, 'moved on');
  }

  /** Stops using the current connection. New calls wait for the next connection. */
  #drop(reason: PawlError): void {
    this.#current = undefined;
    this.#requests.disconnected(reason);
    for (const { onInterrupted } of [...this.#listeners.values()]) onInterrupted();
  }
}

function reasonOf({ code, reason }: Closing): UnauthenticatedError | EngineUnavailableError {
  if (code === CLOSE_CODES.unauthenticated)
    return new UnauthenticatedError(reason || 'it closed the connection');
  return new EngineUnavailableError(`The server closed the connection (${code} ${reason}).`, 'indefinite');
}

import type { RequestListener, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { InvalidArgumentError } from '../errors/index.ts';
import { loadWs } from '../protocol/load-ws.ts';
import { within } from '../runtime/clock.ts';
import type { KnownClient } from './authenticator.ts';
import { serverContext } from './context.ts';
import { FixedLeases } from './http/fixed-leases.ts';
import { Health } from './http/health.ts';
import { LongPolls } from './http/long-polls.ts';
import { malformed, rejectConnection } from './http/problem.ts';
import { Router } from './http/router.ts';
import { routesOf } from './http/routes.ts';
import { Watches } from './http/watches.ts';
import { httpServer, listen } from './listener.ts';
import type { OnceSource } from './once/source.ts';
import { checkServeOptions, type ServeOptions } from './options.ts';
import { WebSockets } from './web-sockets.ts';

/** A running server. */
export interface PawlServer extends AsyncDisposable {
  /** The URL that clients connect to, such as `http://127.0.0.1:7295`. */
  readonly url: string;
  readonly port: number;
  /**
   * Replaces the list of clients that you passed as `auth`. Connected clients get their new permissions immediately, and any that
   * are missing from the new list are disconnected.
   *
   * @throws InvalidArgumentError if the new list is invalid, in which case the old one stays in effect, or if the server was
   *   started without `auth`.
   */
  changeAuth(auth: readonly KnownClient[]): void;
  /**
   * Stops the server without making any client lose its locks. The server stops accepting connections, asks its clients to switch
   * to another server, and waits up to `graceMs` for them to leave. Their sessions stay alive so that they can continue
   * elsewhere. The engine stays open.
   */
  close(): Promise<void>;
}

/** How long clients may take to close their side of the connection, in ms. Then the server cuts it. */
const CLOSE_TIMEOUT_MS = 100;

/**
 * Starts a lock server for the locks in `engine`. Clients can use it over WebSocket (with `connect`), or over HTTP with JSON.
 * Several servers can share one store, and clients can move between them.
 *
 * @throws InvalidArgumentError if an option is invalid, or if other machines could connect without authentication.
 * @throws EngineUnavailableError if the store is unavailable.
 * @throws Node's own error if the server can't listen, for example with the code `EADDRINUSE`.
 */
export function serve(options: ServeOptions): Promise<PawlServer> {
  return serveWithOnce(options);
}

/** Like {@link serve}, and also shows the runs of `once` in `onceSource`. */
export async function serveWithOnce(options: ServeOptions, onceSource?: OnceSource): Promise<PawlServer> {
  const checked = checkServeOptions(options);
  const ws = await loadWs();
  const { engine, clock, host, port, log, graceMs } = checked;
  const context = serverContext(checked, onceSource);
  const health = new Health(context);
  const polls = new LongPolls(engine, context);
  const fixedLeases = new FixedLeases(engine, context, polls);
  const watches = new Watches(context);
  const router = new Router(context, routesOf({ context, polls, fixedLeases, watches, health }));
  const webSockets = new WebSockets(context, ws);
  /** The current response on each connection. If a connection fails, this tells whether an error message can still be sent. */
  const responses = new WeakMap<Duplex, ServerResponse>();
  const listener: RequestListener = (request, response) => {
    responses.set(request.socket, response);
    response.once('finish', () => {
      responses.delete(request.socket);
      // Otherwise this connection would now be idle, and keep the server from stopping until `graceMs` is over.
      if (health.isStopping) server.closeIdleConnections();
    });
    void router.handle(request, response);
  };
  const server = httpServer(checked, listener);
  // Handle requests with an unknown `Expect` header like all others. HTTP allows ignoring this header.
  server.on('checkExpectation', listener);
  server.on('clientError', (error, socket) => {
    if (!socket.writable || responses.get(socket)?.headersSent === true) socket.destroy();
    else rejectConnection(socket, malformed(error, checked.limits));
  });
  // Without a TLS handshake, no error message can be sent, and the connection would stay open.
  server.on('tlsClientError', (_, socket: Duplex) => socket.destroy());
  /** All connections, including those without a TLS handshake. Node's `closeAllConnections` does not close these. */
  const sockets = new Set<Duplex>();
  server.on('connection', (socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
  });
  server.on('upgrade', (request, socket, head) => webSockets.upgrade(request, socket, head));
  server.on('drop', () => log.note('warn', 'connectionRefused', { connections: checked.limits.connections }));

  await context.storeId.start();
  const address = await listen(server, port, host).catch(async (error: unknown) => {
    webSockets.close();
    await context.close();
    throw error;
  });
  const scheme = checked.tls === undefined ? 'http' : 'https';
  const url = `${scheme}://${host.includes(':') ? `[${host}]` : host}:${address.port}`;
  log.note('info', 'listening', { url, engine: engine.guarantees.engine });

  let closing: Promise<void> | undefined;
  const close = async () => {
    log.note('info', 'stopping');
    health.isStopping = true;
    const closed = new Promise<void>((resolve) => server.close(() => resolve()));
    webSockets.sendAway();
    polls.close();
    fixedLeases.close();
    watches.close();
    server.closeIdleConnections();
    await within(clock, graceMs, Promise.all([webSockets.empty(), closed]));
    webSockets.close();
    await within(clock, CLOSE_TIMEOUT_MS, closed);
    for (const socket of sockets) socket.destroy();
    await closed;
    await context.close();
    log.note('info', 'stopped');
  };
  const closeOnce = () => {
    closing ??= close();
    return closing;
  };
  const changeAuth = (auth: readonly KnownClient[]) => {
    const { authenticator } = checked;
    if (authenticator === undefined)
      throw new InvalidArgumentError(
        'auth',
        'set when the server starts, so that you can change it later',
        undefined,
      );
    authenticator.change(auth);
    webSockets.closeRevoked();
  };
  return { url, port: address.port, changeAuth, close: closeOnce, [Symbol.asyncDispose]: closeOnce };
}

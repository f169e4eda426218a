import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import type { CheckedOptions } from './options.ts';

/** An HTTP or HTTPS server with the limits on connections and requests. */
export function httpServer(
  { tls, limits }: Pick<CheckedOptions, 'tls' | 'limits'>,
  listener: RequestListener,
): Server {
  const headersTimeout = Math.min(limits.headersMs, limits.requestMs);
  const settings = {
    maxHeaderSize: limits.headerBytes,
    // The router checks the Host header instead, and gives a better error message.
    requireHostHeader: false,
    headersTimeout,
    // This is how often Node checks whether requests have timed out.
    connectionsCheckingInterval: Math.ceil(headersTimeout / 4),
    // If a client offers another protocol, such as HTTP/2, ignore the offer and handle the request normally.
    shouldUpgradeCallback: ({ headers }: IncomingMessage) => headers.upgrade?.toLowerCase() === 'websocket',
    requestTimeout: limits.requestMs,
    keepAliveTimeout: limits.keepAliveMs,
    noDelay: true,
  };
  const server =
    tls === undefined
      ? createServer(settings, listener)
      : createTlsServer(
          {
            ...settings,
            // A connection that never completes its handshake counts toward the connection limit until this timeout.
            handshakeTimeout: limits.handshakeMs,
            minVersion: 'TLSv1.2',
            cert: tls.cert,
            key: tls.key,
            ...(tls.clientCa === undefined
              ? {}
              : { ca: tls.clientCa, requestCert: true, rejectUnauthorized: true }),
          },
          listener,
        );
  server.maxConnections = limits.connections;
  return server;
}

export function listen(server: Server, port: number, host: string): Promise<AddressInfo> {
  const { promise, resolve, reject } = Promise.withResolvers<AddressInfo>();
  server.once('error', reject);
  server.listen(port, host, () => {
    server.off('error', reject);
    resolve(server.address() as AddressInfo);
  });
  return promise;
}

/**
 * Replaces `http.createServer` and the package `ws` for the whole process, so that Pawl's own `serve` and `connect` run on the
 * explorer's network. Pawl needs no seam for this, which is why it also works for the built package of an earlier release.
 */
import { EventEmitter } from 'node:events';
import http from 'node:http';
import { registerHooks, syncBuiltinESMExports } from 'node:module';
import type { Process } from '../scheduler.ts';
import type { Listener } from './listener.ts';
import type { Socket } from './socket.ts';

/** The listener that the next `createServer` returns. */
let nextListener: Listener | undefined;
/** The two ends of the connections to each host name. */
const routes = new Map<string, { client: Process; listener: Listener }>();

export function installStandIns(): void {
  Object.assign(http, { createServer: (_settings, onRequest) => nextListener?.on('request', onRequest) });
  syncBuiltinESMExports();
  registerHooks({
    resolve: (specifier, context, next) =>
      specifier === 'ws' ? { url: import.meta.url, shortCircuit: true } : next(specifier, context),
  });
}

/** Makes the next call of `serve` use this listener. */
export function serveNextOn(listener: Listener): void {
  nextListener = listener;
}

/** The URL at which `client` reaches this server. It names them both, because a WebSocket is told nothing but its URL. */
export function urlOf(listener: Listener, client: Process): string {
  const host = `${client.name}.${listener.process.name}.invalid`.toLowerCase();
  routes.set(host, { client, listener });
  return `ws://${host}`;
}

/** The client of `ws`. Pawl calls it with `new`, and gets the socket that it returns. */
export function WebSocket(url: string): Socket {
  const { client, listener } = routes.get(new URL(url).host);
  return listener.dial(client);
}

/** The server of `ws`. */
export class WebSocketServer extends EventEmitter {
  readonly clients = new Set<Socket>();

  handleUpgrade(_request, socket: Socket, _head, welcome: (socket: Socket) => void): void {
    this.clients.add(socket);
    socket.on('close', () => this.clients.delete(socket));
    welcome(socket);
  }

  close(): void {}
}

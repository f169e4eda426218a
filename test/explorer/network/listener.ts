import { EventEmitter } from 'node:events';
import { SESSION_PATH } from '../../../src/protocol/transport.ts';
import type { Process, Scheduler } from '../scheduler.ts';
import { Socket } from './socket.ts';

export interface HttpResponse {
  /** 0 if the connection broke or the client timed out. */
  readonly status: number;
  readonly body;
}

const HEADERS = { host: 'localhost', 'content-type': 'application/json' };

/** Stands in for the `http.Server` of one lock server, and lets the other processes connect to it. */
export class Listener extends EventEmitter {
  readonly process: Process;
  readonly #scheduler: Scheduler;
  readonly #connections = new Set<Socket>();
  #isListening = false;
  #onClosed: (() => void) | undefined;

  constructor(scheduler: Scheduler, process: Process) {
    super();
    this.#scheduler = scheduler;
    this.process = process;
  }

  listen(_port: number, _host: string, onListening: () => void): void {
    this.#isListening = true;
    onListening();
  }

  address() {
    return { port: 0 };
  }

  close(onClosed: () => void): void {
    this.#isListening = false;
    this.#onClosed = onClosed;
    if (this.#connections.size === 0) onClosed();
  }

  /** There are none, because each HTTP request has a connection of its own. */
  closeIdleConnections(): void {}

  /** Opens a WebSocket. @returns the client's end */
  dial(client: Process): Socket {
    const [near, far] = Socket.pair(this.#scheduler, client, this.process);
    if (!this.#isListening) {
      queueMicrotask(() => near.emit('error', new Error('connect ECONNREFUSED')));
      return near;
    }
    // For a client, an outage lasts until its backoff is over and it has connected again.
    this.#scheduler.lastFaultMs = this.#scheduler.nowMs;
    nameFrames(near, far);
    const request = { url: SESSION_PATH, headers: HEADERS, socket: far };
    near.post('handshake', () => this.#accept(far) && this.emit('upgrade', request, far));
    queueMicrotask(() => near.emit('open'));
    return near;
  }

  /** Sends a POST request, which a schedule calls by the last part of its path. */
  post(client: Process, path: string, body: object, timeoutMs: number): Promise<HttpResponse> {
    const [near, far] = Socket.pair(this.#scheduler, client, this.process);
    const kind = path.endsWith('/sessions') ? 'openSession' : path.slice(path.lastIndexOf('/') + 1);
    near.kindOf = () => kind;
    far.kindOf = () => `${kind} response`;
    near.faults.push('doubledMessages');
    far.on('copy', (text) => this.#handle(path, text, () => {}));
    far.on('message', (text) => {
      if (!this.#accept(far)) return;
      const response = this.#handle(path, text, (frame) => {
        far.send(frame);
        this.#forget(far);
      });
      far.on('close', () => Object.assign(response, { destroyed: true }).emit('close'));
    });
    return new Promise((resolve) => {
      const timer = client.clock.setTimer(timeoutMs, () => near.terminate());
      const finish = (response: HttpResponse) => {
        timer.cancel();
        resolve(response);
      };
      near.on('message', (frame) => finish(JSON.parse(frame)));
      near.on('close', () => finish({ status: 0, body: {} }));
      near.send(JSON.stringify(body));
    });
  }

  #accept(socket: Socket): boolean {
    if (this.#isListening) {
      this.#connections.add(socket);
      socket.on('close', () => this.#forget(socket));
    } else socket.terminate();
    return this.#isListening;
  }

  #forget(socket: Socket): void {
    this.#connections.delete(socket);
    if (this.#connections.size === 0) this.#onClosed?.();
  }

  /** Gives the server a request and a response, with the parts of Node's that it uses. @returns the response */
  #handle(url: string, text: string, send: (frame: string) => void): EventEmitter {
    const request = {
      method: 'POST',
      url,
      headers: { ...HEADERS, 'content-length': text.length },
      httpVersion: '1.1',
      complete: true,
      socket: {},
      on() {},
      async *[Symbol.asyncIterator]() {
        yield Buffer.from(text);
      },
    };
    const response = Object.assign(new EventEmitter(), {
      destroyed: false,
      headersSent: false,
      statusCode: 0,
      writeHead: (statusCode: number) => Object.assign(response, { statusCode, headersSent: true }),
      end: (body: string) => send(`{"status":${response.statusCode},"body":${body}}`),
    });
    this.emit('request', request, response);
    return response;
  }
}

/** Names each frame of a WebSocket after its first call, response or event. A `listen` only counts if it travels alone. */
function nameFrames(client: Socket, server: Socket): void {
  const methods = new Map<number, string>();
  const mainKind = (kinds: string[]) => kinds.find((kind) => !kind.includes('listen')) ?? kinds[0];
  client.kindOf = (frame) => {
    const calls = JSON.parse(frame);
    for (const { id, method } of calls) methods.set(id, method);
    return mainKind(calls.map(({ method }) => method));
  };
  server.kindOf = (frame) =>
    mainKind(
      JSON.parse(frame).map(({ id, event, change }) =>
        event === undefined ? `${methods.get(id)} response` : `${change?.kind ?? event} notification`,
      ),
    );
}

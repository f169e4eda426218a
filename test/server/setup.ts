import { connect as connectTcp } from 'node:net';
import { onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { type ConnectOptions, connect } from '../../src/client/connect.ts';
import type { Pawl } from '../../src/client/pawl.ts';
import type { Engine } from '../../src/engines/engine.ts';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { type LogEntry, type PawlServer, type ServeOptions, serve } from '../../src/server/index.ts';

export interface Running {
  readonly server: PawlServer;
  readonly engine: Engine;
  readonly entries: LogEntry[];
}

const closing = new WeakSet<Engine>();

/** The hooks of a test run in reverse order, so this closes the engine after everything that uses it. */
function closeAtEnd(engine: Engine): void {
  if (closing.has(engine)) return;
  closing.add(engine);
  onTestFinished(() => engine.close());
}

/** A server on a free port. It closes at the end of the test, and so does an engine in memory. */
export async function running(options: Partial<ServeOptions> = {}): Promise<Running> {
  const engine = options.engine ?? memoryEngine();
  if (engine.guarantees.engine === 'memory') closeAtEnd(engine);
  const entries: LogEntry[] = [];
  const log = (entry: LogEntry) => void entries.push(entry);
  const server = await serve({ engine, port: 0, graceMs: 50, log, ...options });
  onTestFinished(() => server.close());
  return { server, engine, entries };
}

/** A client. It closes at the end of the test. */
export async function client(
  where: string | readonly string[] | Engine,
  options: ConnectOptions = {},
): Promise<Pawl> {
  const pawl = await connect(where, options);
  onTestFinished(() => pawl.close());
  return pawl;
}

type Message = Record<string, unknown>;

/** A raw WebSocket that can send anything, and records what it receives. */
export class RawSocket {
  readonly socket: WebSocket;
  readonly messages: Message[] = [];
  readonly closed: Promise<{ code: number; reason: string }>;
  readonly #waits = new Set<() => void>();

  constructor(url: string, headers: Record<string, string> = {}) {
    this.socket = new WebSocket(`${url.replace('http', 'ws')}/v1/session`, 'pawl.v1', { headers });
    this.socket.on('message', (data) => {
      this.messages.push(...JSON.parse(data.toString()));
      this.#wake();
    });
    this.socket.on('error', () => {});
    this.closed = new Promise((resolve) =>
      this.socket.on('close', (code, reason) => {
        resolve({ code, reason: reason.toString() });
        this.#wake();
      }),
    );
    onTestFinished(() => this.socket.terminate());
  }

  async opened(): Promise<this> {
    await new Promise((resolve) => this.socket.once('open', resolve));
    return this;
  }

  send(...messages: unknown[]): void {
    this.socket.send(JSON.stringify(messages));
  }

  /** Waits for the first message that fits. */
  async find(predicate: (message: Message) => boolean): Promise<Message> {
    for (;;) {
      const found = this.messages.find(predicate);
      if (found !== undefined) return found;
      if (this.socket.readyState === WebSocket.CLOSED)
        throw new Error('The connection closed before it came.');
      await new Promise<void>((resolve) => this.#waits.add(resolve));
    }
  }

  /** The answer to a request. */
  answer(id: number): Promise<Message> {
    return this.find((message) => message.id === id);
  }

  /** Opens a session. @returns the id of the session. */
  async session(ttlMs = 10_000): Promise<string> {
    this.send({ id: 900, method: 'openSession', params: { ttlMs } });
    return String((await this.answer(900)).result);
  }

  #wake(): void {
    for (const wake of this.#waits) wake();
    this.#waits.clear();
  }
}

/** Opens a raw WebSocket, and waits for the server's first message. */
export async function greeted(url: string, headers?: Record<string, string>): Promise<RawSocket> {
  const raw = new RawSocket(url, headers);
  await raw.find((message) => message.event === 'hello');
  return raw;
}

export interface HttpResponse {
  readonly status: number;
  readonly type: string;
  readonly body: Message;
}

/** Sends an HTTP request, with a JSON body if given. */
export async function ask(
  url: string,
  method: string,
  path: string,
  body?: unknown,
  headers: Record<string, string> = {},
): Promise<HttpResponse> {
  const response = await fetch(url + path, {
    method,
    headers: { ...(body === undefined ? {} : { 'content-type': 'application/json' }), ...headers },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  const type = response.headers.get('content-type') ?? '';
  const text = await response.text();
  return { status: response.status, type, body: type.includes('json') ? JSON.parse(text) : { text } };
}

/** The message of an acquire for one exclusive lock. */
export function acquireMessage(id: number, session: string, name: string, wait = false): unknown {
  const locks = [{ name, mode: 'exclusive', permits: null }];
  return { id, method: 'acquire', params: { session, request: `r${id}`, locks, wait } };
}

/** Polls until `predicate` returns true. */
export async function until(predicate: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await predicate())) await new Promise((resolve) => setTimeout(resolve, 5));
}

/**
 * Sends an HTTP request as plain text, with exactly this path.
 *
 * @returns the whole answer as text
 */
export function plain(
  port: number,
  method: string,
  path: string,
  body: string,
  headers = '',
): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const socket = connectTcp(port, '127.0.0.1');
  let text = '';
  socket.on('data', (data) => (text += data));
  socket.on('close', () => resolve(text));
  socket.on('error', reject);
  const host = headers.includes('Host:') ? '' : `Host: 127.0.0.1:${port}\r\n`;
  const more = headers === '' ? '' : `${headers}\r\n`;
  const type = 'Content-Type: application/json\r\n';
  const length = `Content-Length: ${Buffer.byteLength(body)}\r\n`;
  socket.write(
    `${method} ${path} HTTP/1.1\r\n${host}${more}${type}${length}Connection: close\r\n\r\n${body}`,
  );
  return promise;
}

import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { PROTOCOLS, type WireProtocol } from './wire-protocols.ts';

const HOST = '127.0.0.1';
const BUSY = 'BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.';

/** The first step of every connection, before it has sent anything. */
export const ACCEPT = 'accept';

/** With `ended`, the step succeeds, and its response arrives in one chunk with the server's farewell. */
export const FAULTS = ['reset', 'rejected', 'ended'] as const;

interface Failure {
  readonly step: string;
  readonly fault: (typeof FAULTS)[number];
  /** The error with which Redis rejects the step. */
  readonly error?: string;
}

/** A TCP relay that makes each new connection fail at one step of its opening. It doesn't use Vitest, so Bun can load it. */
export class OpeningRelay {
  /** Applies to the connections that open while it is set, and only for that long. */
  failure: Failure | undefined;
  /** How many steps it has failed. */
  hits = 0;
  /** The steps that connections have gone through, such as `login` or `SELECT`. */
  readonly steps = new Set<string>();
  readonly #protocol: WireProtocol;
  readonly #listeners: Server[] = [];
  readonly #clients = new Set<Socket>();
  readonly #silent = new Set<Socket>();

  constructor(kind: keyof typeof PROTOCOLS) {
    this.#protocol = PROTOCOLS[kind];
  }

  /** Returns a new port that leads to `server.port`, which the caller may change later. */
  async portTo(server: { readonly port: number }): Promise<number> {
    const listener = createServer({ noDelay: true }, (client) => this.#serve(client, server.port));
    this.#listeners.push(listener);
    await once(listener.listen(0, HOST), 'listening');
    return listener.address().port;
  }

  /** Like {@link portTo}, for a connection string. */
  async urlTo(url: string): Promise<string> {
    const { port } = new URL(url);
    return url.replace(`:${port}`, `:${await this.portTo({ port: Number(port) })}`);
  }

  /** Closes all connections but the silent ones, and waits until their clients have noticed. */
  async cut(): Promise<void> {
    const open = [...this.#clients].filter((client) => !this.#silent.has(client));
    await Promise.all(open.map((client) => new Promise((resolve) => client.on('close', resolve).end())));
    // A client in this process may get its own `close` event later in the same turn of the event loop.
    await sleep(10);
  }

  /** Swallows whatever the open connections send or receive from now on. */
  silence(): void {
    for (const client of this.#clients) this.#silent.add(client);
  }

  [Symbol.dispose](): void {
    for (const listener of this.#listeners) listener.close();
    for (const client of this.#clients) client.destroy();
  }

  #serve(client: Socket, port: number): void {
    const { failure } = this;
    const protocol = this.#protocol;
    const faultAt = (step: string) => {
      this.steps.add(step);
      if (failure !== this.failure || failure?.step !== step) return undefined;
      this.hits += 1;
      return failure.fault;
    };
    this.#clients.add(client);
    client.on('error', () => {}).on('close', () => this.#clients.delete(client));
    const first = faultAt(ACCEPT);
    if (first !== undefined) {
      if (first === 'reset') client.resetAndDestroy();
      else client.resume().end(first === 'rejected' ? protocol.farewell() : '');
      return;
    }

    const server = connect({ host: HOST, port, noDelay: true }).on('error', () => {});
    const isOpen = () => client.writable && !this.#silent.has(client);
    client.on('close', () => server.destroy());
    server.on('close', () => isOpen() && client.end());
    let lastResponse: Buffer | undefined;
    server.on('data', (chunk) => {
      if (!isOpen()) return;
      if (lastResponse === undefined)
        return client.write(protocol.reword?.(chunk, failure?.error ?? BUSY) ?? chunk);
      lastResponse = Buffer.concat([lastResponse, chunk]);
      if (protocol.isComplete?.(lastResponse) ?? true)
        client.end(Buffer.concat([chunk, protocol.farewell()]));
      else client.write(chunk);
    });

    let [unread, requests, steps] = [Buffer.alloc(0), 0, 0];
    client.on('data', (chunk) => {
      unread = Buffer.concat([unread, chunk]);
      // Pipelined requests stay together, so that their responses do too.
      const passed = [];
      while (isOpen()) {
        const { size = Number.POSITIVE_INFINITY, name } = protocol.request(unread, requests) ?? {};
        if (size > unread.length || (name !== undefined && lastResponse !== undefined)) break;
        const request = unread.subarray(0, size);
        unread = unread.subarray(size);
        requests += 1;
        const fault = name !== undefined && ++steps <= protocol.steps ? faultAt(name) : undefined;
        const forwarded = fault === 'rejected' ? protocol.spoil?.(request, name) : request;
        if (fault === 'reset') return client.resetAndDestroy();
        if (forwarded === undefined) return client.end(protocol.farewell(request));
        if (fault === 'ended') lastResponse = Buffer.alloc(0);
        passed.push(forwarded);
      }
      server.write(Buffer.concat(passed));
    });
  }
}

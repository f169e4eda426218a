import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** A TCP gateway in front of a server on this machine. It counts what passes, and can drop connections as a NAT does. */
export class Gateway {
  port = 0;
  /** How many connections clients have opened. */
  connections = 0;
  /** How many pieces of data clients have sent. */
  messages = 0;
  /** How many bytes the server has sent. */
  responseBytes = 0;
  /** Called with each piece of data that a client sends. */
  onMessage = (_data: Buffer) => {};
  /** Whether new connections are accepted, but never get a response. */
  hangsNewConnections = false;
  /** Whether new connections are reset, as by a proxy that is draining. */
  resetsNewConnections = false;
  /** New connections get their first response only after this has resolved. */
  newConnectionsWaitFor: Promise<unknown> | undefined;
  /** A connection is silently dropped when its client sends data for which this returns true. */
  dropsAt = (_data: Buffer) => false;
  /** The length of the longest chain of messages in which each was sent after the one before had arrived. */
  #hops = 0;
  readonly #pairs = new Set<{ near: Socket; far: Socket; isDropped: boolean }>();
  readonly #server = createServer({ noDelay: true, allowHalfOpen: true }, (near) =>
    this.#serve(near),
  ).unref();
  readonly #target: number;
  readonly #delayMs: number;

  /** @param delayMs for each direction. With a delay, messages that are sent together count as one hop. */
  constructor(target: number, delayMs = 0) {
    this.#target = target;
    this.#delayMs = delayMs;
  }

  async start(): Promise<this> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    this.port = (this.#server.address() as AddressInfo).port;
    return this;
  }

  /** How many round trips, one after the other, pass while `task` runs. No time is measured. */
  async roundTripsOf(task: () => Promise<unknown>): Promise<number> {
    const before = this.#hops;
    await task();
    return Math.floor((this.#hops - before) / 2);
  }

  /** Forgets all connections without telling their clients. */
  dropInSilence(): void {
    for (const pair of this.#pairs) {
      pair.isDropped = true;
      pair.far.destroy();
    }
  }

  async stop(): Promise<void> {
    for (const { near, far } of this.#pairs) for (const socket of [near, far]) socket.destroy();
    await new Promise((resolve) => this.#server.close(resolve));
  }

  #serve(near: Socket): void {
    this.connections += 1;
    if (this.resetsNewConnections) {
      near.resetAndDestroy();
      return;
    }
    const far = connect({ port: this.#target, host: '127.0.0.1', noDelay: true });
    const pair = { near, far, isDropped: this.hangsNewConnections };
    this.#pairs.add(pair);
    const later = (act: () => unknown) => setTimeout(() => pair.isDropped || act(), this.#delayMs);
    // A response counts as one hop after the last request on its own connection, whatever other connections have done
    // meanwhile.
    let asked = this.#hops;
    near.on('data', (data) => {
      this.messages += 1;
      this.onMessage(data);
      pair.isDropped ||= this.dropsAt(data);
      const hops = this.#hops + 1;
      later(() => {
        asked = hops;
        far.write(data);
      });
    });
    far.on('data', (data) => {
      this.responseBytes += data.length;
      const hops = asked + 1;
      later(() => {
        this.#hops = Math.max(this.#hops, hops);
        near.write(data);
      });
    });
    if (this.newConnectionsWaitFor !== undefined) {
      far.pause();
      void this.newConnectionsWaitFor.then(() => far.resume());
    }
    near.on('error', () => {}).on('end', () => later(() => far.end()));
    near.on('close', () => later(() => far.destroy()));
    far.on('error', () => {}).on('close', () => later(() => near.end()));
  }
}

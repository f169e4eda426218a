import { connect, createServer, type Server, type Socket } from 'node:net';

/**
 * The state of the network. `pass`: everything arrives. `cut`: connections close, and new ones fail. `stall`: data is accepted
 * but not delivered, as if packets were lost. `mute`: the server gets everything, but its answers are not delivered.
 */
export type Passage = 'pass' | 'cut' | 'stall' | 'mute';

/** A proxy between a client and a server, on one port of this machine. */
export class TcpProxy {
  #target: number;
  readonly #server: Server;
  readonly #pairs = new Set<readonly [Socket, Socket]>();
  #passage: Passage = 'pass';

  constructor(targetPort: number) {
    this.#target = targetPort;
    this.#server = createServer({ allowHalfOpen: false }, (socket) => this.#accept(socket));
  }

  /** @returns the port to connect to. */
  async listen(): Promise<number> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    const address = this.#server.address();
    if (typeof address !== 'object' || address === null) throw new Error('The proxy has no port.');
    return address.port;
  }

  get connections(): number {
    return this.#pairs.size;
  }

  set(passage: Passage): void {
    this.#passage = passage;
    for (const [near, far] of this.#pairs) {
      if (passage === 'cut') {
        near.destroy();
        far.destroy();
      } else this.#hold(near, far);
    }
  }

  /** New connections go to the server on `targetPort`, and open ones stay, as after a change in DNS. */
  pointTo(targetPort: number): void {
    this.#target = targetPort;
  }

  /** Closes all connections. New connections go to the server on `targetPort`. */
  moveTo(targetPort: number): void {
    this.set('cut');
    this.#target = targetPort;
    this.set('pass');
  }

  close(): void {
    this.set('cut');
    this.#server.close();
  }

  #accept(near: Socket): void {
    if (this.#passage === 'cut') {
      near.destroy();
      return;
    }
    const far = connect(this.#target, '127.0.0.1');
    const pair = [near, far] as const;
    this.#pairs.add(pair);
    for (const [from, to] of [pair, [far, near] as const]) {
      from.setNoDelay(true);
      from.on('data', (chunk) => {
        to.write(chunk);
      });
      from.on('error', () => {});
      from.on('close', () => {
        to.destroy();
        this.#pairs.delete(pair);
      });
    }
    this.#hold(near, far);
  }

  #hold(near: Socket, far: Socket): void {
    if (this.#passage === 'stall') near.pause();
    else near.resume();
    if (this.#passage === 'pass') far.resume();
    else far.pause();
  }
}

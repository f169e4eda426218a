import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { vi } from 'vitest';

/** A relay to a server on this machine that counts how often the server resets a connection, which would end `kubectl port-forward`. */
export class ClosingRelay implements Disposable {
  port = 0;
  #resets = 0;
  readonly #open = new Set<Socket>();
  readonly #listener = createServer({ noDelay: true, allowHalfOpen: true });

  static async start(target: number): Promise<ClosingRelay> {
    const relay = new ClosingRelay();
    relay.#listener.on('connection', (client) => relay.#serve(client, target));
    await once(relay.#listener.listen(0, '127.0.0.1'), 'listening');
    relay.port = (relay.#listener.address() as AddressInfo).port;
    return relay;
  }

  /** Waits until all connections have closed. */
  async resets(): Promise<number> {
    await vi.waitUntil(() => this.#open.size === 0, { timeout: 30_000 });
    return this.#resets;
  }

  [Symbol.dispose](): void {
    this.#listener.close();
    for (const socket of this.#open) socket.destroy();
  }

  #serve(client: Socket, port: number): void {
    const server = connect({ host: '127.0.0.1', port, noDelay: true, allowHalfOpen: true });
    this.#open.add(server);
    client.on('error', () => server.end());
    server.on('error', () => (this.#resets += 1));
    server.on('close', () => this.#open.delete(server) && client.destroy());
    client.pipe(server).pipe(client);
  }
}

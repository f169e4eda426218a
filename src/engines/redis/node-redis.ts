import type { RedisConnection, RedisSubscriber } from './connection.ts';

/** A client of the package `redis` (node-redis). The interface lists only what Pawl uses. The client must be connected. */
export interface NodeRedisClient {
  sendCommand(args: string[]): Promise<unknown>;
  duplicate(): NodeRedisSubscriber;
}

export interface NodeRedisSubscriber {
  connect(): Promise<unknown>;
  subscribe(channel: string, listener: (message: string, channel: string) => void): Promise<unknown>;
  unsubscribe(channel: string): Promise<unknown>;
  on(event: 'error', listener: (error: Error) => void): unknown;
  /** Closes the connection at once. Version 4 of the package has only `disconnect`. */
  destroy?(): void;
  disconnect?(): Promise<unknown>;
  /** Lets the process exit while the connection is open. The first versions 4 do not have this. */
  unref?(): void;
}

export function isNodeRedis(client: RedisConnection | NodeRedisClient): client is NodeRedisClient {
  return typeof client === 'object' && client !== null && 'sendCommand' in client && !('call' in client);
}

/** Makes a node-redis client usable as a {@link RedisConnection}. */
export function fromNodeRedis(client: NodeRedisClient): RedisConnection {
  return {
    call: (command, ...args) => client.sendCommand([command, ...args.map(String)]),
    duplicate: () => new Subscriber(client.duplicate()),
  };
}

class Subscriber implements RedisSubscriber {
  readonly #client: NodeRedisSubscriber;
  readonly #connected: Promise<unknown>;
  readonly #listeners: ((channel: string, message: string) => void)[] = [];

  constructor(client: NodeRedisSubscriber) {
    this.#client = client;
    // Without a listener, an error event would end the process. The driver reconnects by itself and subscribes again.
    client.on('error', () => {});
    client.unref?.();
    this.#connected = client.connect();
    this.#connected.catch(() => {});
  }

  async subscribe(channel: string): Promise<void> {
    await this.#connected;
    await this.#client.subscribe(channel, (message) => {
      for (const listener of this.#listeners) listener(channel, message);
    });
  }

  async unsubscribe(channel: string): Promise<void> {
    await this.#connected;
    await this.#client.unsubscribe(channel);
  }

  on(event: 'message', listener: (channel: string, message: string) => void): void;
  on(event: 'error' | 'connect', listener: (error: Error) => void): void;
  on(
    event: 'message' | 'error' | 'connect',
    listener: ((channel: string, message: string) => void) | ((error: Error) => void),
  ): void {
    if (event === 'message') this.#listeners.push(listener as (channel: string, message: string) => void);
    else if (event === 'error') this.#client.on('error', listener as (error: Error) => void);
  }

  disconnect(): void {
    const client = this.#client;
    // In version 5 of the package, `destroy` throws if the connection has already ended.
    const end = async () => (client.destroy === undefined ? client.disconnect?.() : client.destroy());
    end().catch(() => {});
  }
}

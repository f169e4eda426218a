import { type Adapter, has } from './adapter.ts';
import { type RedisHandle, type Subscriber, toWire } from './redis.ts';

/** A connected `createClient`, `createCluster`, `createSentinel` or `createClientPool` of the package `redis` (node-redis). */
export interface NodeRedis {
  sendCommand(...args: never[]): Promise<unknown>;
}

interface Client {
  sendCommand(...args: unknown[]): Promise<unknown>;
  duplicate(): NodeRedisSubscriber;
  /** Only a pool has this. */
  execute<T>(use: (client: Client) => Promise<T>): Promise<T>;
  /** The option `keyPrefix` of version 6. A pool, a cluster and a Sentinel client have it in no public place. */
  readonly _keyPrefix?: string | Buffer;
}

export interface NodeRedisSubscriber {
  connect(): Promise<unknown>;
  subscribe(channel: string, listener: (message: string, channel: string) => void): Promise<unknown>;
  unsubscribe(channel: string): Promise<unknown>;
  on(event: 'error', listener: (error: Error) => void): unknown;
  /** Closes the connection at once. Version 4 of the package has only `disconnect`. */
  destroy?(): unknown;
  disconnect?(): Promise<unknown>;
  /** Lets the process exit while the connection is open. A cluster, a Sentinel client and the first versions 4 lack this. */
  unref?(): void;
}

export const nodeRedis: Adapter<RedisHandle> = {
  name: 'redis',
  open(object) {
    if (!has(object, 'sendCommand') || has(object, 'call')) return undefined;
    const client = object as Client;
    const isCluster = 'getSlotMaster' in client;
    // What `sentinel.acquire()` and `sentinel.use()` give has `release`.
    const isSentinel = 'getSentinelNode' in client || 'release' in client;
    const duplicate = duplicatorOf(client);
    const keyPrefix = String(client._keyPrefix ?? '');
    return {
      dialect: 'redis',
      isCluster,
      keyPrefix,
      droppedKeyPrefix: keyPrefix !== '',
      send: async (command, { key, forUser } = {}) => {
        const rest = [command.map(toWire), forUser ? {} : { typeMapping: {} }];
        // `false` says that the command may write, so no replica gets it.
        if (isCluster) return client.sendCommand(key === undefined ? key : toWire(key), false, ...rest);
        return isSentinel ? client.sendCommand(false, ...rest) : client.sendCommand(...rest);
      },
      openSubscriber: duplicate && ((hear) => subscriberOf(duplicate(), hear)),
    };
  },
};

function duplicatorOf(client: Client): (() => Promise<NodeRedisSubscriber>) | undefined {
  const duplicate = async (from: Client) => from.duplicate();
  if (typeof client.duplicate === 'function') return () => duplicate(client);
  return typeof client.execute === 'function' ? () => client.execute(duplicate) : undefined;
}

function subscriberOf(
  made: Promise<NodeRedisSubscriber>,
  hear: (channel: string, message: string) => void,
): Subscriber {
  const connected = made.then(async (client) => {
    // Without a listener, an error event would end the process.
    client.on('error', () => {});
    client.unref?.();
    await client.connect();
    return client;
  });
  connected.catch(() => {});
  return {
    subscribe: async (channel) => (await connected).subscribe(channel, (message) => hear(channel, message)),
    unsubscribe: async (channel) => (await connected).unsubscribe(channel),
    close: () => {
      // From version 5, `destroy` throws if the connection has already ended.
      made.then((client) => (client.destroy ? client.destroy() : client.disconnect?.())).catch(() => {});
    },
  };
}

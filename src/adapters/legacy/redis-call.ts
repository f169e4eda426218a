import { type Adapter, has } from '../adapter.ts';
import { type Duplicating, subscriberOf } from '../ioredis.ts';
import { type RedisHandle, toWire } from '../redis.ts';

/** Any object with the `call` of ioredis, such as a user's wrapper. The releases took these. */
export const redisCall: Adapter<RedisHandle> = {
  name: 'ioredis',
  open(object) {
    // Every function has a method `call`.
    if (typeof object !== 'object' || !has(object, 'call')) return undefined;
    const client = object as Duplicating & { call(name: string, ...args: unknown[]): Promise<unknown> };
    return {
      dialect: 'redis',
      isCluster: false,
      keyPrefix: '',
      droppedKeyPrefix: false,
      send: async ([name, ...args]) =>
        // The fence asked for `call(name, args)`, and the engines for `call(name, ...args)`.
        client.call.length === 2
          ? client.call(name, args.map(toWire))
          : client.call(name, ...args.map(toWire)),
      openSubscriber: has(client, 'duplicate') ? (hear) => subscriberOf(client, hear) : undefined,
    };
  },
};

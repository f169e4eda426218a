import type { Duplicating } from '../../adapters/ioredis.ts';
import type { NodeRedis, NodeRedisSubscriber } from '../../adapters/node-redis.ts';
import { type RedisArgument, type RedisHandle, runScript } from '../../adapters/redis.ts';
import type { Clock } from '../../clock.ts';
import { EngineUnavailableError, StoreUnusableError } from '../../errors.ts';
import { inTime, messageOf } from '../failures.ts';
import { toPawlError } from './failures.ts';
import { keyPrefixOf } from './legacy/key-prefix.ts';
import { Primary } from './primary.ts';
import { KEYS } from './scripts.ts';

/** A `Redis` or `Cluster` of ioredis. The interface lists only a part of it, so users do not need the types of ioredis. */
export interface RedisConnection extends Duplicating {
  call(command: string, ...args: (string | number)[]): Promise<unknown>;
}

/** A connected client of the package `redis` (node-redis). The interface lists only a part of it. */
export interface NodeRedisClient {
  sendCommand(args: string[]): Promise<unknown>;
  duplicate(): NodeRedisSubscriber;
}

/** A client of ioredis, or a connected client, cluster, Sentinel client or pool of node-redis. */
export type RedisEngineClient = RedisConnection | NodeRedisClient | NodeRedis;

/** Runs commands and Lua scripts on the server that has the keys of one store. */
export class ScriptRunner {
  readonly #redis: RedisHandle;
  readonly #clock: Clock;
  readonly #tag: string;
  readonly #primary: Primary;
  #keys: readonly string[] | undefined;

  /** @param onMoved called when the calls have moved to a new primary. */
  constructor(redis: RedisHandle, clock: Clock, tag: string, onMoved: () => void) {
    this.#redis = redis;
    this.#clock = clock;
    this.#tag = tag;
    this.#primary = new Primary(redis, clock, onMoved);
  }

  /** The client's `keyPrefix`, if the store's keys lack it. Known after the first script. */
  get ignoredKeyPrefix(): string | undefined {
    const { keyPrefix } = this.#redis;
    return this.#keys?.[0]?.startsWith(keyPrefix + this.#tag) === false ? keyPrefix : undefined;
  }

  /** Runs a script with the engine's keys. @throws EngineUnavailableError, StoreUnusableError */
  async run(script: string, args: readonly RedisArgument[]): Promise<unknown> {
    try {
      this.#keys ??= await this.#primary.run((redis) => this.#findKeys(redis));
      const keys = this.#keys;
      return await this.#primary.run((redis) => runScript(redis, script, keys, args));
    } catch (error) {
      throw error instanceof StoreUnusableError ? error : toPawlError(error);
    }
  }

  /** Sends a command without keys, such as `INFO`. Call this after the first script. @throws errors of the driver */
  call(command: string, ...args: RedisArgument[]): Promise<unknown> {
    return this.#primary.run((redis) => redis.send([command, ...args], { key: this.#keys?.[0] }));
  }

  /** Waits until all subscriptions are active. @throws EngineUnavailableError if this fails or takes too long. */
  async until(ready: Promise<unknown>): Promise<void> {
    try {
      await inTime(this.#clock, ready);
    } catch (error) {
      const message = `Pawl could not subscribe to messages of Redis: ${messageOf(error)}. Check that it is running and accepts more clients.`;
      throw new EngineUnavailableError(message, 'definite', { cause: error });
    }
  }

  close(): void {
    this.#primary.close();
  }

  async #findKeys(redis: RedisHandle): Promise<string[]> {
    const keyPrefix = await keyPrefixOf(redis, this.#tag);
    return KEYS.map((name) => `${keyPrefix}${this.#tag}:${name}`);
  }
}

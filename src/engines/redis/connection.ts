import { createHash } from 'node:crypto';
import type { Clock } from '../../clock.ts';
import { EngineUnavailableError } from '../../errors.ts';
import { inTime, messageOf } from '../failures.ts';
import { toPawlError } from './failures.ts';

/**
 * A connection to Redis, such as the class `Redis` of ioredis. The interface lists only what Pawl uses, so users do not need the
 * types of ioredis.
 */
export interface RedisConnection {
  call(command: string, ...args: (string | number)[]): Promise<unknown>;
  /**
   * @param options replace those of this connection
   * @param clusterOptions replace those of this connection if it is a client of a Redis cluster
   */
  duplicate(options?: object, clusterOptions?: object): RedisSubscriber;
}

/** The engine's second connection, which receives published messages. */
export interface RedisSubscriber {
  subscribe(channel: string): Promise<unknown>;
  unsubscribe(channel: string): Promise<unknown>;
  on(event: 'message', listener: (channel: string, message: string) => void): unknown;
  on(event: 'error', listener: (error: Error) => void): unknown;
  on(event: 'connect', listener: () => void): unknown;
  /** The socket. A client of a Redis cluster has no such property. */
  readonly stream?: { unref?(): unknown };
  disconnect(): void;
}

/** Lets the process exit while the connection is open. */
export function leaveProcess(client: Pick<RedisSubscriber, 'on' | 'stream'>): void {
  client.on('connect', () => client.stream?.unref?.());
}

/** Runs Lua scripts in Redis. If Redis has a script in its cache, only the script's hash is sent. */
export class ScriptRunner {
  readonly #connection: RedisConnection;
  readonly #clock: Clock;
  readonly #keys: readonly string[];
  readonly #digests = new Map<string, string>();

  constructor(connection: RedisConnection, clock: Clock, keys: readonly string[]) {
    this.#connection = connection;
    this.#clock = clock;
    this.#keys = keys;
  }

  /** Runs a script with the engine's keys. @throws EngineUnavailableError */
  async run(script: string, args: readonly (string | number)[]): Promise<unknown> {
    const rest = [this.#keys.length, ...this.#keys, ...args];
    try {
      return await inTime(this.#clock, this.#connection.call('EVALSHA', this.#digest(script), ...rest));
    } catch (error) {
      if (!messageOf(error).startsWith('NOSCRIPT')) throw toPawlError(error);
    }
    try {
      return await inTime(this.#clock, this.#connection.call('EVAL', script, ...rest));
    } catch (error) {
      throw toPawlError(error);
    }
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

  #digest(script: string): string {
    let digest = this.#digests.get(script);
    if (digest === undefined) {
      digest = createHash('sha1').update(script).digest('hex');
      this.#digests.set(script, digest);
    }
    return digest;
  }
}

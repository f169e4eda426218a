import { createHash } from 'node:crypto';

export type RedisArgument = string | number | Uint8Array;

/** A `Redis` or `Cluster` of `ioredis`. The type is declared here, so that Pawl does not need the package `ioredis`. */
export interface IoRedisClient {
  call(command: string, args: (string | Buffer | number)[]): Promise<unknown>;
}

/** A connected client of `redis` (node-redis). */
export interface NodeRedisClient {
  sendCommand(args: (string | Buffer)[]): Promise<unknown>;
}

export type RedisClient = IoRedisClient | NodeRedisClient;

/** Sends one command to Redis, with `ioredis` or with `redis`. */
export type Send = (command: string, args: readonly RedisArgument[]) => Promise<unknown>;

export function sender(client: RedisClient): Send | undefined {
  if (typeof client !== 'object' || client === null) return undefined;
  if ('call' in client) return (command, args) => client.call(command, args.map(toWire));
  if ('sendCommand' in client) return (command, args) => client.sendCommand([command, ...args.map(toWire)]);
  return undefined;
}

function toWire(argument: RedisArgument): string | Buffer {
  if (typeof argument === 'string') return argument;
  return typeof argument === 'number' ? String(argument) : Buffer.from(argument);
}

/** A Lua script. Redis keeps known scripts, so usually this sends only the hash of the script. */
export class Script {
  readonly #text: string;
  readonly #digest: string;

  constructor(text: string) {
    this.#text = text;
    this.#digest = createHash('sha1').update(text).digest('hex');
  }

  async run(send: Send, key: string, args: readonly RedisArgument[]): Promise<unknown> {
    try {
      return await send('EVALSHA', [this.#digest, 1, key, ...args]);
    } catch (error) {
      // Redis does not know the script, so nothing has happened. Send the whole script.
      if (!(error instanceof Error && error.message.startsWith('NOSCRIPT'))) throw error;
    }
    return send('EVAL', [this.#text, 1, key, ...args]);
  }
}

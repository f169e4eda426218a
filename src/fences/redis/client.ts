import type { BunRedis } from '../../adapters/bun-redis.ts';
import type { NodeRedis } from '../../adapters/node-redis.ts';

/** A `Redis` or `Cluster` of `ioredis`. The type is declared here, so that Pawl does not need the package `ioredis`. */
export interface IoRedisClient {
  call(command: string, args: (string | Uint8Array | number)[]): Promise<unknown>;
}

/** A connected client of `redis` (node-redis). */
export interface NodeRedisClient {
  sendCommand(args: (string | Uint8Array)[]): Promise<unknown>;
}

/** A client of `ioredis`; a connected client, cluster, Sentinel client or pool of `redis`; or `Bun.redis`. */
export type RedisClient = IoRedisClient | NodeRedisClient | NodeRedis | BunRedis;

export type { RedisArgument, RedisCommand } from '../../adapters/redis.ts';
export type { IoRedisClient, NodeRedisClient, RedisClient } from './client.ts';
export { type RedisFence, type RedisFenceOptions, redisFence } from './fence.ts';

export type { IoRedisClient, NodeRedisClient, RedisArgument, RedisClient } from './client.ts';
export { type RedisCommand, type RedisFence, type RedisFenceOptions, redisFence } from './fence.ts';

/* Serves a value through the documented `cached`, with a cache in Redis. The load ends when the list `go` gets an item. */
import { createServer } from 'node:http';
import { Redis } from 'ioredis';
import { cached } from './cachified.ts';

const [redis, blocking] = [new Redis(process.env.REDIS_URL), new Redis(process.env.REDIS_URL)];
const cache = {
  get: async (key) => JSON.parse(await redis.get(key)),
  set: (key, entry) => redis.set(key, JSON.stringify(entry)),
  delete: (key) => redis.del(key),
};
const load = () => blocking.blpop('go', 0).then(() => redis.incr('loads'));

createServer(async (_, response) => {
  response.end(`${await cached(cache, 'report', 600_000, load)}`);
}).listen(process.env.PORT);

import { redisEngine } from 'pawl/engines/redis';
import { engineConformance } from 'pawl/testing';

/* Bun runs this program. It exits with 1 if a test of the suite fails. */

const tests = [];
let stores = 0;
engineConformance({
  engine: 'redis',
  describe: (_name, body) => body(),
  it: (name, body) =>
    tests.push(() => Promise.try(body).catch((cause) => Promise.reject(new Error(name, { cause })))),
  ttlMs: 1500,
  start: async () => {
    const prefix = `bun-${++stores}`;
    return {
      openEngine: async () => redisEngine({ client: new Bun.RedisClient(process.argv[2]), prefix }),
      passTime: (ms) => Bun.sleep(ms),
      stop: async () => {},
    };
  },
});
const work = async () => {
  for (let test = tests.pop(); test !== undefined; test = tests.pop()) await test();
};
await Promise.all(Array.from({ length: 5 }, work));
process.exit(0);

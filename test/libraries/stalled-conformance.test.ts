import { fenceConformance } from 'pawl/testing';
import { it, onTestFinished } from 'vitest';
import { ioredis } from './clients/redis.ts';
import { redisDeployment } from './databases/redis.ts';

const redis = redisDeployment('single');

function stall(): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
}

it.skipIf(!redis.have())(
  'fenceConformance passes a correct client if the process stalls right after it has cut the connection',
  async () => {
    await redis.start();
    onTestFinished(() => redis.stop());
    const subject = await (await redis.reserve())();
    const connect = async (route) => {
      const client = await ioredis(await subject.address(route));
      // The check cuts the connection after its first write.
      const write = (tx, total) => {
        if (total === 100) process.nextTick(stall);
        return client.write(tx, total);
      };
      return { ...client, write };
    };
    const tests = new Map<string, () => Promise<void>>();
    fenceConformance({
      name: 'ioredis',
      describe: (_name, body) => body(),
      it: (name, body) => tests.set(name, body),
      start: async () => ({ ...subject, connect }),
    });
    const [, run] = [...tests].find(([name]) => name.includes('the connection breaks during'));
    await run();
  },
);

import { existsSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { describe, expect, it, onTestFinished } from 'vitest';
import { havePostgres, PostgresServer } from '../support/servers/postgres-server.ts';
import { haveRedis, RedisServer } from '../support/servers/redis-server.ts';

/** Whether the event loop got a turn before the work had finished. */
async function letsOthersRun(work) {
  const turn = nextTurn(true);
  const finished = Promise.resolve(work()).then(() => false);
  return Promise.race([turn, finished]).finally(() => finished);
}

// On a busy disk these steps take seconds, while concurrent tests in the same process have leases to renew.
describe.skipIf(!havePostgres())('a local server', () => {
  it("doesn't block the event loop while it copies its data", async () => {
    const server = new PostgresServer();
    onTestFinished(() => server.stop());
    expect(await letsOthersRun(() => server.createData())).toBe(true);
    expect(existsSync(server.data)).toBe(true);
  });

  it("doesn't block the event loop while it removes its data", async () => {
    const server = new PostgresServer();
    await server.createData();
    const { folder } = server;
    expect(await letsOthersRun(() => server.stop())).toBe(true);
    expect(existsSync(folder)).toBe(false);
  });
});

describe.skipIf(!haveRedis())('a local Redis', () => {
  async function stopDuringRewrite() {
    const server = new RedisServer();
    onTestFinished(() => server.stop());
    await server.start(true);
    const { folder } = server;
    const client = new Redis(server.port, '127.0.0.1');
    await client.bgrewriteaof().finally(() => client.disconnect());
    await server.stop();
    expect(existsSync(folder)).toBe(false);
  }

  it('removes its data even if a child process is still rewriting the log', async () => {
    // The child creates its file at the wrong moment in only some of the stops, so the test needs many.
    for (let round = 0; round < 10; round += 1) {
      await Promise.all(Array.from({ length: 4 }, stopDuringRewrite));
    }
  }, 60_000);
});

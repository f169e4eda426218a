import { describe, expect, it, onTestFinished } from 'vitest';
import { redisEngine } from '../../../src/engines/redis/index.ts';
import { connect } from '../../../src/index.ts';
import { serve } from '../../../src/server/index.ts';
import { clockAt } from '../../releases/clock-at.ts';
import { haveRedis } from '../../support/servers/redis-server.ts';
import { PATIENT, startRedis } from './losing-redis.ts';

const HOUR_MS = 3_600_000;

/** An hourly job whose first tick is in Redis's snapshot. The test sets the time of day, and each instance starts a minute after a tick. */
async function afterFirstTick(onCrash: 'skip' | 'repeat', { viaServer = false, persistent = false } = {}) {
  const redis = await startRedis({ persistent });
  let where = `redis://127.0.0.1:${redis.port}`;
  if (viaServer) {
    const engine = redisEngine({ client: redis.client() });
    const server = await serve({ engine, port: 0, graceMs: 0 });
    onTestFinished(() => server.close().then(() => engine.close()));
    where = server.url;
  }
  const zeroMs = (Math.floor(Date.now() / HOUR_MS) - 10) * HOUR_MS;
  const [runs, logged] = [[], []];
  /** Runs an instance until it has recorded the schedule, or has run or skipped this tick. */
  async function runInstance(tick: number) {
    const clock = clockAt(() => zeroMs + tick * HOUR_MS + 60_000);
    const log = ({ event, message }) => event === 'jobMissed' && logged.push(message);
    await using pawl = await connect(where, { clock, log, defaults: { ttlMs: 1000 } });
    const before = runs.length + logged.length;
    pawl.every('report', HOUR_MS, (_, at) => void runs.push((at.getTime() - zeroMs) / HOUR_MS), { onCrash });
    if (tick === 0) await expect.poll(async () => (await pawl.inspect('report')).job, PATIENT).toBeDefined();
    else await expect.poll(() => runs.length + logged.length, PATIENT).toBeGreaterThan(before);
    expect(await pawl.inspect('report')).not.toHaveProperty('restoredAgoMs');
  }
  for (const tick of [0, 1]) await runInstance(tick);
  await redis.admin.save();
  return { redis, runInstance, runs, logged, where };
}

describe.skipIf(!haveRedis())('a new instance of every', () => {
  it.each([
    ['directly', false],
    ['through an idle lock server', true],
  ])(
    "J3: with 'skip', doesn't repeat a tick that Redis has forgotten in a crash, %s",
    async (_, viaServer) => {
      const { redis, runInstance, runs, logged, where } = await afterFirstTick('skip', { viaServer });
      await runInstance(2);
      await redis.restart();
      await runInstance(2);
      expect([runs, logged]).toEqual([[1, 2], [expect.stringContaining('come back from a snapshot')]]);
      if (viaServer)
        expect(await (await fetch(`${where}/v1/lock?name=report`)).text()).not.toContain('restoredAgoMs');
    },
  );

  it("J4: with 'repeat', runs that tick again", async () => {
    const { redis, runInstance, runs } = await afterFirstTick('repeat');
    await runInstance(2);
    await redis.restart();
    await runInstance(2);
    expect(runs).toEqual([1, 2, 2]);
  });

  it("J4: with 'skip', runs a tick that it has missed if Redis has restarted with an append-only file", async () => {
    const { redis, runInstance, runs } = await afterFirstTick('skip', { persistent: true });
    await redis.restart();
    await runInstance(2);
    expect(runs).toEqual([1, 2]);
  });
});

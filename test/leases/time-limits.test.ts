import { describe, expect, it } from 'vitest';
import { World } from '../client/world.ts';

const HANGS = { delayMs: 20_000 };

/** Runs `call` until it fails. Returns the error, and how much simulated time that took. */
async function timed(world: World, call: Promise<unknown>) {
  const clock = world.time.clock();
  const fromMs = clock.monotonicMs();
  const ended = call.then(
    () => Promise.reject(new Error('It was expected to fail.')),
    (error) => ({ code: error.code, tookMs: clock.monotonicMs() - fromMs }),
  );
  return world.settle(ended);
}

describe('L5: an acquire ends within a second of its wait limit', () => {
  const waits = {
    waitMs: () => ({ waitMs: 1000 }),
    signal: (world: World) => {
      const abort = new AbortController();
      world.time.clock().setTimer(1000, () => abort.abort());
      return { signal: abort.signal };
    },
  };
  for (const [how, wait] of Object.entries(waits))
    it.each(['openSession', 'commit'] as const)(
      `set by ${how} if %s hangs; S6: it leaves nothing behind`,
      async (method) => {
        const world = new World();
        const { pawl, faults } = world.process();
        faults.failNext(method, HANGS);
        const { tookMs } = await timed(world, pawl.acquire('x', { ttlMs: 600_000, ...wait(world) }));
        expect(tookMs).toBeLessThan(2000);
        await world.advance(30_000);
        expect(await world.settle(pawl.inspect('x'))).toMatchObject({ holders: [], waiting: 0 });
      },
    );

  it('if it has spent most of that time opening its session', async () => {
    const world = new World();
    const [holder, { pawl, faults }] = [world.process(), world.process()];
    await world.settle(holder.pawl.acquire('x'));
    faults.failNext('openSession', { delayMs: 1500 });
    const { code, tookMs } = await timed(world, pawl.acquire('x', { waitMs: 2000 }));
    expect(code).toBe('PAWL_ACQUIRE_TIMEOUT');
    expect(tookMs).toBeLessThan(3000);
  });

  it('if the cancel is slow and the lookup of the holders then hangs', async () => {
    const world = new World();
    const [holder, { pawl, faults }] = [world.process(), world.process()];
    await world.settle(holder.pawl.acquire('x'));
    world.time.clock().setTimer(990, () => faults.failNext('commit', { replyDelayMs: 700 }));
    world.time.clock().setTimer(1600, () => faults.failNext('read', HANGS));
    const { code, tookMs } = await timed(world, pawl.acquire('x', { waitMs: 1000 }));
    expect(code).toBe('PAWL_ACQUIRE_TIMEOUT');
    expect(tookMs).toBeLessThan(2000);
  });

  it('if the lock is granted, but the session is too old and its renewals hang', async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    const slow = { commit: { replyDelayMs: 6000 }, keepAlive: HANGS };
    faults.onCall = (method) => slow[method];
    const { code, tookMs } = await timed(world, pawl.acquire('x', { ttlMs: 10_000, waitMs: 7000 }));
    expect(code).toBe('PAWL_ENGINE_UNAVAILABLE');
    expect(tookMs).toBeLessThan(8000);
    faults.onCall = undefined;
    await world.advance(7000);
    expect((await world.settle(pawl.inspect('x'))).holders).toEqual([]);
  });
});

describe('a waitMs that is shorter than a healthy store’s response time', () => {
  it.each(['openSession', 'commit'] as const)(
    'is not reported as an outage if %s is slow',
    async (method) => {
      const world = new World();
      const [holder, { pawl, faults }] = [world.process(), world.process()];
      await world.settle(holder.pawl.acquire('held'));
      faults.onCall = (called) => (called === method ? { replyDelayMs: 150 } : undefined);
      const { code } = await timed(world, pawl.acquire('held', { waitMs: 1, ttlMs: 5000 }));
      expect(code).toBe('PAWL_ACQUIRE_TIMEOUT');
      expect((await world.settle(pawl.acquire('free', { waitMs: 1, ttlMs: 6000 }))).held).toBe(true);
    },
  );
});

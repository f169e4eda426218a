import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { DistantStore, times } from './distant-store.ts';

describe("changing a semaphore's limit", () => {
  it.each([
    [2, 5],
    [5, 2],
  ])(
    'S12: follows a change from %i to %i under load, and fails no call (docs/tasks/semaphore.md)',
    async (from, to) => {
      const world = new World();
      const processes = [world.process(), world.process()];
      let [limit, running, most, isOver] = [from, 0, 0, false];
      const loops = times(8, async (i) => {
        const { pawl, clock } = processes[i % 2];
        while (!isOver)
          await pawl.semaphore('exports', limit).withPermit(async () => {
            most = Math.max(most, ++running);
            await sleep(clock, 300 + i);
            running -= 1;
          });
      });
      const mostInNext = async (ms: number) => {
        most = 0;
        await world.advance(ms);
        return most;
      };
      expect(await mostInNext(3000)).toBe(from);
      limit = to;
      expect(await mostInNext(3000)).toBe(5);
      expect(await mostInNext(3000)).toBe(to);
      isOver = true;
      await world.settle(Promise.all(loops));
    },
  );

  it('shows the limit of the latest grant in inspect, and not that of a waiter', async () => {
    const world = new World();
    const { pawl } = world.process();
    for (const limit of [1, 4]) await pawl.semaphore('x', limit).acquire();
    pawl
      .semaphore('x', 2)
      .acquire()
      .catch(() => {});
    await world.advance(100);
    expect(await pawl.inspect('x')).toMatchObject({ permits: 4, waiting: 1 });
  });

  it.each([
    ['its own lower limit', [], 2, [true, true, false]],
    ['the lower limit of a waiter ahead', [2], 5, [true, true, false]],
    ['its own higher limit', [3], 4, [true, false, false]],
  ])('F3: preempts as many holders as %s needs', async (_, ahead, limit, expected) => {
    const world = new World();
    const { pawl } = world.process();
    const held = await Promise.all(times(3, () => pawl.semaphore('x', 3).acquire()));
    const waits = ahead.map((each) => pawl.semaphore('x', each).acquire());
    waits.push(pawl.semaphore('x', limit).acquire({ preemptAfterMs: 100 }));
    await world.settle(Promise.all(waits), 1000);
    expect(held.map(({ finishRequested }) => finishRequested.aborted)).toEqual(expected);
  });

  it('L3: a waiter with barging that gets no messages quickly finds the room that its higher limit has', async () => {
    const store = new DistantStore();
    const { world } = store;
    const { pawl } = store.client();
    await world.settle(pawl.semaphore('x', 1).acquire());
    const ahead = pawl.semaphore('x', 1).tryWithPermit({ waitMs: 100 }, () => {});
    await world.advance(50);
    const behind = store.client({ isPooled: true }).pawl.semaphore('x', 2);
    expect((await world.settle(behind.acquire({ barging: true }), 500)).slot).toBe(1);
    expect(await ahead).toEqual({ ran: false });
  });

  it('S12: a reentrant call with another limit shares the permit, unless its slot is too high', async () => {
    const { pawl } = new World().process();
    await pawl.semaphore('x', 3).acquire();
    const nested = (limit: number) =>
      pawl
        .semaphore('x', 3)
        .withPermit(() => pawl.semaphore('x', limit).withPermit({ reentrant: true }, ({ slot }) => slot));
    expect([await nested(5), await nested(2)]).toEqual([1, 1]);
    await expect(nested(1)).rejects.toMatchObject({ code: 'PAWL_REENTRANT_ACQUIRE' });
  });
});

describe('tryWithPermit', () => {
  it('runs its callback under a free permit, releases it, and skips the callback if none is free', async () => {
    const { pawl } = new World().process();
    const pool = pawl.semaphore('x', 2);
    await pool.acquire();
    expect(await pool.tryWithPermit(({ slot }) => slot)).toEqual({ ran: true, value: 1 });
    await pool.acquire({ waitMs: 0 });
    expect(await pool.tryWithPermit(() => expect.unreachable())).toEqual({ ran: false });
  });

  it("only waits for its own waitMs, and not for the client's default", async () => {
    const world = new World();
    const { pawl, clock } = world.process({ defaults: { waitMs: 5000 } });
    const pool = pawl.semaphore('x', 1);
    const holding = pool.withPermit(() => sleep(clock, 1000));
    const tries = [{}, { waitMs: 500 }, { waitMs: 2000 }].map((each) => pool.tryWithPermit(each, () => {}));
    expect((await world.settle(Promise.all(tries))).map(({ ran }) => ran)).toEqual([false, false, true]);
    await holding;
  });

  it('throws if its callback finds another lock held, or its arguments are in the wrong order', async () => {
    const { pawl } = new World().process();
    const pool = pawl.semaphore('x', 1);
    await pawl.acquire('y');
    await expect(pool.tryWithPermit(() => pawl.acquire('y', { waitMs: 0 }))).rejects.toMatchObject({
      code: 'PAWL_HELD',
    });
    await expect(pool.tryWithPermit(() => {}, {})).rejects.toThrow(/^tryWithPermit takes the lock's options/);
  });
});

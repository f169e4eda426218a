import { AsyncLocalStorage } from 'node:async_hooks';
import { describe, expect, it, vi } from 'vitest';
import { StatementQueue } from '../../src/once/statement-queue.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { SimulatedClock } from '../../src/testing/index.ts';

const never = () => new Promise(() => {});

function setUp(abandons = true) {
  const clock = new SimulatedClock();
  const queue = new StatementQueue(clock, { connections: 3, starts: 2, abandons });
  const ends = [];
  const run = (lane, send) =>
    queue.run(lane, send).then(
      (value) => ends.push(value),
      ({ code }) => ends.push(code),
    );
  return { clock, queue, ends, run };
}

describe("the queue of once's statements", () => {
  it('O11: sends a result before the starts that are waiting', async () => {
    const { clock, ends, run } = setUp();
    for (const name of ['start 1', 'start 2', 'start 3', 'result 1', 'result 2'])
      void run(name.startsWith('start') ? 'starts' : 'results', () => sleep(clock, 10).then(() => name));
    await clock.advance(100);
    expect(ends).toEqual(['start 1', 'start 2', 'result 1', 'result 2', 'start 3']);
  });

  it('O11: keeps a connection for results while all starts hang', async () => {
    const { clock, ends, run } = setUp();
    for (let count = 0; count < 10; count += 1) void run('starts', never);
    void run('results', () => 'recorded');
    await clock.advance(0);
    expect(ends).toEqual(['recorded']);
  });

  it('O11: lets a burst take as long as it needs while the server responds', async () => {
    const { clock, queue, ends, run } = setUp();
    for (let count = 0; count < 100; count += 1)
      void run('starts', () => sleep(clock, 20_000).then(() => 'ok'));
    await clock.advance(1_000_000);
    expect([ends, queue.isIdle]).toEqual([Array(100).fill('ok'), true]);
  });

  it('O11: fails each call within a minute on a silent server, and never sends it afterwards', async () => {
    const { clock, ends, run } = setUp();
    const send = vi.fn(() => sleep(clock, 100_000));
    for (let count = 0; count < 4; count += 1) void run('starts', send);
    await clock.advance(59_000);
    expect(ends).toEqual([]);
    await clock.advance(1000);
    expect(ends).toEqual(['ETIMEDOUT', 'ETIMEDOUT', 'PAWL_ENGINE_UNAVAILABLE', 'PAWL_ENGINE_UNAVAILABLE']);
    await clock.advance(300_000);
    expect(send).toHaveBeenCalledTimes(2);
  });

  it("O11: counts a call's time in the queue toward its minute", async () => {
    const { clock, ends, run } = setUp();
    const timeOut = () => sleep(clock, 40_000).then(() => Promise.reject({ code: 'driver' }));
    for (let count = 0; count < 3; count += 1) void run('starts', timeOut);
    await clock.advance(60_000);
    expect(ends).toEqual(['driver', 'driver', 'ETIMEDOUT']);
  });

  it("leaves the timeout of a call that was sent to the application's driver", async () => {
    const { clock, ends, run } = setUp(false);
    void run('starts', () => sleep(clock, 100_000).then(() => 'ok'));
    await clock.advance(100_000);
    expect(ends).toEqual(['ok']);
  });

  it("O6: sends each call in its own async context, which may have the application's transaction", async () => {
    const [{ queue }, context] = [setUp(), new AsyncLocalStorage()];
    const send = (id) => context.run(id, () => queue.run('starts', () => context.getStore()));
    expect(await Promise.all([1, 2, 3, 4].map(send))).toEqual([1, 2, 3, 4]);
  });
});

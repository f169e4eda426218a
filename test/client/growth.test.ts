import { describe, expect, it } from 'vitest';
import type { Engine } from '../../src/engines/engine.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from './world.ts';

const times = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i));

/** A world whose processes count the characters that they read from the store. */
function countingWorld() {
  const [world, read] = [new World(), { characters: 0 }];
  const count = (entries) => {
    for (const { value } of entries) read.characters += value.length;
  };
  const wrap = (engine: Engine) =>
    new Proxy(engine, {
      get: (target, name) =>
        typeof target[name] !== 'function'
          ? target[name]
          : (...args) => {
              const result = target[name](...args);
              if (name === 'list') result.then(count, () => {});
              if (name === 'read')
                result.then(
                  ({ entries, ranges }) => count([...entries.values(), ...ranges.flat()]),
                  () => {},
                );
              return result;
            },
    });
  /** The characters that all processes read until `work` has finished. */
  const measure = async (work: () => Promise<unknown>) => {
    const before = read.characters;
    await work();
    return read.characters - before;
  };
  return { world, measure, process: () => world.process({ wrap, log() {} }) };
}

describe('ten times the size reads at most 15 times as much', () => {
  it.each([
    [
      'for waiters with preemptAfterMs',
      async (size: number) => {
        const { world, measure, process } = countingWorld();
        const { pawl, clock } = process();
        const call = () =>
          pawl.withLock('chat', { preemptAfterMs: 60_000, ttlMs: 600_000 }, () => sleep(clock, 20));
        // The node caches the first 16 waiters, which would make a shorter queue look almost free.
        return measure(() => world.settle(Promise.all(times(60 * size, call)), 60_000));
      },
    ],
    [
      'for an idle group of instances',
      async (size: number) => {
        const { world, measure, process } = countingWorld();
        const hold = (lease) => new Promise((done) => lease.finishRequested.addEventListener('abort', done));
        times(5 * size, () =>
          process()
            .pawl.spread('feeds', { shards: ['only'], ttlMs: 600_000 }, hold)
            .catch(() => {}),
        );
        await world.advance(5000);
        return measure(() => world.advance(4000));
      },
    ],
    [
      'for a list of locks with many holders',
      async (size: number) => {
        const { world, measure, process } = countingWorld();
        const { pawl } = process();
        const settings = { mode: 'shared', ttlMs: 600_000, owner: { note: 'x'.repeat(900) } } as const;
        for (let i = 0; i < 40; i += 1)
          await world.settle(Promise.all(times(10 * size, () => pawl.acquire(`lock:${i}`, settings))));
        return measure(async () => expect(await world.settle(Array.fromAsync(pawl.list()))).toHaveLength(40));
      },
    ],
  ])('%s', async (_, charactersAt) => {
    expect((await charactersAt(10)) / (await charactersAt(1))).toBeLessThanOrEqual(15);
  });
});

describe('a full semaphore', () => {
  async function fullSemaphore() {
    const counting = countingWorld();
    const semaphore = counting.process().pawl.semaphore('api', 50);
    await counting.world.settle(Promise.all(times(50, () => semaphore.acquire({ ttlMs: 600_000 }))));
    return { ...counting, pawl: counting.process().pawl };
  }

  it.each([0, 1000])(
    'lists 10 holders in the error for a waitMs of %i, and counts the others',
    async (waitMs) => {
      const { world, pawl } = await fullSemaphore();
      const error = await world.failure(pawl.semaphore('api', 50).acquire({ waitMs }));
      expect(error).toMatchObject({ moreHolders: 40, message: expect.stringContaining('and 49 more') });
      expect(error.holders).toHaveLength(10);
    },
  );
});

it('a second preempting waiter takes over the polling once the first has given up', async () => {
  const world = new World();
  const holder = await world.settle(world.process().pawl.acquire('chat'));
  const { pawl } = world.process();
  const first = world.failure(pawl.acquire('chat', { preemptAfterMs: 2000, waitMs: 500 }));
  const second = pawl.acquire('chat', { preemptAfterMs: 2000 });
  expect((await first).code).toBe('PAWL_ACQUIRE_TIMEOUT');
  expect((await world.settle(second, 5000)).token).toBeGreaterThan(holder.token);
});

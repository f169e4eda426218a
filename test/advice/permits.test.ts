import { memoryOnceStore, once } from 'pawl/fences/once';
import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { loadSample } from './guide-sample.ts';

it.each([
  ['inside withPermit can be retried', (permit, send) => permit(() => send(() => 'sent')), 'sent'],
  [
    'around withPermit is blocked',
    (permit, send) => send(() => permit(() => 'sent')),
    'PAWL_ONCE_UNFINISHED',
  ],
])('once %s after a timeout in the queue (docs/tasks/semaphore.md)', async (_, nest, outcome) => {
  const [world, store] = [new World(), memoryOnceStore()];
  const { pawl, clock } = world.process();
  const permit = (work) => pawl.semaphore('exports', 1).withPermit({ waitMs: 1000 }, work);
  const send = (work) => once(store, 'export-1', work, { onCrash: 'refuse' });
  const request = () => world.settle(nest(permit, send).catch(({ code }) => code));
  const other = permit(() => sleep(clock, 5000));
  expect(await request()).toBe(outcome === 'PAWL_ONCE_UNFINISHED' ? outcome : 'PAWL_ACQUIRE_TIMEOUT');
  await world.settle(other);
  expect(await request()).toBe(outcome);
});

it.each([
  ['keep both updates if they also lock the record', (pawl, add) => pawl.withLock('report:1', add), 2],
  ['lose an update otherwise', (_, add) => add(), 1],
])('two holders of permits %s (docs/tasks/semaphore.md)', async (_, run, expected) => {
  const world = new World();
  let total = 0;
  const calls = [world.process(), world.process()].map(({ pawl, clock }) =>
    pawl.semaphore('exports', 2).withPermit(() =>
      run(pawl, async () => {
        const before = total;
        await sleep(clock, 1000);
        total = before + 1;
      }),
    ),
  );
  await world.settle(Promise.all(calls));
  expect(total).toBe(expected);
});

describe("the sample for a provider's rate limit (docs/tasks/semaphore.md)", () => {
  const LOCK = { signal: new AbortController().signal };

  /** Three instances in simulated time. `starts` has the time of each request to the provider. */
  async function fleet(replace = {}) {
    const world = new World();
    const starts = [];
    const sample = {
      page: 'docs/tasks/semaphore.md',
      declares: 'function ask',
      replace: { 'sleep(2000)': 'wait(2000)', ...replace },
    };
    const instances = [];
    for (let i = 0; i < 3; i += 1) {
      const process = world.process({ log() {} });
      const wait = (ms) => sleep(process.clock, ms);
      const callModel = async () => process.faults.unreachable || starts.push(world.time.nowMs);
      const ask = await loadSample(sample, { pawl: process.pawl, callModel, wait });
      instances.push({ ...process, ask: (lock = LOCK) => ask(lock, '').catch(({ code }) => code) });
    }
    return { world, starts, instances };
  }

  it('S12: starts 20 calls in 2 seconds across all instances', async () => {
    const { world, starts, instances } = await fleet();
    await world.settle(Promise.all(Array.from({ length: 90 }, (_, i) => instances[i % 3].ask())));
    expect(starts).toHaveLength(90);
    expect(new Set(starts.slice(20).map((ms, i) => ms - starts[i]))).toEqual(new Set([2000]));
  });

  it.each([
    ['sends no request', {}, 20],
    ["does without the lock's signal", { ', signal: lock.signal }': ' }' }, 21],
  ])('a waiter that has lost its lock %s', async (_, replace, count) => {
    const { world, starts, instances } = await fleet(replace);
    const lost = new AbortController();
    const calls = [...Array.from({ length: 20 }, () => instances[0].ask()), instances[0].ask(lost)];
    await world.advance(1000);
    lost.abort();
    await world.settle(Promise.all(calls));
    expect(starts).toHaveLength(count);
  });

  it.each([
    [5000, true],
    [60_000, false],
  ])(
    "L1: with a TTL of %i, a dead instance's waiters are gone within 6 seconds: %s",
    async (ttlMs, isSoon) => {
      const { world, starts, instances } = await fleet({ 'ttlMs: 5000': `ttlMs: ${ttlMs}` });
      for (const { ask } of instances.slice(0, 2)) {
        for (let i = 0; i < 20; i += 1) void ask();
        await world.advance(100);
      }
      instances[1].faults.unreachable = true;
      void instances[2].ask();
      const sinceMs = world.time.nowMs;
      await world.advance(6000);
      expect(starts.some((ms) => ms > sinceMs)).toBe(isSoon);
    },
  );
});

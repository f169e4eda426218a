import { memoryOnceStore, once } from 'pawl/fences/once';
import { expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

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

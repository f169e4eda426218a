import { expect, it } from 'vitest';
import { World } from '../client/world.ts';
import { CHECKOUT } from '../samples/assemble.ts';

/** Merges the object literals in a file that set a TTL or `preemptAfterMs`. */
function optionsIn(file: string) {
  const literals = CHECKOUT.read(file).match(/\{ (ttlMs|preemptAfterMs): .*? \}/g);
  return Object.assign({}, ...literals.map((literal) => new Function(`return ${literal}`)()));
}

it.each(['docs/tasks/conversations.md', 'examples/chat/chat.js'])(
  'F1: a holder that misses the request to finish has a second to save its response (%s)',
  async (file) => {
    const [options, world] = [optionsIn(file), new World()];
    const [holder, next] = [world.process(), world.process()];
    for (const { faults } of [holder, next]) faults.onMessage = () => 0;
    const lease = await world.settle(holder.pawl.acquire('chat:1', options));
    next.pawl.acquire('chat:1', options).catch(() => {});
    await world.advance(1000);
    expect(lease.finishRequested.aborted).toBe(false);
    await world.advance(options.preemptAfterMs - 2000);
    expect([lease.finishRequested.aborted, lease.held]).toEqual([true, true]);
  },
);

it('a message gets past a dead holder and a dead waiter (docs/tasks/conversations.md)', async () => {
  const options = optionsIn('docs/tasks/conversations.md');
  const world = new World();
  // This default, from docs/deploy/service.md, would be too short.
  const [holder, waiter, next] = [1, 2, 3].map(() => world.process({ defaults: { waitMs: 15_000 } }));
  for (const { pawl, faults } of [holder, waiter]) {
    pawl.acquire('chat:1', options).catch(() => {});
    await world.advance(1000);
    faults.unreachable = true;
  }
  expect(await world.settle(next.pawl.withLock('chat:1', options, () => 'responded'))).toBe('responded');
});

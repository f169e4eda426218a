import { expect, it } from 'vitest';
import { World } from '../client/world.ts';
import { CHECKOUT } from '../samples/assemble.ts';

it('a message gets past a dead holder and a dead waiter (docs/tasks/conversations.md)', async () => {
  const [, literal] = /const options = (.*);/.exec(CHECKOUT.read('docs/tasks/conversations.md'));
  const options = new Function(`return ${literal}`)();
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

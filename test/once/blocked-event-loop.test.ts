import { DatabaseSync } from 'node:sqlite';
import { expect, it, vi } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { once, sqliteOnceStore } from '../../src/once/index.ts';

const REFUSE = { onCrash: 'refuse' } as const;

it.each([
  ['lease.transaction', ({ lease, db }) => lease.transaction(db, () => {})],
  ['once', ({ store }) => once(store, 'k', () => 1, REFUSE)],
])('C2: timers fire during a loop of %s on SQLite', async (_, step) => {
  using db = new DatabaseSync(':memory:');
  await using pawl = await connect(memoryEngine());
  const [scene, fire] = [{ db, store: sqliteOnceStore(db), lease: await pawl.acquire('x') }, vi.fn()];
  await step(scene);
  setTimeout(fire, 1);
  for (const endMs = Date.now() + 2000; Date.now() < endMs && fire.mock.calls.length === 0; )
    await step(scene);
  expect(fire).toHaveBeenCalled();
});

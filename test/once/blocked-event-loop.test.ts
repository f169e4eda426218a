import { DatabaseSync } from 'node:sqlite';
import { expect, it, vi } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { connect } from '../../src/index.ts';
import { memoryOnceStore, once, sqliteOnceStore } from '../../src/once/index.ts';
import { SimulatedClock } from '../../src/testing/index.ts';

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
  for (const endMs = Date.now() + 2000; Date.now() < endMs && fire.mock.calls.length === 0;)
    await step(scene);
  expect(fire).toHaveBeenCalled();
});

/** Starts a call of `once` after a slow step, while another client's real timers are pending. */
async function callAfterSlowStep(store, letTimePass) {
  await using other = await connect(memoryEngine());
  await other.acquire('x');
  await once(store, 'first', () => 1, REFUSE);
  for (const endMs = performance.now() + 25; performance.now() < endMs;);
  const returned = vi.fn();
  void once(store, 'second', () => 2, REFUSE).then(returned);
  await letTimePass();
  return returned.mock.calls.flat();
}

it('once on SQLite returns in simulated time, however long the test has blocked the event loop', async () => {
  using db = new DatabaseSync(':memory:');
  expect(await callAfterSlowStep(sqliteOnceStore(db), () => new SimulatedClock().advance(1))).toEqual([2]);
});

it('once on a store in memory never waits for the event loop', async () => {
  const runMicrotasks = () => new Promise((resolve) => process.nextTick(resolve));
  expect(await callAfterSlowStep(memoryOnceStore(), runMicrotasks)).toEqual([2]);
});

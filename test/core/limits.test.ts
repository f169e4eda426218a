import { describe, expect, it } from 'vitest';
import { acquire, cancel, release } from './commands.ts';
import { holders, worldWith } from './views.ts';

const permit = (session: string, permits: number, settings = {}) =>
  acquire(session, 'r', [{ permits }], settings);

/** Lets the sessions a, b, c and so on ask for a permit in turn, each with its limit. */
function worldAfter(...limits: number[]) {
  const world = worldWith('abcdefg');
  for (const [i, limit] of limits.entries()) world.run(permit('abcdefg'[i], limit));
  return world;
}

describe('a semaphore whose requests have different limits', () => {
  it('S12: grants a higher limit immediately, without letting a lower one exceed its own', () => {
    const world = worldAfter(1, 3, 2);
    expect(holders(world)).toEqual(['a0', 'b1']);
    world.run(release(world, 'a', 'r'));
    expect(holders(world)).toEqual(['b1', 'c0']);
  });

  it('S12: keeps the holders above a lower limit, and waits until enough of them have left', () => {
    const world = worldAfter(3, 3, 3, 2);
    world.run(release(world, 'a', 'r'));
    expect(holders(world)).toEqual(['b1', 'c2']);
    world.run(release(world, 'b', 'r'));
    expect(holders(world)).toEqual(['c2', 'd0']);
    expect(world.lock('x').permits).toBe(2);
  });

  it('L2: lets no higher limit pass a waiter, and serves it when that waiter gives up', () => {
    const world = worldAfter(2, 2, 1, 5, 5);
    expect(holders(world)).toEqual(['a0', 'b1']);
    world.run(cancel(world, 'c', 'r'));
    expect(holders(world)).toEqual(['a0', 'b1', 'd2', 'e3']);
  });

  it('L2: lets a higher limit pass if both use barging', () => {
    const world = worldAfter(1);
    for (const [session, limit] of Object.entries({ b: 1, c: 2 }))
      world.run(permit(session, limit, { barging: true }));
    expect(holders(world)).toEqual(['a0', 'c1']);
  });

  it.each([
    ['held', { wait: false }],
    ['queueFull', { maxWaiters: 1 }],
  ])('L6: changes nothing when it answers %s to another limit', (kind, settings) => {
    const world = worldAfter(2, 2, 2);
    const before = world.lock('x');
    expect(world.run(permit('d', 1, settings)).kind).toBe(kind);
    expect(world.lock('x')).toEqual(before);
  });

  it('L1: notices the expired holder that only blocks a lower limit ahead', () => {
    const world = worldWith('bc');
    world.openSession('a', 1000);
    world.run(permit('a', 1));
    world.run(permit('b', 1));
    world.nowMs += 2000;
    expect(world.run(permit('c', 2, { wait: false })).kind).toBe('granted');
    expect(holders(world)).toEqual(['b0', 'c1']);
  });

  it("U3: applies the lock's limit to a waiter that was stored without one", () => {
    const world = worldAfter(2, 2, 1);
    const [{ key, value }] = world.store.list('wait/', 1);
    const puts = [{ key, value: value.replace('"permits":1,', '') }];
    world.store.commit({ conditions: [], puts, deletes: [], alive: [], messages: [] }, world.nowMs);
    world.run(release(world, 'a', 'r'));
    expect(holders(world)).toEqual(['b1', 'c0']);
    expect(world.run(permit('c', 1)).kind).toBe('granted');
  });

  it('S5: keeps the first limit of a request whose retry names another', () => {
    const world = worldAfter(1, 1);
    expect(world.run(permit('a', 5))).toMatchObject({ kind: 'granted', grants: [{ slot: 0 }] });
    expect(world.run(permit('b', 5, { inbox: 'another node' })).kind).toBe('queued');
    expect(world.queue('x')).toMatchObject([{ permits: 1, inbox: 'another node' }]);
    world.run(permit('c', 3, { barging: true }));
    world.run(cancel(world, 'b', 'r'));
    expect(world.run(permit('c', 1, { barging: true })).kind).toBe('granted');
    expect(world.lock('x').permits).toBe(3);
  });
});

it.each([
  ['a semaphore', { permits: 3 }, {}],
  ['a lock', {}, { permits: 3 }],
])('S2: a list that queues in the commit that frees %s changes the kind of that name', (_, before, after) => {
  const world = worldWith('abcd');
  world.run(acquire('a', 'r', 'ledger'));
  world.run(acquire('b', 'r', [before]));
  world.runAll([release(world, 'b', 'r'), acquire('c', 'r', [after, 'ledger'])]);
  expect(world.run(acquire('d', 'r', [before])).kind).toBe('shape');
});

import { describe, expect, it, vi } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { Principal } from '../../src/server/principal.ts';
import { World } from '../client/world.ts';

const hang = () => new Promise(() => {});
const ignore = (call) => void call.catch(() => {});

function setup() {
  const world = new World();
  const logged = (name, principal) => {
    const entries = [];
    const log = (entry) => entry.event === 'longWait' && entries.push(JSON.parse(JSON.stringify(entry)));
    return { entries, ...world.process({ log, principal, defaults: { owner: { name } } }) };
  };
  const clock = world.time.clock();
  /** Holds `outer`, and asks for `inner` a moment later. */
  const nest = ({ pawl }, outer, inner, settings = {}) =>
    pawl.withLock(outer, () => sleep(clock, 100).then(() => pawl.withLock(inner, settings, () => 'ran')));
  return { world, logged, nest, a: logged('first'), b: logged('second') };
}

describe('the log entry longWait', () => {
  it('C7: names both sides of a deadlock once, after 30 seconds, and aborts nothing', async () => {
    const { world, nest, a, b } = setup();
    const giveUp = new AbortController();
    const call = nest(a, 'x', 'y');
    ignore(nest(b, 'y', 'x', { signal: giveUp.signal }));
    await world.advance(30_000);
    expect([a.entries, b.entries]).toEqual([[], []]);
    await world.advance(70_000);
    const holder = (lock, name) => [{ lock, token: expect.stringMatching(/^\d+$/), owner: { name } }];
    expect([a.entries, b.entries]).toMatchObject([
      [{ level: 'warn', locks: ['y'], count: 1, holding: ['x'], holders: holder('y', 'second') }],
      [{ level: 'warn', locks: ['x'], count: 1, holding: ['y'], holders: holder('x', 'first') }],
    ]);
    expect(a.entries[0].message).toMatch(/holds "x".*waiting for "y".*held by.*name=second.*deadlock/);
    giveUp.abort();
    expect(await world.settle(call)).toBe('ran');
  });

  it('C7: is not logged for a wait for a permit, whose timeout still names the held lock', async () => {
    const { world, a, b } = setup();
    await world.settle(b.pawl.semaphore('renders', 1).acquire());
    const call = a.pawl.withLock('x', () =>
      a.pawl.semaphore('renders', 1).withPermit({ waitMs: 45_000 }, hang),
    );
    expect((await world.failure(call, 50_000)).message).toContain('was holding "x"');
    expect(a.entries).toEqual([]);
  });

  it('C7: describes each side of a deadlock within one client', async () => {
    const { world, nest, a } = setup();
    ignore(nest(a, 'x', 'y'));
    ignore(nest(a, 'y', 'x'));
    await world.advance(31_000);
    expect(a.entries.map(({ holding, locks }) => `${holding} ${locks}`).sort()).toEqual(['x y', 'y x']);
  });

  it('C7: names every lock that the callbacks hold, and the lock of a list that is held', async () => {
    const { world, nest, a, b } = setup();
    await world.settle(b.pawl.acquire('z'));
    ignore(a.pawl.withLock(['v', 'w'], () => nest(a, 'x', ['y', 'z'])));
    await world.advance(31_000);
    expect(a.entries).toMatchObject([
      { locks: ['y', 'z'], holding: ['x', 'v', 'w'], holders: [{ lock: 'z' }] },
    ]);
    expect(a.entries[0].message).toContain('"z" is held by');
  });

  it('C7: explains that a queued multi-lock request blocks a free lock', async () => {
    const { world, nest, a, b } = setup();
    ignore(nest(a, 'x', 'y'));
    await world.advance(50);
    ignore(b.pawl.acquireAll(['x', 'y']));
    await world.advance(31_000);
    expect(a.entries).toMatchObject([
      { holders: [], message: expect.stringMatching(/Nobody holds "y".*list/) },
    ]);
  });

  it('C7: covers a reentrant call that waits for an earlier one', async () => {
    const { world, a } = setup();
    const reenter = () => a.pawl.withLock('x', { reentrant: true }, hang);
    ignore(a.pawl.withLock('x', () => Promise.all([reenter(), reenter()])));
    await world.advance(31_000);
    expect(a.entries).toMatchObject([
      { locks: ['x'], holding: ['x'], message: expect.stringContaining('Another call of this client') },
    ]);
  });

  it.each([
    ['a call outside any callback', ({ pawl }) => pawl.acquire('y')],
    [
      'a shorter wait',
      ({ pawl }) => pawl.withLock('x', () => pawl.acquire('y', { waitMs: 29_000 }).catch(hang)),
    ],
    [
      'a call whose callback has finished',
      ({ pawl, clock }) => pawl.withLock('x', () => sleep(clock, ignore(pawl.acquire('y')) ?? 1000)),
    ],
  ])('C7: is not written for %s', async (_, call) => {
    const { world, a, b } = setup();
    await world.settle(b.pawl.acquire('y'));
    ignore(call(a));
    await world.advance(60_000);
    expect(a.entries).toEqual([]);
  });

  it('C7: sums up many stuck calls', async () => {
    const { world, nest, a, b } = setup();
    await world.settle(b.pawl.acquire('y'));
    for (let i = 0; i < 50; i += 1) ignore(nest(a, `x${i}`, 'y'));
    await world.advance(45_000);
    expect(a.entries.map(({ count, holders }) => [count, holders.length])).toEqual([
      [1, 1],
      [1, 1],
      [1, 1],
      [47, 1],
    ]);
  });

  it('C7: leaves out the holders if it may not read them, and does not ask again', async () => {
    const { world, logged, nest, b } = setup();
    const principal = new Principal({ name: 'app', permissions: [{ prefix: '', rights: ['acquire'] }] });
    const required = vi.spyOn(principal, 'require');
    const limited = logged('limited', principal);
    await world.settle(b.pawl.acquire('y'));
    for (const outer of ['v', 'w']) ignore(nest(limited, outer, 'y'));
    await world.advance(15_000);
    ignore(nest(limited, 'x', 'y'));
    await world.advance(31_000);
    expect(limited.entries.map(({ holding, holders }) => [holding, holders])).toEqual([
      [['v'], undefined],
      [['w'], undefined],
      [['x'], undefined],
    ]);
    expect(required.mock.calls.filter(([right]) => right === 'read')).toHaveLength(1);
  });

  it('C7: leaves out the holders if the store does not respond', async () => {
    const { world, a, b } = setup();
    await world.settle(b.pawl.acquire('y'));
    ignore(a.pawl.withLock('x', { ttlMs: 600_000 }, () => a.pawl.acquire('y', { ttlMs: 600_000 })));
    await world.advance(29_000);
    a.faults.unreachable = true;
    await world.advance(4000);
    expect(a.entries).toMatchObject([{ locks: ['y'], holding: ['x'] }]);
    expect(a.entries[0]).not.toHaveProperty('holders');
  });
});

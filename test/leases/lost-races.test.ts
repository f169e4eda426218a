import { describe, expect, it } from 'vitest';
import { DistantStore, outcomeOf } from './distant-store.ts';

const ttlMs = 60_000;

/** A client whose commits all lose their races. */
function setup() {
  const store = new DistantStore();
  const client = store.client();
  client.link.losesRaces = true;
  return { store, world: store.world, ...client };
}

describe('a call that keeps losing the race to join a queue', () => {
  it('L2: gets its turn among 60 distant instances that start together', async () => {
    const store = new DistantStore({ roundTripMs: 200 });
    const migrate = ({ pawl }) => outcomeOf(pawl.withLock('migrate', { ttlMs, waitMs: 600_000 }, () => {}));
    const outcomes = await store.world.settle(Promise.all(store.clients(60).map(migrate)));
    expect(new Set(outcomes)).toEqual(new Set(['ran']));
  });

  it.each([600_000, undefined])(
    'keeps trying with a waitMs of %s, and logs why after 10 seconds',
    async (waitMs) => {
      const { world, pawl, link, overloads } = setup();
      const outcome = outcomeOf(pawl.withLock('x', { waitMs }, () => {}));
      await world.advance(9900);
      expect(overloads()).toEqual([]);
      await world.advance(15_000);
      expect(overloads()).toMatchObject([{ locks: ['x'], message: expect.stringContaining('lock server') }]);
      link.losesRaces = false;
      expect(await world.settle(outcome)).toBe('ran');
    },
  );

  it.each([1000, 15_000])('L5: fails after a waitMs of %i, and names the cause', async (waitMs) => {
    const { store, world, pawl } = setup();
    const error = await world.failure(pawl.acquire('x', { waitMs }), waitMs + 1000);
    expect(error).toMatchObject({ code: 'PAWL_ENGINE_UNAVAILABLE' });
    expect(error.message).toContain('too many processes');
    expect(store.nowMs).toBeGreaterThanOrEqual(waitMs);
  });

  it('L5: fails 10 seconds after the store has fallen silent', async () => {
    const { world, pawl, faults } = setup();
    const acquiring = pawl.acquire('x', { ttlMs, waitMs: 600_000 });
    await world.advance(2000);
    faults.onCall = () => ({ kind: 'never' });
    expect((await world.failure(acquiring, 11_000)).message).toContain('did not respond');
  });

  it('gives up if it may not wait', async () => {
    const { world, pawl } = setup();
    expect((await world.failure(pawl.tryAcquire('x'), 10_000)).code).toBe('PAWL_ENGINE_UNAVAILABLE');
  });

  it.each([
    ['an abort', (_, stop) => stop.abort()],
    ['a drain', (pawl) => void pawl.close({ drainMs: 60_000 })],
  ])('S6: stops trying after %s, and leaves nothing in the store', async (_, end) => {
    const { world, pawl, link } = setup();
    const stop = new AbortController();
    const acquiring = pawl.acquire('x', { signal: stop.signal });
    await world.advance(12_000);
    end(pawl, stop);
    await world.failure(acquiring, 5000);
    await world.advance(10_000);
    link.losesRaces = false;
    await world.advance(1000);
    expect(world.store.list('', 10)).toEqual([]);
  });

  it('L1: still has its lock-delay when it gets the lock', async () => {
    const { store, world, pawl, link, faults } = setup();
    const acquiring = pawl.acquire('x', { ttlMs: 2000, lockDelayMs: 4000 });
    await world.advance(12_000);
    link.losesRaces = false;
    await world.settle(acquiring);
    faults.unreachable = true;
    const diedAtMs = store.nowMs;
    await world.settle(store.client().pawl.acquire('x'));
    expect(store.nowMs - diedAtMs).toBeGreaterThan(4000);
  });
});

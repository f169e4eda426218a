import { describe, expect, it } from 'vitest';
import { World } from '../client/world.ts';
import { DistantStore, outcomeOf, times } from './distant-store.ts';

const ttlMs = 600_000;
/** The shortest gap is 100 ms after many lost races, and a call that doesn't wait for it takes a few round trips of 2 ms. */
const PROMPT_MS = 30;

/**
 * A client that holds "x", has just lost many races to join its queue, and has now won one. Its next joins have to wait for a
 * long gap.
 */
async function afterLostRaces({ waiters = 20, prepare = async (_) => {} } = {}) {
  const store = new DistantStore({ world: new World() });
  const { world } = store;
  const [other, client] = store.clients(2);
  const { pawl, link } = client;
  const join = (options = {}) => pawl.withLock('x', { ttlMs, ...options }, () => {});
  const lease = await world.settle(pawl.acquire('x', { ttlMs }));
  const prepared = await prepare({ world, other, lease, ...client });
  for (let i = 0; i < waiters; i += 1) other.pawl.acquire('x', { ttlMs }).catch(() => {});
  await world.advance(50);
  link.losesRaces = true;
  const queued = new Promise((resolve) => pawl.on('queued', resolve));
  join().catch(() => {});
  await world.advance(1000);
  link.losesRaces = false;
  await world.settle(queued);
  link.commits.length = 0;
  const waiting = async () => (await world.settle(other.pawl.inspect('x'))).waiting;
  return { ...client, store, world, lease, join, waiting, prepared };
}

describe('a node that keeps losing races on a long queue', () => {
  it('L2: waits before it joins again, and then commits all joins in one write, in their order', async () => {
    const { world, pawl, link, join, waiting } = await afterLostRaces();
    const places = [];
    pawl.on('queued', ({ requestId, ahead }) => places.push([requestId, ahead]));
    for (let i = 0; i < 100; i += 1) {
      join({ requestId: `r${i}` }).catch(() => {});
      await world.advance(0.5);
    }
    expect(link.commits).toEqual([]);
    await world.advance(300);
    expect([link.commits.length, await waiting()]).toEqual([1, 121]);
    expect(places).toEqual(times(100, (i) => [`r${i}`, 21 + i]));
  });

  it("doesn't wait if the queue has only 15 waiters", async () => {
    const { world, link, join } = await afterLostRaces({ waiters: 14 });
    join().catch(() => {});
    await world.advance(10);
    expect(link.commits).toHaveLength(1);
  });

  describe.each([3, 600])('while %i joins are waiting for the gap', (count) => {
    it.each([
      ['a release', ({ lease }) => lease.release()],
      ['tryAcquire', ({ pawl }) => pawl.tryAcquire('x', { ttlMs })],
      ['a break', ({ pawl, lease }) => pawl.breakLock('x', { token: lease.token, reason: 'stuck' })],
      [
        'the rejection for maxWaiters',
        ({ join }) => expect(join({ maxWaiters: 5 })).rejects.toThrow('waiters'),
      ],
      ['another lock', ({ pawl }) => pawl.withLock('y', { ttlMs }, () => {})],
      [
        'a lock that shares a list with the busy one',
        async ({ pawl, store }) => {
          pawl.acquireAll(['x', 'y'], { ttlMs }).catch(() => {});
          await store.sleep(1);
          await pawl.tryAcquire('y', { ttlMs });
        },
      ],
      [
        'an abort',
        async ({ join, store }) => {
          const stop = new AbortController();
          store.sleep(1).then(() => stop.abort());
          expect(await outcomeOf(join({ signal: stop.signal }))).toBe('PAWL_ACQUIRE_ABORTED');
        },
      ],
    ])('lets %s through', async (_, call) => {
      const node = await afterLostRaces();
      times(count, () => outcomeOf(node.join()));
      // Another lock's commit makes the command queue remember that these joins are blocked.
      await node.world.settle(node.pawl.withLock('free', { ttlMs }, () => {}));
      await node.world.settle(call(node), PROMPT_MS);
    });
  });

  it('lets a release through that arrives together with more joins than one batch takes', async () => {
    const { world, lease, join } = await afterLostRaces();
    times(600, () => outcomeOf(join()));
    await world.settle(lease.release(), 2 * PROMPT_MS);
  });

  it("lets a release through while another lock's commit is slow", async () => {
    const { store, world, pawl, link, lease, join } = await afterLostRaces();
    // With this many commands waiting, the node starts a second commit next to the slow one.
    times(30, () => outcomeOf(join()));
    await world.advance(1);
    link.onCommit = (commit) => {
      link.onCommit = (next) => next();
      return store.sleep(1000).then(commit);
    };
    pawl.withLock('slow', { ttlMs }, () => {}).catch(() => {});
    await world.advance(5);
    await world.settle(lease.release(), PROMPT_MS);
  });

  it('lets a call with a request ID fetch its grant', async () => {
    // The other client holds the lock, and our call is the first waiter.
    const prepare = async ({ world, other, lease, pawl }) => {
      const holding = other.pawl.acquire('x', { ttlMs });
      await world.advance(20);
      await world.settle(lease.release());
      const first = pawl.acquire('x', { ttlMs, requestId: 'r' });
      await world.advance(20);
      return { holder: await holding, first };
    };
    const { world, join, prepared } = await afterLostRaces({ prepare });
    join().catch(() => {});
    await world.settle(Promise.all([prepared.holder.release(), prepared.first]), PROMPT_MS);
  });

  it("retries a release without a backoff, because the others' joins do back off", async () => {
    const { world, link, lease } = await afterLostRaces();
    link.losesRaces = true;
    const releasing = lease.release();
    await world.advance(100);
    link.losesRaces = false;
    await world.settle(releasing);
    expect(link.commits.length).toBeGreaterThan(20);
  });

  it('L5: answers a call with a short waitMs with a timeout, within the grace period', async () => {
    const { world, join, waiting } = await afterLostRaces();
    expect(await world.settle(outcomeOf(join({ waitMs: 10 })), 900)).toBe('PAWL_ACQUIRE_TIMEOUT');
    await world.advance(300);
    expect(await waiting()).toBe(21);
  });

  it('C8: leaves no timer and no waiter behind when its client closes during a gap', async () => {
    const { world, pawl, clock, join, waiting } = await afterLostRaces();
    const outcome = outcomeOf(join());
    await world.advance(5);
    await world.settle(pawl.close(), PROMPT_MS);
    expect([await outcome, clock.pendingTimers, await waiting()]).toEqual(['PAWL_CLOSED', 0, 19]);
  });
});

import { describe, expect, it } from 'vitest';
import { DistantStore, times } from '../leases/distant-store.ts';

const ttlMs = 600_000;

describe('waiters that get no messages, as behind a pooler', () => {
  it.each([
    ['a lock', (pawl, work) => pawl.withLock('x', work)],
    ['a list', (pawl, work) => pawl.withLock(['x', 'y'], work)],
    ['a permit', (pawl, work) => pawl.semaphore('x', 1).withPermit(work)],
    ['a lock with barging', (pawl, work) => pawl.withLock('x', { barging: true }, work)],
  ])('S2: take turns on %s without waiting for the regular poll', async (_, call) => {
    const store = new DistantStore();
    let [running, overlaps] = [0, 0];
    const work = async () => {
      overlaps += running++;
      await store.sleep(5);
      running -= 1;
    };
    const loop = async ({ pawl }) => {
      for (let round = 0; round < 5; round += 1) await call(pawl, work);
    };
    await store.world.settle(Promise.all(store.clients(6, { isPooled: true }).map(loop)), 1900);
    expect(overlaps).toBe(0);
  });

  it('poll quickly again once a long holder has left', async () => {
    const store = new DistantStore();
    const { world } = store;
    const lease = await world.settle(store.client().pawl.acquire('x'));
    const clients = store.clients(4, { isPooled: true });
    const calls = times(20, (i) =>
      store.sleep(10 * i).then(() => clients[i % 4].pawl.withLock('x', () => {})),
    );
    await world.advance(30_000);
    await world.settle(lease.release());
    await world.settle(Promise.all(calls), 8000);
  });

  it('poll quickly if their engine begins to miss messages after they have queued', async () => {
    const store = new DistantStore();
    const { world } = store;
    const lease = await world.settle(store.client().pawl.acquire('x', { ttlMs }));
    const { pawl, link } = store.client();
    const waiting = pawl.acquire('x', { ttlMs });
    await world.advance(100);
    link.isPooled = true;
    // Release just after the next regular poll, so that only a quick poll can find the grant in time.
    for (const { reads } = link; link.reads === reads;) await world.advance(5);
    await world.advance(5);
    await world.settle(lease.release());
    expect(await world.settle(waiting, 200)).toMatchObject({ held: true });
  });

  /** @returns the reads of one waiter behind a holder that stays, in its first 10 seconds and in the next minute */
  async function readsBehindHolder(isPooled: boolean) {
    const store = new DistantStore();
    await store.world.settle(store.client().pawl.acquire('x', { ttlMs }));
    const { pawl, link } = store.client({ isPooled });
    pawl.acquire('x', { ttlMs }).catch(() => {});
    await store.world.advance(10_000);
    const first = link.reads;
    await store.world.advance(60_000);
    return { first, later: link.reads - first };
  }

  it('read no more than others behind a long holder, after a first burst', async () => {
    const [direct, pooled] = [await readsBehindHolder(false), await readsBehindHolder(true)];
    expect(direct.first).toBeLessThan(8);
    expect(pooled.first).toBeLessThan(25);
    expect(pooled.later).toBe(direct.later);
  });

  it('poll at most 200 times a second, however many locks they wait for', async () => {
    const store = new DistantStore({ roundTripMs: 0.1 });
    const [holder, { pawl, link }] = [store.client(), store.client({ isPooled: true })];
    await store.world.settle(Promise.all(times(500, (i) => holder.pawl.acquire(`x${i}`, { ttlMs }))));
    for (let i = 0; i < 500; i += 1) pawl.acquire(`x${i}`, { ttlMs }).catch(() => {});
    await store.world.advance(20);
    link.reads = 0;
    await store.world.advance(500);
    expect(link.reads).toBeGreaterThan(50);
    expect(link.reads).toBeLessThanOrEqual(100);
  });

  it('C8: stop polling when their client closes', async () => {
    const store = new DistantStore();
    await store.world.settle(store.client().pawl.acquire('x', { ttlMs }));
    const { pawl, clock } = store.client({ isPooled: true });
    pawl.acquire('x', { ttlMs }).catch(() => {});
    await store.world.advance(100);
    await store.world.settle(pawl.close());
    expect(clock.pendingTimers).toBe(0);
  });
});

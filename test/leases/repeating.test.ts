import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { RetryIds } from '../../src/leases/sessions/retry-ids.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

describe('an acquire that is retried with the same request ID', () => {
  it('C5, S6: has an unknown outcome until the first attempt is canceled, and then starts afresh', async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    await pawl.acquire('warm', { ttlMs: 60_000 });
    const again = { ttlMs: 60_000, requestId: 'r', waitMs: 700 };
    // The answer to the first call is lost. After that, the store refuses all calls except renewals.
    let answers = 0;
    faults.onCall = (method) => {
      if (method === 'keepAlive') return undefined;
      answers += 1;
      return { kind: answers === 1 ? 'lost' : 'refused' };
    };
    expect(await world.failure(pawl.acquire('x', again))).toMatchObject({ code: 'PAWL_OUTCOME_UNKNOWN' });
    const repeated = await world.failure(pawl.acquire('x', again));
    expect(repeated).toMatchObject({ code: 'PAWL_OUTCOME_UNKNOWN', outcome: 'indefinite' });
    faults.onCall = undefined;
    await world.advance(5000);
    expect(await pawl.inspect('x')).toMatchObject({ holders: [], waiting: 0 });
    expect((await world.settle(pawl.acquire('x', again))).held).toBe(true);
  });

  it('C1: gets a new grant if its lease has expired while the machine slept', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const again = { ttlMs: 1000, requestId: 'r' };
    const { token } = await pawl.acquire('x', again);
    await clock.sleep(2000);
    const lease = await world.settle(pawl.acquire('x', again));
    expect([lease.held, lease.token > token]).toEqual([true, true]);
  });

  it("C5: has an unknown outcome while the store hasn't confirmed the release of its lease", async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    const again = { ttlMs: 60_000, requestId: 'r' };
    const lease = await pawl.acquire('x', again);
    faults.failNext('commit', { delayMs: 2000 });
    const releasing = lease.release();
    expect(await world.failure(pawl.acquire('x', { ...again, waitMs: 100 }))).toMatchObject({
      code: 'PAWL_OUTCOME_UNKNOWN',
    });
    await world.settle(releasing);
  });

  it('S6: leaves the place that the first attempt still has, if it may not wait', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    await a.pawl.acquire('x');
    const again = { ttlMs: 60_000, requestId: 'r' };
    const first = b.pawl.acquire('x', { ...again, waitMs: 500 });
    b.clock.setTimer(490, () => b.faults.failNext('commit', { kind: 'refused' }));
    await world.failure(first);
    expect((await a.pawl.inspect('x')).waiting).toBe(1);
    expect(await world.settle(b.pawl.tryAcquire('x', again), 100)).toBeNull();
    expect((await a.pawl.inspect('x')).waiting).toBe(0);
  });

  it("H1: doesn't run a second callback under the lease of the first", async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const call = () =>
      pawl.withLock('x', { requestId: 'r' }, (lease) => sleep(clock, 100).then(() => lease.state));
    const first = call();
    await world.advance(10);
    expect(await world.failure(call())).toMatchObject({ parameter: 'requestId' });
    expect(await world.settle(first)).toBe('held');
  });

  it('S2: does not get the lock from a late message about the first acquire, which had timed out', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const held = await a.pawl.acquire('x', { ttlMs: 60_000 });
    const timedOut = world.failure(b.pawl.acquire('x', { ttlMs: 60_000, requestId: 'r', waitMs: 500 }));
    await world.advance(100);
    const messages: { inbox: string; text: string }[] = [];
    b.faults.onMessage = (inbox, text) => {
      messages.push({ inbox, text });
      return 0;
    };
    await held.release();
    expect(await timedOut).toMatchObject({ code: 'PAWL_ACQUIRE_TIMEOUT' });
    b.faults.onMessage = undefined;
    const next = await a.pawl.acquire('x', { ttlMs: 60_000 });
    let isGranted = false;
    const again = b.pawl.acquire('x', { ttlMs: 60_000, requestId: 'r' }).finally(() => {
      isGranted = true;
    });
    await world.advance(10);
    expect(messages).toHaveLength(1);
    world.store.commit({ conditions: [], alive: [], puts: [], deletes: [], messages }, world.time.nowMs);
    await world.advance(10);
    expect([next.held, isGranted]).toEqual([true, false]);
    await next.release();
    expect((await world.settle(again)).token).toBeGreaterThan(next.token);
  });

  it('L3: gets the lock promptly if the grant notification overtakes the "queued" response', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const held = await a.pawl.acquire('x', { ttlMs: 60_000 });
    // From this refusal, the client's node learns that the lock is in use.
    await b.pawl.tryAcquire('x', { ttlMs: 60_000 });
    b.faults.failNext('commit', { replyDelayMs: 100 });
    const waiting = b.pawl.acquire('x', { ttlMs: 60_000, requestId: 'r' });
    await world.advance(50);
    await held.release();
    expect((await world.settle(waiting, 200)).held).toBe(true);
  });

  it('S5: finds its lease again after the process was paused for more than half of the TTL', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const lease = await pawl.acquire('x', { ttlMs: 3000, requestId: 'r' });
    clock.stall();
    await world.advance(1800);
    clock.resume();
    const again = await world.settle(pawl.acquire('x', { ttlMs: 3000, requestId: 'r', waitMs: 100 }));
    expect([again.token, again.held]).toEqual([lease.token, true]);
  });
});

describe('a client with its own request ids', () => {
  it('begins new leases in a new session after 1,000 ids, because each renewal reads all ids of a session', async () => {
    const world = new World();
    const { pawl } = world.process();
    const forget = vi.spyOn(RetryIds.prototype, 'forget');
    onTestFinished(() => forget.mockRestore());
    const leader = await pawl.acquire('leader', { ttlMs: 5000 });
    for (let i = 0; i < 1100; i += 1)
      await (await pawl.acquire('x', { ttlMs: 5000, requestId: `job-${i}` })).release();
    const records = world.store.list('req/', 2000);
    const sessions = Map.groupBy(records, ({ key }) => key.split('/')[1]);
    expect([...sessions.values()].map(({ length }) => length).sort()).toEqual([100, 1001]);
    // The leader's lease keeps the full session open, but not the client's memory of its IDs.
    expect(forget).toHaveBeenCalledOnce();
    await world.advance(10_000);
    expect(leader.held).toBe(true);
  });
});

describe('a lease that waited', () => {
  it('C2: begins with nearly its whole TTL, whenever it is granted', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    for (let waitedMs = 1000; waitedMs < 2000; waitedMs += 93) {
      const held = await a.pawl.acquire('x', { ttlMs: 60_000 });
      const waiting = b.pawl.acquire('x', { ttlMs: 2000 });
      await world.advance(waitedMs);
      await held.release();
      const lease = await world.settle(waiting);
      expect(lease.remainingMs).toBeGreaterThan(0.8 * 2000);
      await lease.release();
    }
  });
});

describe('list()', () => {
  it('returns each lock exactly once across several pages', async () => {
    const world = new World();
    const { pawl } = world.process();
    const names = Array.from({ length: 520 }, (_, i) => `lock-${String(i).padStart(3, '0')}`);
    for (let from = 0; from < names.length; from += 52) await pawl.acquireAll(names.slice(from, from + 52));
    const listed: string[] = [];
    for await (const { name } of pawl.list('lock-')) listed.push(name);
    expect(listed).toEqual(names);
  });
});

import { describe, expect, it } from 'vitest';
import { type Process, World } from '../client/world.ts';

const SWEEP_MS = 250;

describe('waiters that give up', () => {
  it('S6: waiters that time out and close leave the queue while the lock is still held', async () => {
    const world = new World();
    const holder = world.process();
    const held = await holder.pawl.acquire('x', { ttlMs: 60_000 });
    const waits = [1, 2, 3].map(async () => {
      const { pawl } = world.process();
      const error = await pawl.acquire('x', { waitMs: 300 }).catch((reason) => reason);
      await pawl.close();
      return error.code;
    });
    await world.advance(400);
    expect(await world.settle(Promise.all(waits), 0)).toEqual(new Array(3).fill('PAWL_ACQUIRE_TIMEOUT'));
    expect((await holder.pawl.inspect('x')).waiting).toBe(0);
    await held.release();
    expect(world.store.size).toBe(0);
  });

  it('S6: an acquire that is aborted while its response is in flight does not block the next one', async () => {
    for (const kind of [undefined, 'lost'] as const) {
      const world = new World();
      const { pawl, faults } = world.process();
      await pawl.acquire('warm');
      const abort = new AbortController();
      faults.failNext('commit', { replyDelayMs: 300, ...(kind === undefined ? {} : { kind }) });
      const aborted = world.failure(pawl.acquire('x', { signal: abort.signal }));
      await world.advance(50);
      abort.abort();
      const second = await world.settle(pawl.acquire('x', { waitMs: 1000 }));
      expect(await aborted).toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
      await world.advance(1000);
      const { holders, waiting } = await pawl.inspect('x');
      expect([holders.map(({ token }) => token), waiting]).toEqual([[second.token], 0]);
    }
  });

  it('S6, L1: session expiry removes an aborted waiter whose cancel never reached the store', async () => {
    for (const aborts of [1, 2]) {
      const world = new World();
      const [a, b, c] = [world.process(), world.process(), world.process()];
      const held = await a.pawl.acquire('x', { ttlMs: 60_000 });
      for (let i = 0; i < aborts; i += 1) {
        const abort = new AbortController();
        b.pawl.acquire('x', { ttlMs: 1000, signal: abort.signal }).catch(() => {});
        await world.advance(20);
        b.faults.onCall = (method) => (method === 'commit' ? { kind: 'never' } : undefined);
        abort.abort();
        await world.advance(5);
      }
      b.faults.unreachable = true;
      const from = world.time.nowMs;
      await held.release();
      await world.settle(c.pawl.acquire('x'));
      expect(world.time.nowMs - from).toBeLessThanOrEqual(1000 + SWEEP_MS);
    }
  });

  it('L2: callers that keep timing out leave no queue entries that delay a patient waiter', async () => {
    const world = new World();
    const holder = world.process();
    const held = await holder.pawl.acquire('x', { ttlMs: 60_000 });
    let stop = false;
    const impatient = [1, 2, 3].map(async () => {
      const { pawl } = world.process();
      while (!stop) await pawl.acquire('x', { ttlMs: 3000, waitMs: 100 }).catch(() => {});
    });
    await world.advance(500);
    const patient = world.process();
    const waiting = patient.pawl.acquire('x', { waitMs: 2000 });
    await world.advance(500);
    stop = true;
    await world.advance(101);
    await held.release();
    const from = world.time.nowMs;
    const lease = await world.settle(waiting);
    expect(world.time.nowMs - from).toBeLessThanOrEqual(150);
    expect(lease.held).toBe(true);
    await Promise.all(impatient);
    expect((await patient.pawl.inspect('x')).waiting).toBe(0);
  });
});

describe('an acquire whose outcome is unknown', () => {
  /** One commit succeeds, but its answer is lost. All later commits fail until the test ends this fault. */
  const lose = async (world: World, { pawl, faults }: Process) => {
    await pawl.acquire('warm', { ttlMs: 5000 });
    let happened = false;
    faults.onCall = (method) => {
      if (method !== 'commit') return undefined;
      if (happened) return { kind: 'refused' };
      happened = true;
      return { kind: 'lost' };
    };
    return world.failure(pawl.acquire('x', { ttlMs: 5000, requestId: 'job-7' }));
  };

  it('C5, S6: gets a lasting lease when it is retried with the same request ID after the outage (docs/reference/locks.md)', async () => {
    for (const awayMs of [0, 10, 500, 2000]) {
      const world = new World();
      const one = world.process();
      expect(await lose(world, one)).toMatchObject({ code: 'PAWL_OUTCOME_UNKNOWN', outcome: 'indefinite' });
      expect((await one.pawl.inspect('x')).holders).toHaveLength(1);
      const again = () => world.settle(one.pawl.acquire('x', { ttlMs: 5000, requestId: 'job-7' }));
      await world.advance(awayMs);
      one.faults.onCall = undefined;
      const lease = await again();
      await world.advance(20_000);
      expect(lease.held).toBe(true);
      expect((await one.pawl.inspect('x')).holders).toMatchObject([{ token: lease.token }]);
      await lease.release();
      expect(await one.pawl.inspect('x')).toMatchObject({ holders: [], waiting: 0 });
    }
  });

  it('C5, L5: fails within waitMs when it is retried during the outage, and its lock is freed when its session expires', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    await lose(world, one);
    const again = one.pawl.acquire('x', { ttlMs: 5000, requestId: 'job-7', waitMs: 300 });
    expect(await world.failure(again, 400)).toMatchObject({ code: 'PAWL_OUTCOME_UNKNOWN' });
    const abort = new AbortController();
    const aborted = one.pawl.acquire('x', { ttlMs: 5000, requestId: 'job-7', signal: abort.signal });
    abort.abort();
    expect(await world.failure(aborted, 50)).toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
    one.faults.unreachable = true;
    const from = world.time.nowMs;
    await world.settle(other.pawl.acquire('x'));
    expect(world.time.nowMs - from).toBeLessThanOrEqual(5000 + SWEEP_MS);
  });
});

describe('wake-ups', () => {
  it('L3: a release that races with joining the queue still wakes the waiter promptly', async () => {
    for (let releaseAt = 0; releaseAt <= 30; releaseAt += 1) {
      for (const [delayMs, replyDelayMs] of [
        [0, 0],
        [7, 9],
        [0, 12],
      ] as const) {
        const world = new World();
        const [a, b] = [world.process(), world.process()];
        b.faults.onCall = (method) =>
          method === 'commit' || method === 'read' ? { delayMs, replyDelayMs } : undefined;
        const held = await a.pawl.acquire('x', { ttlMs: 60_000 });
        const waiting = b.pawl.acquire('x', { ttlMs: 60_000, waitMs: 3000 });
        await world.advance(releaseAt);
        await held.release();
        const from = world.time.nowMs;
        await world.settle(waiting);
        expect(world.time.nowMs - from).toBeLessThanOrEqual(150);
        await world.settle(Promise.all([a.pawl.close(), b.pawl.close()]));
      }
    }
  }, 60_000);

  it('L1: an expired lock passes to the waiter after its TTL, and at most one sweep later', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const from = world.time.nowMs;
    await a.pawl.acquire('x', { ttlMs: 500 });
    a.clock.stall();
    await world.settle(b.pawl.acquire('x', { waitMs: 3000 }));
    expect(world.time.nowMs - from).toBeGreaterThanOrEqual(500);
    expect(world.time.nowMs - from).toBeLessThanOrEqual(500 + SWEEP_MS);
  });
});

describe('permits', () => {
  it('S5: lost acquire responses neither duplicate nor leak permits', async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    await pawl.acquire('warm');
    const pool = pawl.semaphore('pool', 5);
    let most = 0;
    let seen = 0;
    const work = Array.from({ length: 10 }, async () => {
      const permit = await pool.acquire({ ttlMs: 60_000 });
      const { holders } = await pawl.inspect('pool');
      most = Math.max(most, holders.length);
      seen += 1;
      await permit.release();
    });
    faults.failNext('commit', { kind: 'lost' });
    faults.failNext('commit', { kind: 'lost' });
    await world.settle(Promise.all(work));
    expect(faults.onCall).toBeUndefined();
    expect(seen).toBe(10);
    expect(most).toBeLessThanOrEqual(5);
    const all = await Promise.all(Array.from({ length: 5 }, () => pool.tryAcquire()));
    expect(all.every((permit) => permit?.held)).toBe(true);
    expect(await pool.tryAcquire()).toBeNull();
  });

  it('S4: releasing an expired permit does not free another holder’s permit', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const old = await a.pawl.semaphore('pool', 2).acquire({ ttlMs: 300 });
    a.clock.stall();
    await world.advance(300 + SWEEP_MS);
    const pool = b.pawl.semaphore('pool', 2);
    const permits = [await pool.acquire(), await pool.acquire()];
    a.clock.resume();
    expect(await world.failure(old.release())).toMatchObject({ code: 'PAWL_LEASE_LOST' });
    await world.advance(100);
    expect((await b.pawl.inspect('pool')).holders).toHaveLength(2);
    expect(await pool.tryAcquire()).toBeNull();
    await permits[0]?.release();
    expect(await pool.tryAcquire()).not.toBeNull();
    expect(await pool.tryAcquire()).toBeNull();
  });
});

import { describe, expect, it } from 'vitest';
import { requestKey } from '../../src/core/names.ts';
import { World } from '../client/world.ts';

const TTL = 1200;
/** Long enough for the next renewal and for what the client does after it, in ms. */
const RENEWAL = TTL / 3 + 50;

describe('a client and a store that disagree', () => {
  it('S6: the next renewal repeats a release that the store lost', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    const orphans: unknown[] = [];
    one.pawl.on('orphaned', (event) => orphans.push(event.names));
    await one.pawl.acquire('leader', { ttlMs: TTL });
    for (const lose of [false, true]) {
      const lease = await one.pawl.acquire('x', { ttlMs: TTL });
      const before = world.store.snapshot();
      await lease.release();
      if (lose) world.store.loseWritesSince(before);
      await world.advance(RENEWAL);
      expect((await other.pawl.inspect('x')).holders).toEqual([]);
      expect(orphans).toEqual(lose ? [['x']] : []);
    }
  });

  it('S6: the next renewal requeues a waiter that the store lost', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    await other.pawl.acquire('leader', { ttlMs: TTL });
    const held = await one.pawl.acquire('x', { ttlMs: TTL });
    const before = world.store.snapshot();
    const waiting = other.pawl.acquire('x', { ttlMs: TTL });
    await world.advance(10);
    world.store.loseWritesSince(before);
    expect((await one.pawl.inspect('x')).waiting).toBe(0);
    await world.advance(RENEWAL);
    expect((await one.pawl.inspect('x')).waiting).toBe(1);
    await held.release();
    expect((await world.settle(waiting)).held).toBe(true);
  });

  it('S6: a set that has lost one lock releases the others, even if the first attempt fails', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    const leader = await one.pawl.acquire('leader', { ttlMs: TTL });
    const set = await one.pawl.acquireAll(['x', 'y'], { ttlMs: TTL });
    const [held] = world.store.list('lock/x', 1);
    expect(held).toBeDefined();
    // The client must release "y" after it has lost "x". Its first attempt fails.
    one.faults.failNext('commit', { kind: 'refused' });
    await other.pawl.breakLock('x', { token: set.tokens.get('x') ?? 0n, reason: 'test' });
    await world.advance(RENEWAL);
    expect([set.state, leader.state]).toEqual(['lost', 'held']);
    expect((await other.pawl.inspect('y')).holders).toEqual([]);
  });

  it('S2: a lease that the store lost and granted anew is lost, since another may have held the lock meanwhile', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    const held = await one.pawl.acquire('x', { ttlMs: TTL });
    const waiting = other.pawl.acquire('x', { ttlMs: TTL });
    await world.advance(RENEWAL);
    const before = world.store.snapshot();
    await held.release();
    const lease = await world.settle(waiting);
    world.store.loseWritesSince(before);
    // The store lost its last writes, so the first holder has the lock again. It releases the lock, and the same waiter gets it.
    const leader = one.pawl.acquire('leader', { ttlMs: TTL });
    await world.advance(TTL);
    expect((await leader).state).toBe('held');
    expect(lease.state).toBe('lost');
    expect((await one.pawl.inspect('x')).holders).toEqual([]);
  });

  it.each([
    ['one lock', ['x'], {}],
    ['several locks', ['x', 'y'], {}],
    ['a shared lock', ['x'], { mode: 'shared' }],
    ['a lock-delay', ['x'], { lockDelayMs: TTL }],
  ] as const)(
    'C1: a removed holder loses its lease, even if a failover restores its session: %s',
    async (_, names, settings) => {
      const world = new World();
      const [one, other] = [world.process(), world.process()];
      await other.pawl.acquire('leader', { ttlMs: TTL });
      const without = world.store.snapshot();
      const leases = await one.pawl.acquireAll(names, { ttlMs: TTL, ...settings });
      const withSession = world.store.snapshot();
      // The store loses the session just before the other node checks it. That node remembers that the session has ended.
      expect(await other.pawl.tryAcquire('x', { ttlMs: TTL })).toBeNull();
      other.faults.onCall = (method) => {
        if (method !== 'commit') return;
        other.faults.onCall = undefined;
        world.store.loseWritesSince(without);
      };
      await (await other.pawl.acquire('x', { ttlMs: TTL })).release();
      await world.advance(10);
      // A second failover goes to a replica that still has the session.
      world.store.loseWritesSince(withSession);
      await other.pawl.tryAcquire('x', { ttlMs: TTL });
      await world.advance(RENEWAL);
      expect(leases.state).toBe('lost');
      expect((await one.pawl.inspect('y')).holders).toEqual([]);
    },
  );

  it('S2: no lease begins with a grant that the store lost before the session was renewed', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    const held = await one.pawl.acquire('x', { ttlMs: TTL });
    const waiting = other.pawl.acquire('x', { ttlMs: TTL });
    await world.advance(10);
    other.faults.onCall = (method) => (method === 'keepAlive' ? { kind: 'refused' } : undefined);
    await world.advance(0.6 * TTL);
    const before = world.store.snapshot();
    await held.release();
    await world.advance(5);
    world.store.loseWritesSince(before);
    other.faults.onCall = undefined;
    const { token } = await world.settle(waiting);
    expect((await one.pawl.inspect('x')).holders).toMatchObject([{ token }]);
  });

  it('L1: a holder whose record was briefly missing releases its lock', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    await one.pawl.acquire('leader', { ttlMs: TTL });
    const lease = await one.pawl.acquire('x', { ttlMs: TTL });
    const session = world.store.list('req/', 10).find(({ value }) => value.includes('"x"'));
    const records = world.store.snapshot();
    world.store.commit(
      { conditions: [], alive: [], puts: [], deletes: [session?.key ?? requestKey('', '')], messages: [] },
      world.time.nowMs,
    );
    const lost = new Promise((resolve) => lease.signal.addEventListener('abort', resolve));
    await world.settle(lost);
    world.store.loseWritesSince(records);
    await world.settle(other.pawl.acquire('x', { ttlMs: TTL, waitMs: RENEWAL }));
  });

  it('S6: without faults nothing is ever orphaned, however many locks come and go', async () => {
    const world = new World();
    const clients = [world.process(), world.process(), world.process()];
    const orphans: unknown[] = [];
    let busy = clients.length * 8;
    for (const { pawl } of clients) {
      pawl.on('orphaned', (event) => orphans.push(event));
      for (let worker = 0; worker < 8; worker += 1) {
        void (async () => {
          for (let i = 0; i < 60; i += 1) {
            const settings = { ttlMs: TTL, waitMs: i % 5 === 0 ? 20 : undefined };
            const lease = await pawl.acquire(`x${(i + worker) % 6}`, settings).catch(() => undefined);
            await new Promise<void>((resolve) => {
              world.time.clock().setTimer(7 * (worker + 1), resolve);
            });
            await lease?.release();
          }
          busy -= 1;
        })();
      }
    }
    while (busy > 0) await world.advance(50);
    expect(orphans).toEqual([]);
    expect(world.time.nowMs).toBeGreaterThan(5 * TTL);
  });
});

describe('processes that died', () => {
  it('L1: tryAcquire gets a lock whose holder and waiters have all expired', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    await a.pawl.acquire('x', { ttlMs: TTL });
    b.pawl.acquire('x', { ttlMs: TTL }).catch(() => {});
    await world.advance(10);
    for (const { faults } of [a, b]) faults.unreachable = true;
    await world.advance(TTL);
    expect(await world.settle(world.process().pawl.tryAcquire('x'))).not.toBeNull();
  });
});

describe('a lock-delay', () => {
  it('L1: blocks the lock after a loss, but not after a release', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const lease = await a.pawl.acquire('x', { ttlMs: TTL, lockDelayMs: 5000 });
    await lease.release();
    await (await b.pawl.acquire('x', { waitMs: 0 })).release();
    await a.pawl.acquire('x', { ttlMs: TTL, lockDelayMs: 5000 });
    a.faults.unreachable = true;
    const from = world.time.nowMs;
    const waiting = b.pawl.acquire('x');
    await world.advance(TTL + 100);
    expect((await b.pawl.inspect('x')).holders).toMatchObject([{ lockDelay: true }]);
    await world.settle(waiting);
    expect(world.time.nowMs - from).toBeGreaterThanOrEqual(5000);
    expect(world.time.nowMs - from).toBeLessThanOrEqual(TTL + 5000 + 250);
  });

  it('L1: keeps its full length after a retried acquire and a long wait', async () => {
    const world = new World();
    const [a, b, c] = [world.process(), world.process(), world.process()];
    const lease = await a.pawl.acquire('x', { ttlMs: TTL, barging: true });
    b.faults.failNext('commit', { kind: 'lost' });
    // This applies to the first commit, because the last `failNext` comes first. That commit wrongly assumes that the lock is
    // free, so it changes nothing. The answer to the second commit is lost.
    b.faults.failNext('commit', {});
    const waiting = b.pawl.acquire('x', { ttlMs: TTL, lockDelayMs: 5000, barging: true });
    await world.advance(3 * (TTL + 5000));
    await lease.release();
    expect((await world.settle(waiting)).held).toBe(true);
    b.faults.unreachable = true;
    const from = world.time.nowMs;
    await world.settle(c.pawl.acquire('x', { barging: true }));
    expect(world.time.nowMs - from).toBeGreaterThanOrEqual(5000);
  });
});

describe('a renewal', () => {
  it('C2: is not skipped if its timer fires slightly early', async () => {
    const world = new World();
    const { pawl, clock, faults } = world.process();
    const setTimer = clock.setTimer.bind(clock);
    // A timer may fire a little too early, compared with the clock.
    clock.setTimer = (ms, fire) => setTimer(ms * 0.999, fire);
    const lease = await pawl.acquire('x', { ttlMs: TTL });
    faults.calls.clear();
    for (let passed = 0; passed < 10 * TTL; passed += TTL / 4) {
      await world.advance(TTL / 4);
      expect(lease.signal.aborted).toBe(false);
    }
    expect(faults.calls.get('keepAlive')).toBeGreaterThanOrEqual(29);
  });

  it('C2: is sent immediately for a session that was slow to open', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    const held = await one.pawl.acquire('x', { ttlMs: 60_000 });
    other.faults.onCall = (method) => (method === 'openSession' ? { replyDelayMs: TTL * 0.6 } : undefined);
    const waiting = other.pawl.acquire('x', { ttlMs: TTL });
    await world.advance(3 * TTL);
    await held.release();
    expect((await world.settle(waiting)).held).toBe(true);
  });

  it('C3: starts no lease if its response is so late that less than half of the TTL is left', async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    faults.onCall = (method) =>
      method !== 'openSession' && world.time.nowMs < TTL * 0.6 ? { replyDelayMs: TTL * 0.55 } : undefined;
    const lease = await world.settle(pawl.acquire('x', { ttlMs: TTL }));
    expect(lease.remainingMs).toBeGreaterThan(TTL / 2);
  });

  it('C1: a lease that joins an older session begins with nearly its whole TTL', async () => {
    const world = new World();
    const { pawl } = world.process();
    await pawl.acquire('x', { ttlMs: TTL });
    for (let i = 0; i < 20; i += 1) {
      await world.advance(53);
      const lease = await pawl.acquire(`y${i}`, { ttlMs: TTL });
      await world.advance(0);
      expect(lease.remainingMs).toBeGreaterThan(0.8 * TTL);
    }
  });
});

describe('the signal of a lease', () => {
  it('C4: shows the loss right after the event loop was blocked, before any timer fires', async () => {
    for (const ask of [
      (signal: AbortSignal) => signal.aborted,
      (signal: AbortSignal) => expect(() => signal.throwIfAborted()).toThrow('lost'),
    ]) {
      const world = new World();
      const { pawl, clock } = world.process();
      const { signal } = await pawl.acquire('x', { ttlMs: TTL });
      clock.stall();
      await world.advance(2 * TTL);
      expect(ask(signal)).not.toBe(false);
      expect(signal.reason).toMatchObject({ code: 'PAWL_LEASE_LOST' });
    }
  });
});

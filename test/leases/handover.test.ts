import { describe, expect, it } from 'vitest';
import { World } from '../client/world.ts';

const code = (value: string) => expect.objectContaining({ code: value });

describe('a handover with export and resume', () => {
  it('S7: moves the lease to another process, with a higher token', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const lease = await a.pawl.acquire('x', { ttlMs: 2000 });
    const text = await lease.export();
    expect(lease.state).toBe('exported');
    await expect(lease.release()).rejects.toThrow(code('PAWL_NOT_HELD'));
    await world.settle(a.pawl.close());
    const resumed = await b.pawl.resume(text);
    expect(resumed.token).toBeGreaterThan(lease.token);
    await world.advance(10_000);
    expect(resumed.held).toBe(true);
    await expect(b.pawl.resume(text)).rejects.toThrow(code('PAWL_NOT_HELD'));
    await resumed.release();
    expect(world.store.size).toBe(0);
  });

  it('S7: keeps the resource of a permit, so that the fence rejects the token of its exporter', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const leases = [await a.pawl.acquire('lock'), await a.pawl.semaphore('x', 2).acquire()];
    for (const lease of [...leases]) leases.push(await b.pawl.resume(await lease.export()));
    expect(leases.map(({ resource }) => resource)).toEqual([
      'lock',
      'permit 0 of x',
      'lock',
      'permit 0 of x',
    ]);
  });

  it.each(['refused', 'lost'])(
    'C5: repeats an export whose transfer is %s, and stops using the lease meanwhile',
    async (kind) => {
      const world = new World();
      const [a, b] = [world.process(), world.process()];
      const lease = await a.pawl.acquire('x');
      a.faults.failNext('commit', { kind });
      const exporting = lease.export();
      await world.advance(5);
      expect(lease.state).toBe('releasing');
      expect((await b.pawl.resume(await world.settle(exporting))).held).toBe(true);
    },
  );

  it('fails with PAWL_NOT_HELD if the TTL has passed before resume', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const text = await (await a.pawl.acquire('x', { ttlMs: 500 })).export();
    await world.advance(1000);
    await expect(b.pawl.resume(text)).rejects.toThrow(code('PAWL_NOT_HELD'));
    expect((await b.pawl.tryAcquire('x'))?.held).toBe(true);
  });

  it.each([0.2, 0.4, 0.6, 0.8])(
    'C2, C3: yields a healthy lease even if resuming takes %d of the TTL',
    async (part) => {
      const world = new World();
      const [a, b] = [world.process(), world.process()];
      const lease = await a.pawl.acquire('x', { ttlMs: 3000 });
      const text = await lease.export();
      for (const method of ['commit', 'openSession'] as const) {
        const [delayMs, replyDelayMs] = [3000 * part * 0.25, 3000 * part * 0.25];
        b.faults.failNext(method, { delayMs, replyDelayMs });
      }
      const resumed = await world.settle(b.pawl.resume(text));
      expect([resumed.token > lease.token, resumed.state]).toEqual([true, 'held']);
      expect(resumed.remainingMs).toBeGreaterThan(1500);
      await world.advance(10_000);
      expect([resumed.state, resumed.signal.aborted]).toEqual(['held', false]);
      await resumed.release();
      await world.settle(b.pawl.close());
      await world.advance(5000);
      expect(world.store.size).toBe(0);
    },
  );

  it('L1: keeps the lock-delay, even if the lease is resumed just before it expires', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const lease = await a.pawl.acquire('x', { ttlMs: 3000, lockDelayMs: 1000 });
    await world.advance(900);
    const text = await lease.export();
    await world.advance(2900);
    const resumed = await b.pawl.resume(text);
    await world.advance(10_000);
    expect(resumed.held).toBe(true);
    b.faults.unreachable = true;
    await world.advance(3000);
    expect(resumed.state).toBe('lost');
    expect((await a.pawl.inspect('x')).holders).toMatchObject([{ lockDelay: true }]);
  });

  it.each([0.4, 0.9])(
    'C2: keeps the new session alive while the transfer takes %d of the TTL',
    async (part) => {
      const world = new World();
      const [a, b] = [world.process(), world.process()];
      const text = await (await a.pawl.acquire('x', { ttlMs: 3000 })).export();
      b.faults.failNext('commit', { delayMs: 100, replyDelayMs: 3000 * part - 100 });
      const resumed = await world.settle(b.pawl.resume(text));
      await world.advance(10_000);
      expect(resumed.state).toBe('held');
    },
  );

  it('C3: waits for a renewal if the resumed lease would start with less than half of its TTL', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const text = await (await a.pawl.acquire('x', { ttlMs: 3000 })).export();
    b.faults.onCall = (method) => {
      if (method === 'commit') return { replyDelayMs: 1600 };
      return method === 'keepAlive' && world.time.nowMs < 1700 ? { kind: 'refused' } : undefined;
    };
    const resumed = await world.settle(b.pawl.resume(text));
    expect(resumed.remainingMs).toBeGreaterThan(1500);
    await world.advance(10_000);
    expect([resumed.state, resumed.signal.aborted]).toEqual(['held', false]);
  });

  it('C5, S6: fails as lost if the transfer gets no response within the TTL, and frees the lock afterwards', async () => {
    for (const fault of [{ delayMs: 4000 }, { replyDelayMs: 4000 }]) {
      const world = new World();
      const [a, b] = [world.process(), world.process()];
      await world.advance(5000);
      // This second lease needs the session of client b. So the client does not close the session.
      const other = await b.pawl.acquire('y', { ttlMs: 3000 });
      const text = await (await a.pawl.acquire('x', { ttlMs: 3000 })).export();
      b.faults.failNext('commit', fault);
      expect(await world.failure(b.pawl.resume(text), 3100)).toMatchObject({ code: 'PAWL_LEASE_LOST' });
      await world.advance(1500);
      expect((await a.pawl.tryAcquire('x'))?.held).toBe(true);
      expect(other.held).toBe(true);
    }
  });

  it('C5, S6: frees the lock of a failed resume once the engine is available again', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const other = await b.pawl.acquire('y', { ttlMs: 3000 });
    const text = await (await a.pawl.acquire('x', { ttlMs: 3000 })).export();
    let commits = 0;
    b.faults.onCall = (method) => {
      if (method !== 'commit') return undefined;
      commits += 1;
      // The store transfers the lock, but the answer comes too late. After that, the store refuses all writes for a while.
      if (commits === 1) return { kind: 'lost', replyDelayMs: 3500 };
      return world.time.nowMs < 5000 ? { kind: 'refused' } : undefined;
    };
    expect(await world.failure(b.pawl.resume(text))).toMatchObject({ code: 'PAWL_LEASE_LOST' });
    expect(await world.settle(a.pawl.tryAcquire('x'))).toBeNull();
    await world.advance(4000);
    expect((await a.pawl.tryAcquire('x'))?.held).toBe(true);
    expect(other.held).toBe(true);
  });

  it('S6: frees the lock if the new session expires during an outage', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const text = await (await a.pawl.acquire('x', { ttlMs: 2000 })).export();
    // The transfer succeeds, and all later calls get no answer.
    b.faults.onCall = (method) => {
      if (method !== 'commit') return undefined;
      b.faults.onCall = () => ({ kind: 'refused' });
      return { kind: 'lost' };
    };
    expect(await world.failure(b.pawl.resume(text))).toMatchObject({ code: 'PAWL_LEASE_LOST' });
    b.faults.onCall = undefined;
    await world.advance(4000);
    expect((await a.pawl.tryAcquire('x'))?.held).toBe(true);
  });

  it('S6: frees the lock if the client closes during resume', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const text = await (await a.pawl.acquire('x', { ttlMs: 60_000 })).export();
    b.faults.failNext('commit', { replyDelayMs: 1000 });
    const resuming = world.failure(b.pawl.resume(text));
    await world.advance(100);
    await world.settle(b.pawl.close());
    expect(await resuming).toMatchObject({ code: 'PAWL_LEASE_LOST' });
    await world.advance(2000);
    expect((await a.pawl.tryAcquire('x'))?.held).toBe(true);
  });

  it.each(['', 'pawl1.', 'pawl1.e30', 'nonsense', 5, null])(
    'rejects %j as an exported lease',
    async (text) => {
      const { pawl } = new World().process();
      await expect(pawl.resume(text as string)).rejects.toThrow(code('PAWL_INVALID_ARGUMENT'));
    },
  );
});

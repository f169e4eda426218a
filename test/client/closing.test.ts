import { describe, expect, it } from 'vitest';
import type { Lease } from '../../src/leases/lease.ts';
import { majorCollection } from '../support/collections.ts';
import { type Process, World } from './world.ts';

/** Two processes. After a call of `slow`, the store needs 100 ms for each release of the first process. */
function worldWithSlowEnd() {
  const world = new World();
  const [one, other] = [world.process(), world.process()];
  const slow = () => {
    one.faults.onCall = (method) =>
      method === 'endSession' || method === 'commit' ? { delayMs: 100 } : undefined;
  };
  return { world, one, other, slow };
}

/** The holders of these locks, as another process sees them. */
async function holders({ pawl }: Process, ...names: string[]): Promise<bigint[]> {
  const states = await Promise.all(names.map((name) => pawl.inspect(name)));
  return states.flatMap((state) => state.holders.map(({ token }) => token));
}

describe('closing a client or ending a lease', () => {
  it('L1: each of several concurrent `close()` calls resolves only after the locks are free', async () => {
    const { world, one, other, slow } = worldWithSlowEnd();
    const set = await one.pawl.acquireAll(['a', 'b'], { ttlMs: 5000 });
    await one.pawl.acquire('x');
    slow();
    const ends = [one.pawl.close(), one.pawl.close(), one.pawl[Symbol.asyncDispose]()].map(async (end) => {
      await end;
      return holders(other, 'x', 'a', 'b');
    });
    expect(await world.settle(Promise.all(ends))).toEqual([[], [], []]);
    expect(set.state).toBe('released');
    await one.pawl.close();
  });

  it.each([
    ['released by hand', (_one: Process, lease: Lease) => lease.release()],
    ['given back by `close()`', (one: Process) => one.pawl.close()],
  ])(
    'L1: `withLock` and `await using` wait until the lock is free if the lease is already being %s',
    async (_how, end) => {
      const { world, one, other, slow } = worldWithSlowEnd();
      slow();
      const ends: Promise<void>[] = [];
      await world.settle(
        one.pawl.withLock('x', { fenced: true }, (lease) => {
          ends.push(end(one, lease));
          return lease.token;
        }),
      );
      expect(await holders(other, 'x')).toEqual([]);
      await world.settle(Promise.all(ends));

      const again = world.process();
      const set = await again.pawl.acquireAll(['a', 'b']);
      again.faults.onCall = one.faults.onCall;
      ends.push(end(again, set as unknown as Lease));
      await world.settle(set[Symbol.asyncDispose]());
      expect(await holders(other, 'a', 'b')).toEqual([]);
      await world.settle(Promise.all(ends));
    },
  );

  it.each(['never', 'long ago'])(
    'L1: `close()` ends a session that is still opening, and fails its acquire with PAWL_CLOSED (last use: %s)',
    async (last) => {
      const world = new World();
      const { pawl, faults } = world.process();
      if (last !== 'never') await pawl.withLock('x', () => {});
      await world.advance(60_000);
      faults.onCall = (method) => (method === 'openSession' ? { delayMs: 100 } : undefined);
      let outcome: unknown;
      pawl.acquire('x').catch((error) => {
        outcome = error.code;
      });
      await world.settle(pawl.close());
      expect([outcome, world.store.sessionCount]).toEqual(['PAWL_CLOSED', 0]);
    },
  );

  it('L1: `close()` leaves the lock free when an acquire with a lock-delay is in flight', async () => {
    const { world, one, other, slow } = worldWithSlowEnd();
    await (await one.pawl.acquire('x', { ttlMs: 5000 })).release();
    slow();
    const acquiring = world.failure(one.pawl.acquire('x', { ttlMs: 5000, lockDelayMs: 5000 }));
    await world.settle(one.pawl.close());
    expect(await acquiring).toMatchObject({ code: 'PAWL_CLOSED' });
    expect(await holders(other, 'x')).toEqual([]);
  });

  it('L1: `close()` leaves the lock free when a release is in flight', async () => {
    const { world, one, other, slow } = worldWithSlowEnd();
    const lease = await one.pawl.acquire('x');
    slow();
    const releasing = lease.release();
    await world.settle(Promise.all([releasing, one.pawl.close()]));
    expect(await holders(other, 'x')).toEqual([]);
  });
});

describe('`close()` while a callback is running', () => {
  it('C4: makes `withLock` report the loss, because another client can enter', async () => {
    const { world, one, other } = worldWithSlowEnd();
    const working = one.pawl.withLock('x', async () => {
      await one.pawl.close();
      return (await other.pawl.acquire('x')).held;
    });
    expect(await world.failure(working)).toMatchObject({
      code: 'PAWL_LEASE_LOST',
      finished: true,
      value: true,
    });
  });

  it('ends an election with the result of its leader', async () => {
    const { world, one } = worldWithSlowEnd();
    const leading = one.pawl.elect('x', ({ signal }) => one.pawl.close().then(() => signal.reason.code));
    expect(await world.settle(leading)).toBe('PAWL_CLOSED');
  });
});

describe('`close()`', () => {
  it('L1: continues past its timeout as long as the store keeps responding', async () => {
    const { world, one, other } = worldWithSlowEnd();
    const names = Array.from({ length: 800 }, (_, i) => `n${i}`);
    await world.settle(Promise.all(names.map((name) => one.pawl.acquire(name, { ttlMs: 3_600_000 }))));
    const failures = [];
    one.pawl.on('closeFailed', (event) => failures.push(event));
    one.faults.onCall = (method) => (method === 'commit' ? { delayMs: 2000 } : undefined);
    await world.settle(one.pawl.close());
    expect(world.time.nowMs).toBeGreaterThan(5000);
    expect([await holders(other, ...names), failures]).toEqual([[], []]);
  });

  it.each([
    ['refuses', { kind: 'refused' }],
    ['is silent', { delayMs: 60_000 }],
  ])(
    'L5: emits closeFailed with its locks within 5 s and leaves no timer if the store %s',
    async (_how, fault) => {
      const { world, one } = worldWithSlowEnd();
      await one.pawl.acquire('x', { ttlMs: 60_000 });
      const lease = await one.pawl.acquire('y', { ttlMs: 60_000 });
      const failures = [];
      one.pawl.on('closeFailed', (event) => failures.push(event));
      one.faults.onCall = () => fault;
      const releasing = lease.release().catch((error) => error.code);
      await world.settle(one.pawl.close(), 5100);
      expect(failures).toMatchObject([
        { names: ['x', 'y'], ttlMs: 60_000, error: { code: 'PAWL_ENGINE_UNAVAILABLE' } },
      ]);
      expect(await releasing).toBe('PAWL_OUTCOME_UNKNOWN');
      expect(one.clock.pendingTimers).toBe(0);
    },
  );
});

it('a timer started in a `withLock` callback does not keep the lease in memory', async () => {
  const { pawl } = new World().process();
  let timer: NodeJS.Timeout | undefined;
  const idle = () => {};
  const lease = await pawl.withLock('x', (held) => {
    timer = setInterval(idle, 60_000);
    return new WeakRef(held);
  });
  await new Promise((resolve) => setTimeout(resolve, 0));
  majorCollection();
  clearInterval(timer);
  expect(lease.deref()).toBeUndefined();
});

describe('a callback that never returns', () => {
  it('leaves no timer after `close()`, which rejects its waiting nested calls', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const forever = () => new Promise(() => {});
    let waiting: Promise<unknown> | undefined;
    void pawl.elect('leader', forever);
    const watching = Array.fromAsync(pawl.watch('x', { everyMs: 60_000 })).catch((error) => error.code);
    void pawl.withLock('x', () => {
      void pawl.withLock('x', { reentrant: true }, forever);
      waiting = pawl.withLock('x', { reentrant: true }, forever).catch((error) => error.code);
      return forever();
    });
    await world.advance(10);
    await world.settle(pawl.close());
    expect([await waiting, await watching]).toEqual(['PAWL_NOT_HELD', 'PAWL_CLOSED']);
    expect(clock.pendingTimers).toBe(0);
  });
});

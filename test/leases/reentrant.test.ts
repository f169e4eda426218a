import { describe, expect, it } from 'vitest';
import type { Lease } from '../../src/leases/lease.ts';
import { type Process, World } from '../client/world.ts';
import { lazyQuery } from './lazy-query.ts';

const reentrant = true;

function pause({ clock }: Process, ms: number): Promise<void> {
  return new Promise((resolve) => void clock.setTimer(ms, resolve));
}

describe('reentrant calls that share a lease', () => {
  it('S2: run one at a time, in call order, when started concurrently', async () => {
    const world = new World();
    const one = world.process();
    const ran: number[] = [];
    let counter = 0;
    const add = (i: number) => async () => {
      ran.push(i);
      const read = counter;
      await pause(one, 10);
      counter = read + 1;
    };
    await world.settle(
      one.pawl.withLock('x', () =>
        Promise.all([0, 1, 2, 3, 4].map((i) => one.pawl.withLock('x', { reentrant }, add(i)))),
      ),
    );
    expect([counter, ran]).toEqual([5, [0, 1, 2, 3, 4]]);
  });

  it.each(['outer', 'inner'])('C4: report a list as lost when its %s lock is lost', async (lost) => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    const check = async (leases) => {
      await other.pawl.breakLock(lost, { token: leases.tokens.get(lost), reason: 'test' });
      await pause(one, 60_000);
      expect([leases.held, leases.remainingMs, leases.signal.aborted]).toEqual([false, 0, true]);
      expect(() => leases.assertHeld()).toThrow(lost);
    };
    // The calls fail because of the loss, which would hide a failed assertion.
    const checked = Promise.withResolvers();
    const nested = () =>
      one.pawl.withLock(['outer', 'inner'], { reentrant }, (leases) =>
        check(leases).then(checked.resolve, checked.reject),
      );
    await Promise.all([world.failure(one.pawl.withLock('outer', nested), 600_000), checked.promise]);
  });

  it('S2: finish before the lock is released, even if nobody awaits them', async () => {
    const world = new World();
    const [one, other] = [world.process(), world.process()];
    const log: string[] = [];
    const outer = one.pawl.withLock('x', () => {
      void one.pawl.withLock('x', { reentrant }, async (lease) => {
        // The outer work does not await its nested call. This nested call is not awaited either.
        void one.pawl.withLock('x', { reentrant }, async () => {
          await pause(one, 500);
          log.push(`innermost, held: ${lease.held}`);
        });
        await pause(one, 100);
        log.push(`inner, held: ${lease.held}`);
      });
    });
    const next = other.pawl.withLock('x', () => log.push('next'));
    await world.settle(Promise.all([outer, next]));
    expect(log).toEqual(['inner, held: true', 'innermost, held: true', 'next']);
  });

  it('S2: calls inside them share the lease too, to any depth, and no two branches run at once', async () => {
    const world = new World();
    const one = world.process();
    const tokens = new Set<bigint>();
    const inside: string[] = [];
    const branch = async (path: string): Promise<void> => {
      await one.pawl.withLock('x', { reentrant }, async ({ token }) => {
        tokens.add(token);
        // All calls that run now must surround this call. So their paths are the beginning of its path.
        for (const other of inside) expect(path.startsWith(other)).toBe(true);
        inside.push(path);
        await pause(one, 3);
        if (path.length < 4) await Promise.all(['a', 'b', 'c'].map((name) => branch(path + name)));
        await pause(one, 3);
        expect(inside.pop()).toBe(path);
      });
    };
    await world.settle(branch('-'));
    expect(tokens.size).toBe(1);
  });

  it('L1: do not block the next call or the release when one throws', async () => {
    const world = new World();
    const one = world.process();
    const failing = () => Promise.reject(new Error('mine'));
    const results = await world.settle(
      one.pawl.withLock('x', () =>
        Promise.allSettled([
          one.pawl.withLock('x', { reentrant }, failing),
          one.pawl.withLock('x', { reentrant }, () => 'done'),
        ]),
      ),
    );
    expect(results).toMatchObject([{ reason: { message: 'mine' } }, { value: 'done' }]);
    expect(world.store.size).toBe(0);
  });

  it('S2: a call made after the outer callback has ended gets its own lease', async () => {
    const world = new World();
    const one = world.process();
    let late: Promise<Lease> | undefined;
    const outer = await world.settle(
      one.pawl.withLock('x', (lease) => {
        late = pause(one, 100).then(() => one.pawl.withLock('x', { reentrant }, (own) => own));
        return lease;
      }),
    );
    const own = await world.settle(late ?? Promise.reject(new Error('never made')));
    expect(outer.state).toBe('released');
    expect(own.token).toBeGreaterThan(outer.token);
  });

  it('S2: a call made while the outer call only waits for its nested calls gets its own lease', async () => {
    const world = new World();
    const one = world.process();
    const tokens: bigint[] = [];
    const note = async (lease: Lease) => {
      await pause(one, 100);
      expect(lease.held).toBe(true);
      tokens.push(lease.token);
    };
    let second: Promise<void> | undefined;
    await world.settle(
      one.pawl.withLock('x', () => {
        void one.pawl.withLock('x', { reentrant }, note);
        second = pause(one, 50).then(() => one.pawl.withLock('x', { reentrant }, note));
      }),
    );
    await world.settle(second ?? Promise.reject(new Error('never made')));
    expect(tokens).toHaveLength(2);
    expect(tokens[1]).toBeGreaterThan(tokens[0] ?? 0n);
  });

  it('C3, C4: do not start once the lease is lost or at risk, and reject with that error', async () => {
    for (const [silentMs, code] of [
      [400, 'PAWL_LEASE_AT_RISK'],
      [1000, 'PAWL_LEASE_LOST'],
    ] as const) {
      const world = new World();
      const one = world.process();
      let begun = 0;
      const inner = () => {
        begun += 1;
        return pause(one, silentMs);
      };
      const codes: unknown[] = [];
      const call = () =>
        one.pawl.withLock('x', { reentrant }, inner).catch((error) => void codes.push(error.code));
      const outer = one.pawl.withLock('x', { ttlMs: 600 }, async () => {
        const early = [call(), call()];
        one.faults.unreachable = true;
        await pause(one, silentMs);
        await Promise.all([...early, call()]);
      });
      await world.advance(silentMs + 10);
      one.faults.unreachable = false;
      await world.settle(outer.catch(() => {}));
      expect(begun).toBe(1);
      // The first nested call ran, so it fails only if the lease was lost. The other two did not run, so they always fail.
      expect(codes).toEqual(Array(code === 'PAWL_LEASE_LOST' ? 3 : 2).fill(code));
    }
  });

  it('respect `waitMs` and `signal` while they wait for their turn', async () => {
    const world = new World();
    const one = world.process();
    const stop = new AbortController();
    const never = () => {
      throw new Error('It must not run.');
    };
    const outer = one.pawl.withLock('x', () => {
      const settings = [
        { waitMs: 0 },
        { waitMs: 50 },
        { signal: stop.signal },
        { signal: AbortSignal.abort() },
      ];
      return Promise.allSettled([
        one.pawl.withLock('x', { reentrant, waitMs: 0 }, () => pause(one, 200)),
        ...settings.map((each) => one.pawl.withLock('x', { reentrant, ...each }, never)),
        one.pawl.withLock('x', { reentrant, waitMs: 300 }, () => 'done'),
      ]);
    });
    await world.advance(100);
    stop.abort('enough');
    const results = await world.settle(outer);
    expect(results.map((each) => (each.status === 'fulfilled' ? each.value : each.reason.code))).toEqual([
      undefined,
      'PAWL_HELD',
      'PAWL_ACQUIRE_TIMEOUT',
      'PAWL_ACQUIRE_ABORTED',
      'PAWL_ACQUIRE_ABORTED',
      'done',
    ]);
  });

  it('S2: cannot upgrade a shared lock or a permit to an exclusive lock', async () => {
    const world = new World();
    const { pawl } = world.process();
    const refused = expect.objectContaining({ code: 'PAWL_REENTRANT_ACQUIRE' });
    const inner = () => pawl.withLock('x', { reentrant }, () => 'in');
    const shared = () => pawl.withLock('x', { reentrant, mode: 'shared' }, () => 'in');
    const permit = (permits: number) => () =>
      pawl.semaphore('x', permits).withPermit({ reentrant }, () => 'in');
    await expect(pawl.withLock('x', { mode: 'shared' }, inner)).rejects.toThrow(refused);
    expect(await pawl.withLock('x', { mode: 'shared' }, shared)).toBe('in');
    expect(await pawl.withLock('x', shared)).toBe('in');
    await expect(pawl.semaphore('x', 2).withPermit({}, inner)).rejects.toThrow(refused);
    await expect(pawl.withLock('x', permit(2))).rejects.toThrow(refused);
    expect(await pawl.semaphore('x', 2).withPermit({}, permit(2))).toBe('in');
  });
});

describe('the async context of a callback', () => {
  it('H1: a nested call that has waited for its turn can try the lock again', async () => {
    const world = new World();
    const { pawl } = world.process();
    const nested = () =>
      pawl.withLock('x', { reentrant }, () => pawl.tryWithLock('x', { reentrant }, () => {}));
    const results = await world.settle(pawl.withLock('x', () => Promise.all([nested(), nested(), nested()])));
    expect(results.map(({ ran }) => ran)).toEqual([true, true, true]);
  });

  it.each([
    ['a work', (_, work) => work()],
    ['a read', (pawl, read) => pawl.singleFlight('y', { read, compute: () => 'computed' })],
  ])('H1: includes the lazy query that %s returns', async (_, call) => {
    const world = new World();
    const { pawl } = world.process();
    const query = lazyQuery(() => pawl.withLock('x', { reentrant }, () => 'nested'));
    expect(await world.settle(pawl.withLock('x', () => call(pawl, () => query)))).toBe('nested');
  });
});

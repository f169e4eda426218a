import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

const hang = () => new Promise(() => {});
const MAX_HOLD_ERROR = {
  code: 'PAWL_LEASE_LOST',
  outcome: 'indefinite',
  message: expect.stringContaining('maxHoldMs'),
};

/** When `pawl` gets the lock `x`, in ms from now. */
async function freeAfter(world: World, { pawl, clock }): Promise<number> {
  const fromMs = clock.monotonicMs();
  return world.settle(pawl.withLock('x', () => clock.monotonicMs() - fromMs));
}

describe('maxHoldMs', () => {
  const maxHoldMs = 2500;

  it('C7: names the earlier cause if the lease of a hanging callback was already lost', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const ended = a.pawl.withLock('x', { maxHoldMs }, hang).catch((error) => error);
    await world.advance(500);
    const [{ token }] = (await world.settle(b.pawl.inspect('x'))).holders;
    await world.settle(b.pawl.breakLock('x', { token, reason: 'it hangs' }));
    const { message } = await world.settle(ended);
    expect(message).toMatch(/was broken.*it hangs.*stopped waiting.*maxHoldMs/);
  });

  it.each([
    ['withLock', (pawl, work) => pawl.withLock('x', { maxHoldMs }, work)],
    ['withLock, fenced', (pawl, work) => pawl.withLock('x', { maxHoldMs, fenced: true }, work)],
    ['withLock with a list', (pawl, work) => pawl.withLock(['y', 'x'], { maxHoldMs }, work)],
    ['tryWithLock', (pawl, work) => pawl.tryWithLock('x', { maxHoldMs }, work)],
    ['oncePer', (pawl, work) => pawl.oncePer('x', { exactly: 1 }, work, { maxHoldMs })],
    ['elect', (pawl, work) => pawl.elect('x', { maxHoldMs }, work)],
    [
      'a nested call',
      (pawl, work) =>
        pawl.withLock('x', () => pawl.withLock('x', { maxHoldMs, reentrant: true }, work).catch(hang)),
    ],
    [
      'a call with a nested call that nobody awaits',
      (pawl, work) =>
        pawl.withLock(
          'x',
          { maxHoldMs },
          () => void pawl.withLock('x', { reentrant: true }, work).catch(() => {}),
        ),
    ],
  ])('L1: ends the hold of %s although the callback hangs (docs/client.md)', async (_, call) => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    let signal: AbortSignal | undefined;
    const work = (lease) => {
      signal = lease.signal;
      return hang();
    };
    const ended = call(a.pawl, work).catch((error) => error);
    await world.advance(0);
    expect(await freeAfter(world, b)).toBe(maxHoldMs);
    expect(await world.settle(ended)).toMatchObject(MAX_HOLD_ERROR);
    expect(signal?.reason).toMatchObject(MAX_HOLD_ERROR);
    expect((await a.pawl.inspect('y')).holders).toEqual([]);
  });

  it('counts from the grant, caps remainingMs, and does not affect other leases', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const other = await world.settle(b.pawl.acquire('other'));
    void a.pawl.semaphore('x', 1).withPermit(() => sleep(a.clock, 5000));
    await world.advance(0);
    const acquiring = b.pawl.semaphore('x', 1).acquire({ maxHoldMs: 1000 });
    await world.advance(5999);
    const lease = await acquiring;
    expect([lease.state, lease.remainingMs]).toEqual(['held', 1]);
    await world.advance(1);
    expect([lease.state, other.state]).toEqual(['lost', 'held']);
    await expect(lease.release()).rejects.toMatchObject(MAX_HOLD_ERROR);
  });

  it('has no later effect if the callback finishes in time, even for a nested call', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const work = async (lease) => {
      await pawl.withLock('x', { reentrant: true, maxHoldMs: 10 }, () => {});
      await sleep(clock, 100);
      return lease;
    };
    const lease = await world.settle(pawl.withLock('x', { maxHoldMs: 200 }, work));
    await world.advance(1000);
    expect([lease.state, lease.signal.aborted]).toEqual(['released', false]);
  });

  it.each([500, 5000])(
    'keeps the lock blocked for a lockDelayMs of %i after the limit',
    async (lockDelayMs) => {
      const world = new World();
      const [a, b] = [world.process(), world.process()];
      a.pawl.withLock('x', { ttlMs: 1000, maxHoldMs: 700, lockDelayMs }, hang).catch(() => {});
      await world.advance(0);
      expect(await freeAfter(world, b)).toBe(700 + lockDelayMs);
    },
  );

  it.each([
    ['openSession', 'refused'],
    ['commit', 'refused'],
    ['commit', 'lost'],
  ])(
    'L1: keeps the lock-delay, and then frees the lock, if the next %s after the limit is %s',
    async (method, kind) => {
      const world = new World();
      const [a, b] = [world.process(), world.process()];
      // The other lease keeps the session alive, so that the lock can't become free by expiring.
      await a.pawl.acquire('other');
      await a.pawl.acquire('x', { maxHoldMs: 700, lockDelayMs: 2000 });
      a.faults.failNext(method, { kind });
      expect(await freeAfter(world, b)).toBe(2700);
    },
  );

  it('starts a lock-delay that inspect shows and that preemption cannot shorten', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const fromMs = b.clock.monotonicMs();
    a.pawl.withLock('x', { maxHoldMs: 700, lockDelayMs: 5000 }, hang).catch(() => {});
    await world.advance(1000);
    expect((await world.settle(b.pawl.inspect('x'))).holders).toMatchObject([{ lockDelay: true }]);
    const preempting = b.pawl.withLock('x', { preemptAfterMs: 300 }, () => b.clock.monotonicMs() - fromMs);
    expect(await world.settle(preempting)).toBe(5700);
  });

  it('L1: keeps the lock-delay if the caller then closes its client', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    a.pawl
      .withLock('x', { ttlMs: 1000, maxHoldMs: 700, lockDelayMs: 3000 }, hang)
      .catch(() => a.pawl.close());
    await world.advance(0);
    const ms = await freeAfter(world, b);
    expect(ms).toBeGreaterThanOrEqual(3700);
    expect(ms).toBeLessThanOrEqual(4700 + b.pawl.guarantees.sweepMs);
  });

  it.each([0, 500])(
    'C8: leaves nothing for a drain to wait for, with a lockDelayMs of %i',
    async (lockDelayMs) => {
      const world = new World();
      const { pawl } = world.process();
      await pawl.acquire('x', { maxHoldMs: 100, lockDelayMs });
      await world.advance(1000);
      await expect(world.settle(pawl.close({ drainMs: 5000 }), 100)).resolves.toBeUndefined();
    },
  );

  it('C4: blocks the writes of a paused process before its timer has fired, even with fenced: true', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const db = new DatabaseSync(':memory:');
    const go = Promise.withResolvers();
    let wrote: Promise<unknown> | undefined;
    const ended = pawl.withLock('x', { maxHoldMs: 100, fenced: true }, async (lease) => {
      await go.promise;
      wrote = lease.transaction(db, () => db.exec('CREATE TABLE late (n)')).catch((error) => error.code);
    });
    await world.advance(0);
    clock.stall();
    await world.advance(200);
    go.resolve();
    expect(await world.failure(ended)).toMatchObject(MAX_HOLD_ERROR);
    clock.resume();
    expect(await wrote).toBe('PAWL_LEASE_LOST');
  });

  it('C4: shows the loss right after the event loop was blocked, before its timer has fired', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const lease = await pawl.acquire('x', { maxHoldMs: 100 });
    clock.stall();
    await world.advance(200);
    expect(() => lease.assertHeld()).toThrow(expect.objectContaining(MAX_HOLD_ERROR));
  });

  it('C8: leaves no timer behind once the lease is released', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    await (await pawl.acquire('x', { maxHoldMs })).release();
    await world.settle(pawl.close());
    expect(clock.pendingTimers).toBe(0);
  });

  it.each([
    ['lost in an outage', ({ faults }) => Object.assign(faults, { unreachable: true })],
    ['ended by close()', ({ pawl }) => pawl.close()],
  ])('rejects a hung call even if the lease was already %s', async (_, endLease) => {
    const world = new World();
    const own = world.process();
    const ended = own.pawl.withLock('x', { ttlMs: 600, maxHoldMs: 2000 }, () => {
      endLease(own);
      return hang();
    });
    expect(await world.failure(ended, 3000)).toMatchObject(MAX_HOLD_ERROR);
  });

  it('J1: leaves the tick of a job with takeOver open', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    a.pawl.oncePer('x', { exactly: 1 }, hang, { takeOver: true, maxHoldMs: 100 }).catch(() => {});
    await world.advance(0);
    expect(
      await world.settle(b.pawl.oncePer('x', { exactly: 1 }, () => {}, { takeOver: true })),
    ).toMatchObject({
      ran: true,
    });
  });

  it('H1: of a partly nested list also ends the outer lease, although the list’s own lease ends first', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    // Time passes while code runs.
    const [monotonicMs, passed] = [clock.monotonicMs.bind(clock), { ms: 0 }];
    clock.monotonicMs = () => monotonicMs() + ++passed.ms;
    const outer = pawl.withLock('x', async () => {
      await pawl.withLock(['x', 'y'], { reentrant: true, maxHoldMs: 500 }, hang).catch(() => {});
      await pawl.withLock('x', { reentrant: true }, () => {});
    });
    expect(await world.failure(outer)).toMatchObject(MAX_HOLD_ERROR);
  });

  it('still applies after export and resume', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const lease = await a.pawl.acquire('x', { maxHoldMs: 1000, lockDelayMs: 500 });
    await world.advance(400);
    await b.pawl.resume(await lease.export());
    expect(await freeAfter(world, a)).toBe(1100);
  });

  it.each([0, -1, 1.5, '1s', null, Number.NaN])('rejects %s', async (maxHoldMs) => {
    const { pawl } = new World().process();
    await expect(pawl.acquire('x', { maxHoldMs })).rejects.toMatchObject({ parameter: 'maxHoldMs' });
  });
});

import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';
import { lazyQuery } from './lazy-query.ts';

const hang = () => new Promise(() => {});
const LOST = { code: 'PAWL_LEASE_LOST' };

function setup() {
  const world = new World();
  const entries = [];
  const [{ pawl, clock }, other] = [
    world.process({ log: (entry) => entries.push(entry) }),
    world.process().pawl,
  ];
  const isHeld = async (name = 'x') => (await world.settle(other.inspect(name))).holders.length > 0;
  const wait = (ms: number) => sleep(clock, ms);
  return { world, pawl, other, isHeld, wait, entries };
}

describe('waitUntil', () => {
  it('H2: lets withLock return immediately, and holds the lock until all promises settle, including ones added later', async () => {
    const { world, pawl, isHeld, wait } = setup();
    const { released } = await world.settle(
      pawl.withLock('x', (lease) => lease.waitUntil(wait(20_000).then(() => lease.waitUntil(wait(1000))))),
      10,
    );
    await world.advance(20_500);
    expect(await isHeld()).toBe(true);
    expect([await world.settle(released, 600), await isHeld()]).toEqual([undefined, false]);
  });

  it('H2: keeps the lock until the promise settles, even if the callback throws', async () => {
    const { world, pawl, isHeld, wait } = setup();
    const failing = pawl.withLock(
      'x',
      (lease) => lease.waitUntil(wait(1000)) && Promise.reject(new Error('mine')),
    );
    expect([(await world.failure(failing, 10)).message, await isHeld()]).toEqual(['mine', true]);
    await world.advance(1000);
    expect(await isHeld()).toBe(false);
  });

  it('C6, J1: a promise that rejects is logged, and fails the run of a job', async () => {
    const { world, pawl, wait, entries } = setup();
    const work = (lease) => lease.waitUntil(wait(100).then(() => Promise.reject(new Error('mine'))));
    const { value } = await world.settle(pawl.oncePer('x', { exactly: 1 }, work, { takeOver: true }));
    await world.settle(value.released);
    expect((await world.settle(pawl.inspect('x'))).job.lastRun).toMatchObject({
      outcome: 'failed',
      error: 'Error: mine',
    });
    expect(entries).toMatchObject([{ event: 'waitUntilFailed', message: expect.stringContaining('mine') }]);
  });

  it.each([
    ['maxHoldMs', { maxHoldMs: 500 }, () => {}],
    ['preemption', {}, ({ other }) => other.withLock('x', { preemptAfterMs: 500 }, () => {})],
    ['close({ drainMs: 0 })', {}, ({ pawl }) => pawl.close({ drainMs: 0 })],
  ])('L1: %s ends the hold of a promise that hangs', async (_, settings, end) => {
    const all = setup();
    const { released } = await all.world.settle(
      all.pawl.withLock('x', settings, (lease) => lease.waitUntil(hang())),
    );
    await all.world.settle(Promise.all([end(all), released]), 1000);
    expect(await all.isHeld()).toBe(false);
  });

  it('H1: in a nested call delays its siblings, but not the calls that the promise itself makes', async () => {
    const { world, pawl, wait } = setup();
    const order = [];
    const nested = (work, reentrant = true) => pawl.withLock('x', { reentrant }, work);
    const later = async () => {
      await wait(5000);
      await nested(() => order.push('own'));
      await nested(() => {}, false).catch(({ code }) => order.push(code));
    };
    const outer = pawl.withLock('x', async () => {
      await nested((lease) => lease.waitUntil(later()));
      await nested(() => order.push('sibling'));
    });
    await world.settle(outer);
    expect(order).toEqual(['own', 'PAWL_REENTRANT_ACQUIRE', 'sibling']);
  });

  it('H2: keeps each lock of a list that is partly nested', async () => {
    const { world, pawl, isHeld, wait } = setup();
    const inner = () =>
      pawl.withLock(['x', 'y'], { reentrant: true }, (leases) => leases.waitUntil(wait(1000)));
    const { released } = await world.settle(pawl.withLock('x', inner), 50);
    expect([await isHeld('x'), await isHeld('y')]).toEqual([true, true]);
    await world.settle(released);
    expect([await isHeld('x'), await isHeld('y')]).toEqual([false, false]);
  });

  it('keeps an acquired lease past `await using`, and rejects a released lease or a non-promise', async () => {
    const { world, pawl, isHeld, wait } = setup();
    const route = async () => {
      await using lease = await pawl.acquire('x');
      expect(() => lease.waitUntil(() => {})).toThrow(expect.objectContaining({ parameter: 'promise' }));
      return { lease, ...lease.waitUntil(wait(1000)) };
    };
    const { lease, released } = await world.settle(route());
    expect(await isHeld()).toBe(true);
    await world.settle(released);
    expect(() => lease.waitUntil(wait(1))).toThrow(expect.objectContaining({ code: 'PAWL_NOT_HELD' }));
  });
});

describe('extendHold', () => {
  it('H4: lets a callback run until it stops extending its limit (docs/client.md)', async () => {
    const { world, pawl, wait } = setup();
    const stalls = pawl.withLock('x', { maxHoldMs: 500 }, async (lease) => {
      for (let step = 0; step < 10; step += 1) await wait(400).then(() => lease.extendHold(500));
      await hang();
    });
    expect(await world.failure(stalls)).toMatchObject({
      ...LOST,
      message: expect.stringContaining('extendHold'),
    });
    expect(Math.round(world.time.nowMs / 100)).toBe(45);
  });

  it('H4: in a nested call, moves the outer limit later, but never closer', async () => {
    const { world, pawl, wait } = setup();
    const extending = (ms, forMs) =>
      pawl.withLock('x', { reentrant: true }, (lease) => wait(lease.extendHold(ms) ?? forMs));
    const outer = pawl.withLock('x', { maxHoldMs: 2000 }, async (lease) => {
      await extending(100, 50);
      await wait(1000);
      await extending(5000, 3000);
      return lease.remainingMs;
    });
    expect(await world.settle(outer)).toBe(2000);
  });

  it('C6: throws once the lease has ended, which stops a loop that has no other check', async () => {
    const { world, pawl, other, wait } = setup();
    let steps = 0;
    const looping = pawl.withLock('x', async (lease) => {
      for (; steps < 40; steps += 1) {
        if (steps === 3) await other.breakLock('x', { token: lease.token, reason: 'a test' });
        await wait(500);
        lease.extendHold(1000);
      }
    });
    expect([await world.failure(looping), steps]).toMatchObject([LOST, 3]);
    const released = await world.settle(pawl.withLock('y', (lease) => lease));
    expect(() => released.extendHold(1000)).toThrow(expect.objectContaining({ code: 'PAWL_NOT_HELD' }));
  });

  it('sets and lifts the limit of an acquired lease, and throws once that is lost', async () => {
    const { world, pawl } = setup();
    const lease = await world.settle(pawl.acquire('x', { maxHoldMs: 100 }));
    expect(() => lease.extendHold()).toThrow('needs the new time limit');
    for (const wrong of [0, 1.5, '1s']) expect(() => lease.extendHold(wrong)).toThrow('ms must be');
    lease.extendHold(Infinity);
    await world.advance(20_000);
    lease.extendHold(100);
    await world.advance(100);
    expect(() => lease.extendHold(100)).toThrow(expect.objectContaining(LOST));
  });
});

describe('the promise of waitUntil', () => {
  it('J1: fails the run of a job, even if it rejects before the callback returns', async () => {
    const { world, pawl, wait } = setup();
    const work = async (lease) => {
      lease.waitUntil(Promise.reject(new Error('mine')));
      await wait(10);
    };
    expect(await world.settle(pawl.oncePer('x', { exactly: 1 }, work, { takeOver: true }))).toMatchObject({
      ran: true,
    });
    expect((await pawl.inspect('x')).job.lastRun).toMatchObject({ outcome: 'failed' });
  });

  it('can be a lazy query, which runs once for a list of several leases', async () => {
    const { world, pawl } = setup();
    let runs = 0;
    const query = lazyQuery(() => ++runs);
    const nested = () => pawl.withLock(['x', 'y'], { reentrant: true }, (leases) => leases.waitUntil(query));
    await world.settle((await world.settle(pawl.withLock('x', nested))).released);
    expect(runs).toBe(1);
  });
});

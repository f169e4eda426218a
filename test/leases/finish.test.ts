import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { Principal } from '../../src/server/principal.ts';
import { World } from '../client/world.ts';

const aborted = (signal: AbortSignal) =>
  new Promise((resolve) => (signal.aborted ? resolve(0) : signal.addEventListener('abort', resolve)));
const asked = (...leases) => leases.map(({ finishRequested }) => finishRequested.aborted);

function twoProcesses() {
  const world = new World();
  return { world, a: world.process(), b: world.process() };
}

describe('requestFinish', () => {
  it('reaches the holder at once, whose lease stays valid; the next holder is not asked', async () => {
    const { world, a, b } = twoProcesses();
    const lease = await a.pawl.acquire('x');
    const next = b.pawl.acquire('x');
    expect(await b.pawl.requestFinish('x')).toBe(1);
    await world.advance(0);
    expect(lease.finishRequested.reason).toMatchObject({ name: 'AbortError' });
    expect((await b.pawl.inspect('x')).holders).toMatchObject([
      { token: lease.token, finishRequested: true },
    ]);
    await world.advance(30_000);
    expect([lease.state, lease.signal.aborted]).toEqual(['held', false]);
    expect(await lease.transaction(new DatabaseSync(':memory:'), () => 'saved')).toBe('saved');
    await lease.release();
    await world.advance(30_000);
    expect(asked(await next)).toEqual([false]);
    await (await next).release();
    expect(await b.pawl.requestFinish('x')).toBe(0);
    expect(world.store.size).toBe(0);
  });

  it('arrives with the next renewal if its notification and the commit’s response are both lost', async () => {
    const { world, a, b } = twoProcesses();
    a.faults.onMessage = () => 0;
    const lease = await a.pawl.acquire('x', { ttlMs: 3000 });
    b.faults.failNext('commit', { kind: 'lost' });
    expect(await world.settle(b.pawl.requestFinish('x'))).toBe(1);
    expect(asked(lease)).toEqual([false]);
    await world.advance(1000);
    expect(asked(lease)).toEqual([true]);
  });

  it('asks all holders by default, or only the one that matches a token and slot', async () => {
    const { world, a, b } = twoProcesses();
    const [one, other, third] = await Promise.all(
      [1, 2, 3].map(() => a.pawl.acquire('x', { mode: 'shared' })),
    );
    expect(await b.pawl.requestFinish('x', { token: one.token + 1000n })).toBe(0);
    expect(await b.pawl.requestFinish('x', { token: other.token, slot: other.slot })).toBe(1);
    await world.advance(0);
    expect(asked(one, other, third)).toEqual([false, true, false]);
    expect(await b.pawl.requestFinish('x')).toBe(3);
    await world.advance(0);
    expect(asked(one, other, third)).toEqual([true, true, true]);
  });

  it('reaches a holder whose grant is still on its way, a set of locks, and an exported lease', async () => {
    const { world, a, b } = twoProcesses();
    a.faults.failNext('commit', { replyDelayMs: 100 });
    const acquiring = a.pawl.acquireAll(['x', 'y']);
    await world.advance(50);
    await b.pawl.requestFinish('y');
    await world.advance(50);
    expect(asked(await acquiring)).toEqual([true]);
    const lease = await a.pawl.acquire('z');
    await b.pawl.requestFinish('z');
    const resumed = await b.pawl.resume(await lease.export());
    await world.advance(4000);
    expect(asked(resumed)).toEqual([true]);
  });

  it('rejects an invalid name, token or slot, and an unknown option', async () => {
    const { pawl } = new World().process();
    await expect(pawl.requestFinish('')).rejects.toMatchObject({ parameter: 'name' });
    for (const [parameter, value] of Object.entries({ token: 1, slot: -1, reason: 'x' }))
      await expect(pawl.requestFinish('x', { [parameter]: value })).rejects.toMatchObject({ parameter });
  });
});

describe('preemptAfterMs', () => {
  it('S2, L2: asks each holder in turn to finish, so that only the newest caller runs to completion', async () => {
    const world = new World();
    const log: string[] = [];
    const runs = [];
    for (const who of [1, 2, 3, 4]) {
      const { pawl, clock } = world.process();
      const work = async (lease) => {
        log.push(`${who} begins`);
        await Promise.race([aborted(lease.finishRequested), sleep(clock, 60_000)]);
        await sleep(clock, 400);
        log.push(`${who} ${lease.finishRequested.aborted ? 'saves' : 'completes'}`);
      };
      runs.push(pawl.withLock('chat', { preemptAfterMs: 500 }, work));
      await world.advance(1);
    }
    await world.advance(2500);
    expect(log.join()).toBe('1 begins,1 saves,2 begins,2 saves,3 begins,3 saves,4 begins');
    await world.settle(Promise.all(runs), 70_000);
    expect(log.at(-1)).toBe('4 completes');
  });

  it('breaks a holder that does not leave, after exactly that time', async () => {
    const { world, a, b } = twoProcesses();
    const stubborn = await a.pawl.acquire('x');
    const next = b.pawl.acquire('x', { preemptAfterMs: 1234 });
    await world.advance(1233);
    expect([stubborn.state, ...asked(stubborn)]).toEqual(['held', true]);
    await world.advance(1);
    expect(stubborn.signal.reason.message).toContain('preempted it after 1234 ms');
    expect(asked(await next)).toEqual([false]);
  });

  it('stops preempting and polling once its acquire has timed out', async () => {
    const { world, a, b } = twoProcesses();
    const holder = await a.pawl.acquire('x');
    const error = await world.failure(b.pawl.acquire('x', { preemptAfterMs: 1000, waitMs: 500 }));
    expect(error.code).toBe('PAWL_ACQUIRE_TIMEOUT');
    const reads = b.faults.calls.get('read');
    await world.advance(5000);
    expect([holder.state, b.faults.calls.get('read')]).toEqual(['held', reads]);
  });

  it('still preempts the holder after a store outage', async () => {
    const { world, a, b } = twoProcesses();
    await a.pawl.acquire('x');
    const next = b.pawl.acquire('x', { preemptAfterMs: 500 });
    await world.advance(100);
    b.faults.unreachable = true;
    await world.advance(1000);
    b.faults.unreachable = false;
    expect((await world.settle(next, 1000)).held).toBe(true);
  });

  it('C5, S6: fails and leaves the queue if it may not ask the holder to finish', async () => {
    const { world, a } = twoProcesses();
    const principal = new Principal({ name: 'app', permissions: [{ prefix: '', rights: ['acquire'] }] });
    const holder = await a.pawl.acquire('x');
    const error = await world.failure(
      world.process({ principal }).pawl.acquire('x', { preemptAfterMs: 100 }),
      1000,
    );
    expect([error.code, holder.state, (await a.pawl.inspect('x')).waiting]).toEqual([
      'PAWL_FORBIDDEN',
      'held',
      0,
    ]);
  });

  it('asks only the holders that block it to finish', async () => {
    const { world, a, b } = twoProcesses();
    const permits = [];
    for (let i = 0; i < 3; i += 1) permits.push(await a.pawl.semaphore('s', 3).acquire());
    const [reader, writer] = [await a.pawl.acquire('r', { mode: 'shared' }), await a.pawl.acquire('w')];
    const settings = { preemptAfterMs: 100 };
    const waits = [1, 2].map(() => b.pawl.semaphore('s', 3).acquire(settings));
    const set = b.pawl.acquireAll([{ name: 'r', mode: 'shared' }, 'w'], settings);
    const leases = await world.settle(Promise.all([...waits, set]));
    await world.advance(1000);
    expect(asked(...permits, reader, writer)).toEqual([true, true, false, false, true]);
    expect(asked(...leases)).toEqual([false, false, false]);
  });

  it('is rejected by tryAcquire, tryWithLock, elect and oncePer, and if it is negative', async () => {
    const { pawl } = new World().process();
    const settings = { preemptAfterMs: 100 };
    for (const call of [
      () => pawl.tryAcquire('x', settings),
      () => pawl.tryWithLock('x', settings, () => {}),
      () => pawl.elect('x', settings, () => {}),
      () => pawl.oncePer('x', { exactly: 1 }, () => {}, settings),
      () => pawl.acquire('x', { preemptAfterMs: -1 }),
    ])
      await expect(call()).rejects.toMatchObject({ parameter: 'preemptAfterMs' });
  });
});

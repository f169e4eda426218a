import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import { memoryEngine } from '../../src/testing/index.ts';
import { World } from '../client/world.ts';

const never = () => expect.unreachable();

/** One process holds the lock `x`, and has `waiters` more calls in its queue. */
async function queueOf(waiters: number, acquire = (pawl) => pawl.acquire('x')) {
  const world = new World();
  const other = world.process();
  const lease = await acquire(other.pawl);
  for (let i = 0; i < waiters; i += 1) acquire(other.pawl).catch(() => {});
  await world.advance(1);
  return { world, other, lease, waiting: async () => (await other.pawl.inspect('x')).waiting };
}

describe('L6: the maxWaiters option of a call', () => {
  it.each([
    ['acquire', (pawl, options) => pawl.acquire('x', options)],
    ['a shared acquire', (pawl, options) => pawl.acquire('x', { ...options, mode: 'shared' })],
    ['withLock', (pawl, options) => pawl.withLock('x', options, never)],
    ['tryWithLock with a wait', (pawl, options) => pawl.tryWithLock('x', { ...options, waitMs: 500 }, never)],
    ['a list', (pawl, options) => pawl.withLock(['free', 'x'], options, never)],
    ['transaction', (pawl, options) => pawl.transaction('x', options, new DatabaseSync(':memory:'), never)],
  ])('makes %s fail immediately, without changing a record', async (_, call) => {
    const { world } = await queueOf(3);
    const engine = memoryEngine({ store: world.store, clock: world.time.clock() });
    const before = await engine.list('', 100);
    await expect(call(world.process().pawl, { maxWaiters: 2 })).rejects.toMatchObject({
      code: 'PAWL_QUEUE_FULL',
      lock: 'x',
      limit: 2,
      outcome: 'definite',
      message: expect.stringMatching(/has at least 2 waiters.*hold the lock for less time/),
    });
    expect(await engine.list('', 100)).toEqual(before);
    await engine.close();
  });

  it('applies to a semaphore', async () => {
    const { world } = await queueOf(2, (pawl) => pawl.semaphore('x', 2).acquire());
    const semaphore = world.process().pawl.semaphore('x', 2);
    for (const call of [
      () => semaphore.acquire({ maxWaiters: 1 }),
      () => semaphore.withPermit({ maxWaiters: 1 }, never),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'PAWL_QUEUE_FULL' });
  });

  it('admits exactly that many of the concurrent calls of several processes, and limits no other call', async () => {
    const { world, lease, waiting } = await queueOf(0);
    const clients = [world.process(), world.process(), world.process()];
    const calls = Array.from({ length: 12 }, (_, i) =>
      clients[i % 3].pawl.withLock('x', { maxWaiters: 5 }, () => 'ran').catch(({ code }) => code),
    );
    await world.advance(100);
    expect(await waiting()).toBe(5);
    calls.push(clients[0].pawl.withLock('x', () => 'ran'));
    await world.advance(100);
    await lease.release();
    expect((await world.settle(Promise.all(calls))).sort()).toEqual([
      ...Array(7).fill('PAWL_QUEUE_FULL'),
      ...Array(6).fill('ran'),
    ]);
  });

  it.each([
    [2, 9],
    [9, 2],
  ])(
    "uses the lower limit if the call's is %i, and the client's or server's is %i",
    async (ofCall, ofNode) => {
      const { pawl } = (await queueOf(2)).world.process({ maxWaiters: ofNode });
      await expect(pawl.acquire('x', { maxWaiters: ofCall })).rejects.toMatchObject({ limit: 2 });
    },
  );

  it('S5: keeps the place of a request that is retried after it has filled the queue', async () => {
    const { world, lease, waiting } = await queueOf(0);
    const { pawl, faults } = world.process();
    await pawl.tryAcquire('x');
    faults.failNext('commit', { kind: 'lost' });
    const acquiring = pawl.acquire('x', { maxWaiters: 1 });
    await world.advance(5000);
    expect(await waiting()).toBe(1);
    await lease.release();
    expect((await world.settle(acquiring)).held).toBe(true);
  });

  it('has no effect on a call that does not wait', async () => {
    const { pawl } = (await queueOf(2)).world.process();
    expect(await pawl.tryAcquire('x', { maxWaiters: 1 })).toBeNull();
  });

  it('L1: takes a lock whose holder and 40 waiters have died', async () => {
    const { world, other } = await queueOf(40);
    other.faults.unreachable = true;
    await world.advance(11_000);
    const { pawl, faults } = world.process();
    faults.onCall = (method) => (method === 'watchEndings' ? { kind: 'refused' } : undefined);
    expect((await world.settle(pawl.acquire('x', { maxWaiters: 1 }))).held).toBe(true);
  });

  it.each([0, -1, 1.5, Number.NaN, Number.POSITIVE_INFINITY, '5', null])(
    'rejects the value %s',
    async (maxWaiters) => {
      await expect(new World().process().pawl.acquire('x', { maxWaiters })).rejects.toMatchObject({
        code: 'PAWL_INVALID_ARGUMENT',
        parameter: 'maxWaiters',
      });
    },
  );

  it.each([
    ['defaults', (_, defaults) => new World().process({ defaults })],
    ['oncePer', (pawl, options) => pawl.oncePer('x', { exactly: 1 }, never, options)],
    ['elect', (pawl, options) => pawl.elect('x', options, never)],
    ['singleFlight', (pawl, options) => pawl.singleFlight('x', { read: never, compute: never, ...options })],
    ['spread', (pawl, options) => pawl.spread('x', { shards: ['a'], ...options }, never)],
  ])('is unknown to %s', async (_, call) => {
    await expect(async () => call(new World().process().pawl, { maxWaiters: 1 })).rejects.toMatchObject({
      code: 'PAWL_UNKNOWN_OPTION',
      parameter: 'maxWaiters',
    });
  });

  it('is not suggested for maxWait, which is a duration in other libraries', async () => {
    await expect(new World().process().pawl.acquire('x', { maxWait: 5000 })).rejects.toThrow(
      'did you mean waitMs?',
    );
  });
});

import { describe, expect, it } from 'vitest';
import type { TickResult } from '../../src/index.ts';
import type { Clock } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

const code = (value: string) => expect.objectContaining({ code: value });
const DONE = { ran: false, because: 'done' };
const BUSY = { ran: false, because: 'busy' };

/** Work that takes `ms` and records its start. */
function work(clock: Clock, ms: number, starts: string[] = [], name = '') {
  return () => {
    starts.push(name);
    return new Promise<string>((resolve) => void clock.setTimer(ms, () => resolve(name)));
  };
}

describe('oncePer', () => {
  it('waits at most waitMs in total, even if it loses its place in the queue', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    await world.settle(a.pawl.acquire('job'));
    const settings = { takeOver: true, ttlMs: 600, waitMs: 5000 };
    const result = b.pawl
      .oncePer('job', { exactly: new Date(1000) }, () => {}, settings)
      .catch((error) => error.code);
    await world.advance(10);
    b.faults.onCall = (method) => (method === 'keepAlive' ? { kind: 'never' } : undefined);
    await world.advance(590);
    b.faults.onCall = undefined;
    expect(await world.settle(result)).toEqual(BUSY);
    expect(b.faults.calls.get('openSession')).toBe(2);
    expect(world.time.nowMs).toBeGreaterThanOrEqual(5000);
    expect(world.time.nowMs).toBeLessThan(5400);
  });

  it('J1: runs a tick on one instance and returns its result, while the others skip it, even hours later', async () => {
    const world = new World();
    const replicas = [world.process(), world.process(), world.process()];
    const starts: string[] = [];
    const results: Promise<TickResult<string>>[] = [];
    for (const [i, { pawl, clock }] of replicas.entries()) {
      results.push(pawl.oncePer('job', { exactly: 60_000 }, work(clock, 500, starts, `r${i}`)));
      // The second replica asks while the first one works. The third replica asks long after the work has finished.
      await world.advance(i === 0 ? 100 : 7_200_000);
    }
    const [first, ...others] = await world.settle(Promise.all(results));
    expect(first).toEqual({ ran: true, value: 'r0' });
    expect(others).toEqual([DONE, DONE]);
    expect(starts).toEqual(['r0']);
    // The job has finished the tick (the scheduled time) 60,000. The tick 0 is older, so it does not run either. The tick 120,000
    // is new.
    const [late] = replicas.map(({ pawl }) => pawl);
    expect(await late?.oncePer('job', { exactly: new Date(60_000) }, () => {})).toEqual(DONE);
    expect(await late?.oncePer('job', { exactly: 0 }, () => {})).toEqual({ ...DONE, laterTickMs: 60_000 });
    expect(await late?.oncePer('job', { exactly: 120_000 }, () => 'next')).toEqual({
      ran: true,
      value: 'next',
    });
    expect(await late?.inspect('job')).toMatchObject({ holders: [], doneTickMs: 120_000 });
    const all = { ttlMs: 9000, waitMs: 5, takeOver: false, owner: {}, lockDelayMs: 0, fenced: true };
    expect(await late?.oncePer('job', { exactly: 180_000 }, () => 'all', all)).toEqual({
      ran: true,
      value: 'all',
    });
  });

  it('J1: does not rerun a tick whose instance failed or lost its connection', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const failing = a.pawl.oncePer('job', { exactly: 1 }, () => Promise.reject(new Error('mine')));
    expect(await world.failure(failing)).toMatchObject({ message: 'mine' });
    expect(await b.pawl.oncePer('job', { exactly: 1 }, () => {})).toEqual(DONE);
    const lost = a.pawl.oncePer('job', { exactly: 2 }, work(a.clock, 30_000), { ttlMs: 1000 });
    await world.advance(10);
    a.faults.unreachable = true;
    await world.advance(2000);
    expect(await b.pawl.oncePer('job', { exactly: 2 }, () => {})).toEqual(DONE);
    expect(await world.failure(lost)).toMatchObject({ code: 'PAWL_LEASE_LOST' });
  });

  it('never overlaps two runs: a tick that arrives during a run is skipped, or waits up to waitMs', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const long = a.pawl.oncePer('job', { exactly: 1 }, work(a.clock, 3000));
    await world.advance(10);
    expect(await world.settle(b.pawl.oncePer('job', { exactly: 2 }, () => {}))).toEqual(BUSY);
    expect(await world.settle(b.pawl.oncePer('job', { exactly: 2 }, () => {}, { waitMs: 500 }))).toEqual(
      BUSY,
    );
    const waiting = b.pawl.oncePer('job', { exactly: 2 }, () => 'later', { waitMs: 60_000 });
    expect(await world.settle(waiting)).toEqual({ ran: true, value: 'later' });
    expect(await long).toMatchObject({ ran: true });
  });

  it('J1: with takeOver the others wait, and run the tick only if the first fails or dies (docs/reference/schedulers.md)', async () => {
    const world = new World();
    const [a, b, c] = [world.process(), world.process(), world.process()];
    const starts: string[] = [];
    const options = { takeOver: true, ttlMs: 1000 };
    const run = async (each: typeof a, tick: number, name: string, ms = 100) => {
      const result = each.pawl.oncePer('job', { exactly: tick }, work(each.clock, ms, starts, name), options);
      await world.advance(10);
      return { result };
    };
    const [first, second, third] = [await run(a, 1, 'a'), await run(b, 1, 'b'), await run(c, 1, 'c')];
    expect(await world.settle(first.result)).toEqual({ ran: true, value: 'a' });
    expect(await world.settle(Promise.all([second.result, third.result]))).toEqual([DONE, DONE]);

    // The work of replica a fails, and replica b loses its connection. So replica c runs the tick.
    const failing = a.pawl.oncePer('job', { exactly: 2 }, () => Promise.reject(new Error('mine')), options);
    const failure = world.failure(failing);
    const [cutOff, last] = [await run(b, 2, 'b', 30_000), await run(c, 2, 'c')];
    expect(await failure).toMatchObject({ message: 'mine' });
    await world.advance(100);
    b.faults.unreachable = true;
    expect(await world.settle(last.result)).toEqual({ ran: true, value: 'c' });
    expect(await world.failure(cutOff.result)).toMatchObject({ code: 'PAWL_LEASE_LOST' });
    expect(starts).toEqual(['a', 'b', 'c']);
  });

  it('J1: with takeOver, requeues an instance that lost its place in the queue', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const options = { takeOver: true, ttlMs: 1000 };
    const first = a.pawl.oncePer('job', { exactly: 1 }, work(a.clock, 60_000), options);
    const failed = world.failure(first);
    await world.advance(10);
    const second = b.pawl.oncePer('job', { exactly: 1 }, () => 'b', options);
    await world.advance(10);
    // The sessions of both replicas end, as if both had been stopped for too long. Only replica b can still reach the store.
    a.faults.unreachable = true;
    for (const { key } of world.store.list('req/', 10)) world.store.endSession(key.split('/')[1] ?? '');
    expect(await world.settle(second)).toEqual({ ran: true, value: 'b' });
    expect(await failed).toMatchObject({ code: 'PAWL_LEASE_LOST' });
  });

  it('fails without running the job if the store is unreachable', async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    faults.unreachable = true;
    const work = () => expect.unreachable();
    expect(await world.failure(pawl.oncePer('job', { exactly: 1 }, work))).toMatchObject({
      code: 'PAWL_ENGINE_UNAVAILABLE',
    });
  });

  it('rejects an invalid tick, callback, option or name, and a call nested in its own lock', async () => {
    const { pawl } = new World().process();
    const refused = code('PAWL_INVALID_ARGUMENT');
    const bad: unknown[] = [new Date('never'), -1, 0.5, '5', undefined, Number.NaN];
    for (const tick of bad)
      await expect(pawl.oncePer('job', tick as number, () => {})).rejects.toThrow(/^tick must be/);
    await expect(pawl.oncePer('job', { exactly: 1 }, 5 as never)).rejects.toThrow(refused);
    await expect(pawl.oncePer('job', { exactly: 1 }, () => {}, null as never)).rejects.toThrow(refused);
    await expect(pawl.oncePer('job', { exactly: 1 }, () => {}, { takeOver: 1 as never })).rejects.toThrow(
      /^takeOver/,
    );
    await expect(pawl.oncePer('', { exactly: 1 }, () => {})).rejects.toThrow(/^name/);
    await pawl.withLock('job', async () => {
      await expect(pawl.oncePer('job', { exactly: 1 }, () => {})).rejects.toThrow(
        code('PAWL_REENTRANT_ACQUIRE'),
      );
    });
  });
});

describe('a waiter that gives up while it is granted a tick', () => {
  it.each(['aborts', 'is closed'])('J1: leaves the tick to the next waiter, if it %s', async (how) => {
    const world = new World();
    const [a, b, c] = [world.process(), world.process(), world.process()];
    const mayEnd = Promise.withResolvers<void>();
    const first = a.pawl.oncePer('job', { exactly: 1000 }, () => mayEnd.promise);
    await world.advance(10);
    const stop = new AbortController();
    const ofB = b.pawl
      .oncePer('job', { exactly: 2000 }, () => 'b', { waitMs: 15_000, signal: stop.signal })
      .catch((error) => error.code);
    await world.advance(10);
    const ofC = c.pawl.oncePer('job', { exactly: 2000 }, () => 'c', { waitMs: 15_000 });
    await world.advance(10);
    // What b sends reaches the store after the grant.
    b.faults.onCall = () => ({ delayMs: 50 });
    if (how === 'aborts') stop.abort();
    else void b.pawl.close();
    mayEnd.resolve();
    await first;
    expect(await world.settle(Promise.all([ofB, ofC]))).toEqual([
      how === 'aborts' ? 'PAWL_ACQUIRE_ABORTED' : 'PAWL_CLOSED',
      { ran: true, value: 'c' },
    ]);
    expect(await a.pawl.oncePer('job', { exactly: 2000 }, () => 'a')).toEqual({
      ran: false,
      because: 'done',
    });
  });

  it('J1: does not give up the tick if its client closes after the job has begun', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const closed = a.pawl.oncePer('job', { exactly: 1000 }, () => void a.pawl.close());
    expect(await world.failure(closed)).toMatchObject({ code: 'PAWL_LEASE_LOST', finished: true });
    expect(await b.pawl.oncePer('job', { exactly: 1000 }, () => 'b')).toEqual({
      ran: false,
      because: 'done',
    });
  });
});

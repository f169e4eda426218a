import { describe, expect, it } from 'vitest';
import { pause, sleep } from '../../src/runtime/clock.ts';
import { World } from './world.ts';

const hang = () => new Promise(() => {});
const codeOf = (call) => call.catch((error) => error.code);

function setup() {
  const world = new World();
  const entries = [];
  const [{ pawl, clock, faults }, other] = [
    world.process({ log: (entry) => entries.push(entry) }),
    world.process().pawl,
  ];
  const until = (signal) => pause(clock, 1e9, signal);
  return { world, pawl, faults, other, entries, until, wait: (ms: number) => sleep(clock, ms) };
}

describe('close({ drainMs })', () => {
  it.each([
    ['a work', (pawl, work) => pawl.withLock('x', work)],
    ['a job', (pawl, work) => pawl.oncePer('x', { exactly: 1 }, work)],
    ['a promise', (pawl, work) => pawl.withLock('x', (lease) => lease.waitUntil(work(lease)))],
    [
      'an acquired lease',
      (pawl, work) => pawl.acquire('x').then((lease) => work(lease).then(() => lease.release())),
    ],
    ['a shard', (pawl, work) => pawl.spread('g', { shards: ['x'], finishMs: 60_000 }, work)],
    [
      'a flight that its caller has left',
      (pawl, compute, signal) => codeOf(pawl.singleFlight('x', { read: () => null, compute, signal })),
    ],
  ])('C8: asks %s to finish, and renews its lease until it has', async (what, call) => {
    const { world, pawl, other, entries, until, wait } = setup();
    const leave = new AbortController();
    let end: string | undefined;
    const work = async (lease) => {
      await until(lease.finishRequested);
      await wait(25_000);
      // Pawl cannot tell which code belongs to an acquired lease.
      end = what === 'an acquired lease' ? lease.state : await pawl.withLock('inner', () => lease.state);
    };
    const running = call(pawl, work, leave.signal);
    await world.advance(500);
    leave.abort();
    await world.settle(Promise.all([pawl.close({ drainMs: 60_000 }), running]), 25_100);
    expect([end, entries, await world.settle(Array.fromAsync(other.list('g/')))]).toEqual(['held', [], []]);
  });

  it('C8: rejects new and waiting calls, except those made by a running callback', async () => {
    const { world, pawl, other } = setup();
    const lease = await world.settle(other.acquire('busy'));
    const flight = { read: () => null, compute: () => 1 };
    const waiters = [
      pawl.acquire('busy'),
      pawl.singleFlight('busy', flight),
      pawl.elect('busy', () => {}),
    ].map(codeOf);
    const work = pawl.withLock('x', () => pawl.withLock('busy', () => 'got it'));
    await world.advance(100);
    const closing = pawl.close({ drainMs: 5000 });
    const late = [pawl.tryAcquire('y'), pawl.singleFlight('y', flight), pawl.inspect('y')].map(codeOf);
    expect(await world.settle(Promise.all([...waiters, ...late]), 100)).toEqual([
      ...['PAWL_CLOSED', 'PAWL_CLOSED', 'PAWL_ACQUIRE_ABORTED'],
      ...late.map(() => 'PAWL_CLOSED'),
    ]);
    expect((await world.settle(Promise.all([work, lease.release(), closing]), 200))[0]).toBe('got it');
  });

  it.each([
    ['J2: runs a job', 'commit', 'free', { ran: true, value: true }],
    ['C8: runs a job that needs a new session', 'openSession', 'free', { ran: true, value: true }],
    ['C8: rejects a job that gets queued', 'commit', 'busy', { code: 'PAWL_CLOSED' }],
  ])('%s if its acquire is in flight when the drain begins', async (_, method, name, result) => {
    const { world, pawl, other, faults } = setup();
    await other.acquire('busy');
    faults.failNext(method, { replyDelayMs: 200 });
    const call = pawl.oncePer(name, { exactly: 1 }, ({ finishRequested }) => finishRequested.aborted, {
      waitMs: 60_000,
    });
    const outcome = call.catch((error) => error);
    await world.advance(100);
    await world.settle(pawl.close({ drainMs: 5000 }), 500);
    expect(await outcome).toMatchObject(result);
  });

  it('C8, J2: ends the retries of a job in an outage, unless a running callback waits for it', async () => {
    const { world, pawl, faults, wait } = setup();
    const job = (name) =>
      codeOf(pawl.oncePer(name, { exactly: 1 }, () => {}, { takeOver: true, ttlMs: 2000 }));
    const nested = pawl.withLock('x', () => wait(100).then(() => job('nested')));
    await world.advance(50);
    faults.unreachable = true;
    const alone = job('alone');
    await world.advance(100);
    const closing = pawl.close({ drainMs: 5000 });
    expect(await world.settle(alone, 1000)).toBe('PAWL_ENGINE_UNAVAILABLE');
    await world.advance(1000);
    faults.unreachable = false;
    expect((await world.settle(Promise.all([nested, closing])))[0]).toMatchObject({ ran: true });
  });

  it.each(['watch', 'observe'])(
    'C8: a running %s continues until the client closes, but a new one is rejected',
    async (method) => {
      const { world, pawl, other, wait } = setup();
      const seen = [];
      const follow = async () => {
        for await (const each of pawl[method]('leader')) seen.push(each);
      };
      const following = codeOf(follow());
      void pawl.withLock('x', () => wait(3000));
      await world.advance(100);
      const closing = pawl.close({ drainMs: 5000 });
      expect(await world.settle(codeOf(follow()), 100)).toBe('PAWL_CLOSED');
      await world.advance(1000);
      await world.settle(other.acquire('leader'));
      await world.advance(1000);
      expect(seen).toHaveLength(2);
      expect(await world.settle(Promise.all([following, closing]))).toEqual(['PAWL_CLOSED', undefined]);
    },
  );

  /** Calls `listener` when the signal aborts, and resolves with its result. */
  const onAbort = (signal, listener) =>
    new Promise((resolve) => signal.addEventListener('abort', () => resolve(listener())));

  it.each([
    ['a callback', 'finishRequested', (pawl, work) => pawl.withLock('x', work)],
    ['a job', 'finishRequested', (pawl, work) => pawl.oncePer('x', { exactly: 1 }, work)],
    [
      'a promise',
      'finishRequested',
      (pawl, work) => pawl.withLock('x', (lease) => lease.waitUntil(work(lease))),
    ],
    [
      'a nested call that outlasts the outer callback',
      'finishRequested',
      (pawl, work) => pawl.withLock('x', () => void pawl.withLock('x', { reentrant: true }, work)),
    ],
    [
      'a partly nested list',
      'finishRequested',
      (pawl, work) => pawl.withLock('x', () => pawl.withLock(['x', 'y'], { reentrant: true }, work)),
    ],
    [
      'an acquired lease',
      'finishRequested',
      (pawl, work) => pawl.acquire('x').then((lease) => work(lease).then(() => lease.release())),
    ],
    ['a shard', 'finishRequested', (pawl, work) => pawl.spread('g', { shards: ['x'] }, work)],
    ['a leader', 'signal', (pawl, work) => pawl.elect('x', work)],
  ])('C8: lets %s take another lock from a listener of %s', async (_, signal, call) => {
    const { world, pawl, other, entries, wait } = setup();
    const busy = await world.settle(other.acquire('summary'));
    let saved: unknown;
    const save = () => wait(100).then(() => codeOf(pawl.withLock('summary', () => 'saved')));
    const running = call(pawl, async (lease) => {
      saved = await onAbort(lease[signal], save);
    });
    await world.advance(500);
    const closing = pawl.close({ drainMs: 5000 });
    await world.advance(1000);
    await world.settle(Promise.all([busy.release(), running, closing]), 500);
    expect([saved, entries]).toEqual(['saved', []]);
  });

  it.each([
    ['finishRequested', (other) => other.requestFinish('x')],
    ['signal', (other, { token }) => other.breakLock('x', { token, reason: 'a test' })],
  ])(
    'C8: accepts calls from a listener of %s that another client triggered before the drain',
    async (signal, setOff) => {
      const { world, pawl, other, wait } = setup();
      const granted = Promise.withResolvers();
      const save = () => wait(2000).then(() => codeOf(pawl.withLock('summary', () => 'saved')));
      const running = pawl.withLock('x', { fenced: true }, (lease) => {
        granted.resolve(lease);
        return onAbort(lease[signal], save);
      });
      await world.settle(setOff(other, await world.settle(granted.promise)));
      await world.advance(1000);
      expect((await world.settle(Promise.all([running, pawl.close({ drainMs: 5000 })])))[0]).toBe('saved');
    },
  );

  it('C8: rejects a listener’s call after its lease has ended', async () => {
    const { world, pawl, until, wait } = setup();
    let late: unknown;
    void pawl.withLock('slow', () => wait(3000));
    void pawl.withLock('x', (lease) => {
      late = onAbort(lease.finishRequested, () => wait(1000).then(() => codeOf(pawl.acquire('y'))));
      return until(lease.finishRequested);
    });
    await world.advance(100);
    await world.settle(pawl.close({ drainMs: 5000 }));
    expect(await late).toBe('PAWL_CLOSED');
  });

  it.each([
    ['a drain', {}, (pawl) => pawl.close({ drainMs: 5000 })],
    ['a drain', { reentrant: true }, (pawl) => pawl.close({ drainMs: 5000 })],
    ['requestFinish', {}, (_, other) => other.requestFinish('x')],
    ['requestFinish', { reentrant: true }, (_, other) => other.requestFinish('x')],
  ])(
    'H1: after %s, a listener that asks for the same lock with %j queues for it',
    async (_, settings, ask) => {
      const { world, pawl, other, until, wait } = setup();
      const order = [];
      let next: unknown;
      const first = pawl.withLock('x', async ({ finishRequested, token }) => {
        next = onAbort(finishRequested, () =>
          pawl.withLock('x', settings, (lease) => order.push(lease.token > token)),
        );
        await until(finishRequested);
        await wait(500);
        order.push('first');
      });
      await world.advance(100);
      await world.settle(Promise.all([first, next, ask(pawl, other)]));
      expect(order).toEqual(['first', true]);
    },
  );

  it('C8: a follow-up call that a callback has queued still runs after that callback has returned', async () => {
    const { world, pawl, other, until } = setup();
    const busy = await world.settle(other.acquire('next'));
    let followUp: unknown;
    void pawl.withLock('x', (lease) => {
      followUp = codeOf(pawl.withLock('next', () => 'ran'));
      return until(lease.finishRequested);
    });
    await world.advance(100);
    const closing = pawl.close({ drainMs: 5000 });
    await world.advance(1000);
    expect((await world.settle(Promise.all([followUp, busy.release(), closing])))[0]).toBe('ran');
  });

  it('C8: stops a leader as its signal would', async () => {
    const { world, pawl, until } = setup();
    const leading = pawl.elect('x', (lease) => until(lease.signal).then(() => lease.state));
    await world.advance(100);
    expect(await world.settle(Promise.all([leading, pawl.close({ drainMs: 5000 })]), 100)).toEqual([
      'held',
      undefined,
    ]);
  });

  it.each([
    ['its time is over', 3000, () => {}],
    ['a second call has no time', 0, (pawl) => pawl.close({ drainMs: 0 })],
  ])('L1: stops waiting for a hung callback and frees its lock when %s', async (_, ms, hurry) => {
    const { world, pawl, other, entries } = setup();
    void pawl.withLock('x', hang);
    await world.advance(100);
    await world.settle(Promise.all([pawl.close({ drainMs: 3000 }), hurry(pawl)]), ms + 50);
    expect(entries).toMatchObject([{ level: 'warn', event: 'drainTimedOut', locks: ['x'] }]);
    expect(await world.settle(other.tryAcquire('x'))).not.toBeNull();
  });
});

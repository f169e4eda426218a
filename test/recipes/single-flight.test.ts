import { getEventListeners } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { StaleTokenError } from '../../src/errors/fence-errors.ts';
import { HeldError } from '../../src/errors/index.ts';
import { memoryOnceStore } from '../../src/once/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

const codeOf = (call) => call.catch((error) => error.code ?? error.message);
const hang = () => new Promise(() => {});
const times = (count, make) => Array.from({ length: count }, make);

function cache() {
  const world = new World();
  const clock = world.time.clock();
  const state = { value: null, reads: 0, loads: 0 };
  const settings = {
    read() {
      state.reads += 1;
      return state.value;
    },
    async compute() {
      const load = ++state.loads;
      await sleep(clock, 100);
      state.value = `load ${load}`;
      return state.value;
    },
  };
  const get = ({ pawl }, more = {}) => pawl.singleFlight('k', { ...settings, ...more });
  /** The value or the error code of a call, and when it came. */
  const timed = async (call) => [await codeOf(call), world.time.nowMs];
  return { world, clock, state, settings, get, timed, a: world.process(), b: world.process() };
}

describe('singleFlight', () => {
  it('computes once for all callers of all processes, with one place in the queue for each process', async () => {
    const { world, state, get, a, b } = cache();
    const calls = [a, b].flatMap((each) => times(500, () => get(each)));
    await world.advance(50);
    expect((await world.settle(a.pawl.inspect('k'))).waiting).toBe(1);
    expect(new Set(await world.settle(Promise.all(calls)))).toEqual(new Set(['load 1']));
    expect(state).toMatchObject({ loads: 1, reads: 4 });
  });

  it.each([0, '', false])('treats %j as a stored value, and takes no lock', async (value) => {
    const { state, get, a } = cache();
    state.value = value;
    a.faults.unreachable = true;
    expect(await Promise.all([get(a), get(a, { waitMs: 0 })])).toEqual([value, value]);
  });

  it('reads the value if compute only stores it', async () => {
    const { world, settings, get, a } = cache();
    expect(await world.settle(get(a, { compute: async () => void (await settings.compute()) }))).toBe(
      'load 1',
    );
  });

  it.each([
    ['a plain compute', () => ({})],
    ['singleUse', (clock) => ({ singleUse: { store: memoryOnceStore(clock), input: () => 'token' } })],
  ])(
    'G1: with %s that only stores the value, callers that arrive during the last read get it too',
    async (_, more) => {
      const { world, clock, state, settings, get, a } = cache();
      const storing = {
        ...more(clock),
        read: () => sleep(clock, 20).then(settings.read),
        compute: async () => void (await settings.compute()),
      };
      const calls = times(50, (_, i) => sleep(clock, 5 * i).then(() => get(a, storing)));
      expect(await world.settle(Promise.all(calls))).toEqual(times(50, () => 'load 1'));
      expect(state.loads).toBe(1);
    },
  );

  it('G3: a compute that only stores the value gets it, even if its lock is broken during the last read', async () => {
    const { world, clock, settings, get, a, b } = cache();
    const call = get(a, {
      read: () => sleep(clock, 400).then(settings.read),
      compute: async () => void (await settings.compute()),
    });
    await world.advance(1000);
    const [{ token }] = (await world.settle(b.pawl.inspect('k'))).holders;
    await world.settle(b.pawl.breakLock('k', { token, reason: 'a test' }));
    expect(await world.settle(call)).toBe('load 1');
  });

  it('G3: returns undefined, and computes only once, if compute neither returns nor stores a value', async () => {
    const { world, get, a } = cache();
    const compute = vi.fn();
    const calls = times(3, () => get(a, { compute }));
    expect(await world.settle(Promise.all(calls))).toEqual([undefined, undefined, undefined]);
    expect(compute).toHaveBeenCalledOnce();
  });

  it('aborts only the caller whose signal fired, even if that caller started the flight', async () => {
    const { world, get, a } = cache();
    const stop = new AbortController();
    const calls = [codeOf(get(a, { signal: stop.signal })), get(a)];
    await world.advance(50);
    stop.abort();
    expect(await world.settle(Promise.all(calls))).toEqual(['PAWL_ACQUIRE_ABORTED', 'load 1']);
    expect(await codeOf(get(a, { signal: stop.signal }))).toBe('PAWL_ACQUIRE_ABORTED');
  });

  it('S6: leaves the queue when its last caller has gone', async () => {
    const { world, state, get, a, b } = cache();
    const lease = await world.settle(b.pawl.acquire('k'));
    const stop = new AbortController();
    const call = codeOf(get(a, { signal: stop.signal }));
    await world.advance(50);
    stop.abort();
    await call;
    await world.advance(50);
    expect((await world.settle(b.pawl.inspect('k'))).waiting).toBe(0);
    await world.settle(lease.release());
    await world.advance(500);
    expect(state.loads).toBe(0);
  });

  it('lets each caller keep its own waitMs', async () => {
    const { world, get, a, b } = cache();
    const lease = await world.settle(b.pawl.acquire('k'));
    const calls = [100, 0, 50, 500, 5000, undefined].map((waitMs) => codeOf(get(a, { waitMs })));
    await world.advance(1000);
    await world.settle(lease.release());
    const late = 'PAWL_ACQUIRE_TIMEOUT';
    expect(await world.settle(Promise.all(calls))).toEqual([
      late,
      'PAWL_HELD',
      late,
      late,
      'load 1',
      'load 1',
    ]);
  });

  it.each([
    ['another process holds the lock', true, ['PAWL_ACQUIRE_TIMEOUT', 300]],
    ['the first caller computes', false, ['computed', 5000]],
  ])('L5, G3: waitMs ends each wait on time, but no compute, while %s', async (_, isHeld, first) => {
    const { world, clock, get, timed, a, b } = cache();
    if (isHeld) await b.pawl.acquire('k');
    const compute = () => sleep(clock, 5000).then(() => 'computed');
    const calls = [300, 0, 100, 1500, 2700].map((waitMs) => timed(get(a, { waitMs, compute })));
    expect(await world.settle(Promise.all(calls))).toEqual([
      first,
      ['PAWL_HELD', 0],
      ...[100, 1500, 2700].map((ms) => ['PAWL_ACQUIRE_TIMEOUT', ms]),
    ]);
  });

  it('with waitMs: 0, computes if the lock is free, and fails only its own caller if it is held', async () => {
    const { world, state, get, a, b } = cache();
    expect(await world.settle(get(a, { waitMs: 0 }))).toBe('load 1');
    state.value = null;
    await world.settle(b.pawl.acquire('k', { maxHoldMs: 500 }));
    const calls = [codeOf(get(a, { waitMs: 0 })), get(a)];
    expect(await world.settle(Promise.all(calls))).toEqual(['PAWL_HELD', 'load 2']);
  });

  it("G2: doesn't compute a value that the previous holder has just stored", async () => {
    const { world, state, get, a, b } = cache();
    expect(await world.settle(Promise.all([get(a), get(b)]))).toEqual(['load 1', 'load 1']);
    await world.advance(500);
    expect(state.loads).toBe(1);
  });

  it("G3: runs another caller's compute if the first has left before the grant", async () => {
    const { world, get, a, b } = cache();
    await b.pawl.acquire('k', { maxHoldMs: 500 });
    const stop = new AbortController();
    const calls = [codeOf(get(a, { signal: stop.signal, compute: () => 'of the first' })), get(a)];
    await world.advance(50);
    stop.abort();
    expect(await world.settle(Promise.all(calls))).toEqual(['PAWL_ACQUIRE_ABORTED', 'load 1']);
  });

  it('S6: releases a lock that is granted just as its last caller leaves', async () => {
    const { world, state, get, a, b } = cache();
    const stop = new AbortController();
    a.pawl.on('acquired', () => stop.abort());
    expect(await world.settle(codeOf(get(a, { signal: stop.signal })))).toBe('PAWL_ACQUIRE_ABORTED');
    await world.advance(50);
    expect([(await b.pawl.inspect('k')).holders, state.loads]).toEqual([[], 0]);
  });

  it('queues again if its session expires during a pause of the process', async () => {
    const { world, get, a, b } = cache();
    await b.pawl.acquire('k', { maxHoldMs: 3000 });
    const call = get(a, { ttlMs: 1000 });
    await world.advance(50);
    await a.clock.sleep(2000);
    expect(await world.settle(call)).toBe('load 1');
  });

  const stale = new StaleTokenError('k', 1n, 2n);
  it.each([
    ['once after an error of Pawl that is not about its lease', new HeldError('other'), {}, 1],
    ['once without the lock', new Error('failed'), { failOpen: true }, 1],
    ['twice after a stale token', stale, {}, 2],
    ['once after a stale token if waitMs is over', stale, { waitMs: 50 }, 1],
  ])('G3: calls a failing compute %s, and passes its error on', async (_, error, more, calls) => {
    const { world, clock, get, a } = cache();
    a.faults.unreachable = more.failOpen === true;
    const compute = vi.fn(() => sleep(clock, 100).then(() => Promise.reject(error)));
    expect(await world.failure(get(a, { ...more, compute }))).toBe(error);
    expect(compute).toHaveBeenCalledTimes(calls);
  });

  it("G2: doesn't pass an error of compute to a caller whose first read is still running", async () => {
    const { world, clock, get, a } = cache();
    const first = codeOf(
      get(a, { compute: () => sleep(clock, 100).then(() => Promise.reject(new Error('down'))) }),
    );
    await world.advance(50);
    const later = get(a, { read: () => sleep(clock, 100).then(() => 'stored') });
    expect(await world.settle(Promise.all([first, later]))).toEqual(['down', 'stored']);
  });

  it("G3: passes an error of read on, unless another caller's compute can still deliver the value", async () => {
    const { world, get, a } = cache();
    const failing = { read: () => Promise.reject(new Error('down')) };
    expect(await world.settle(codeOf(get(a, failing)))).toBe('down');
    const first = get(a);
    await world.advance(50);
    const later = [get(a, failing), codeOf(get(a, { ...failing, waitMs: 10 }))];
    expect(await world.settle(Promise.all([first, ...later]))).toEqual([
      'load 1',
      'load 1',
      'PAWL_ACQUIRE_TIMEOUT',
    ]);
  });

  it.each([
    ['shares', 0, 5000],
    ['arrives during', 100, 1000],
  ])("G2: a caller that %s another's hung read calls its own", async (_, afterMs, atMs) => {
    const { world, state, get, timed, a } = cache();
    state.value = 'stored';
    void codeOf(get(a, { read: hang }));
    if (afterMs > 0) await world.advance(afterMs);
    expect(await world.settle(timed(get(a)))).toEqual(['stored', atMs]);
  });

  it('passes an error of compute to the callers that shared it, and then lets another instance compute', async () => {
    const { world, clock, get, a, b } = cache();
    const compute = () => sleep(clock, 100).then(() => Promise.reject(new Error('down')));
    const failing = times(3, () => codeOf(get(a, { compute })));
    await world.advance(10);
    expect(await world.settle(Promise.all([...failing, get(b)]))).toEqual(['down', 'down', 'down', 'load 1']);
    expect(await world.settle(get(a))).toBe('load 1');
  });

  it('returns a computed value although the lease was lost, and does not wait for the release', async () => {
    const { world, clock, get, a } = cache();
    for (const [workMs, value] of [
      [100, 'held'],
      [20_000, 'lost'],
    ]) {
      a.faults.unreachable = false;
      await world.advance(20_000);
      const compute = async (lease) => {
        a.faults.unreachable = true;
        await sleep(clock, workMs);
        return lease.state;
      };
      expect(await world.settle(get(a, { compute }), workMs + 500)).toBe(value);
    }
  });

  it('returns the newer stored value after a stale-token error, and rejects if there is none', async () => {
    const { world, state, get, a } = cache();
    const refused = () => Promise.reject(new StaleTokenError('k', 1n, 2n));
    expect(await world.settle(codeOf(get(a, { compute: refused })))).toBe('PAWL_STALE_TOKEN');
    const compute = () => {
      state.value = 'newer';
      return refused();
    };
    expect(await world.settle(get(a, { compute }))).toBe('newer');
  });

  it('fails while the store is down, unless failOpen is set (docs/tasks/single-flight.md)', async () => {
    const { world, state, get, a } = cache();
    a.faults.unreachable = true;
    expect(await world.settle(codeOf(get(a)))).toBe('PAWL_ENGINE_UNAVAILABLE');
    const calls = times(3, () => get(a, { failOpen: true }));
    expect(await world.settle(Promise.all(calls), 1500)).toEqual(times(3, () => 'load 1'));
    expect(state.loads).toBe(1);
  });

  it('with failOpen, ends a compute that hangs at maxHoldMs, so that the next call computes again', async () => {
    const { world, get, a } = cache();
    a.faults.unreachable = true;
    const hung = get(a, { failOpen: true, maxHoldMs: 2000, compute: hang });
    expect(await world.failure(hung, 3500)).toMatchObject({
      code: 'PAWL_ENGINE_UNAVAILABLE',
      message: expect.stringContaining('maxHoldMs'),
    });
    expect(await world.settle(get(a, { failOpen: true }))).toBe('load 1');
  });

  it('lets no later caller wait for a read that hangs', async () => {
    const { world, state, get, a } = cache();
    const stop = new AbortController();
    const hung = codeOf(get(a, { read: hang, signal: stop.signal }));
    await world.advance(5000);
    const first = get(a, { compute: () => sleep(a.clock, 100).then(() => 'shared') });
    await world.advance(10);
    stop.abort();
    expect(await hung).toBe('PAWL_ACQUIRE_ABORTED');
    expect(await world.settle(Promise.all([first, get(a)]))).toEqual(['shared', 'shared']);
    expect(state.loads).toBe(0);
  });

  it('keeps no process running after close(), although compute hangs', async () => {
    const { world, get, a } = cache();
    const keeping = new Set();
    const setTimer = a.clock.setTimer.bind(a.clock);
    vi.spyOn(a.clock, 'setTimer').mockImplementation((delayMs, fire, options) => {
      const timer = setTimer(delayMs, () => [keeping.delete(timer), fire()], options);
      if (options?.keepProcess !== false) keeping.add(timer);
      return { cancel: () => [keeping.delete(timer), timer.cancel()] };
    });
    for (const waitMs of [undefined, undefined, 60_000]) void codeOf(get(a, { compute: hang, waitMs }));
    await world.advance(10);
    expect(keeping.size).toBeGreaterThan(0);
    await world.settle(a.pawl.close());
    expect(keeping.size).toBe(0);
  });

  it('does not print a secret that was mistakenly passed as singleUse', async () => {
    const { world, get, a } = cache();
    const { code, message } = await world.failure(get(a, { singleUse: 'secret' }));
    expect([code, message.includes('secret')]).toEqual(['PAWL_INVALID_ARGUMENT', false]);
  });

  it('explains that singleUse.input() returned undefined', async () => {
    const { world, get, a } = cache();
    const singleUse = { store: memoryOnceStore(world.time.clock()), input: () => undefined };
    const { message } = await world.failure(get(a, { singleUse }));
    expect(message).toBe('singleUse.input() must be a non-empty string, but was undefined.');
  });

  it('with failOpen, still waits for a holder', async () => {
    const { world, state, get, a, b } = cache();
    const lease = await world.settle(b.pawl.acquire('k'));
    const call = get(a, { failOpen: true });
    await world.advance(5000);
    state.value = 'of the holder';
    await world.settle(lease.release());
    expect(await world.settle(call)).toBe('of the holder');
  });

  it('G1: gives no caller a read that began before its call, and later callers share the next', async () => {
    const { world, clock, state, get, a } = cache();
    state.value = 'old';
    const read = () => {
      state.reads += 1;
      const { value } = state;
      return sleep(clock, 100).then(() => value);
    };
    const first = get(a, { read });
    await world.advance(50);
    state.value = 'new';
    const later = times(100, () => get(a, { read }));
    expect(await world.settle(Promise.all([first, ...later]))).toEqual(['old', ...times(100, () => 'new')]);
    expect(state.reads).toBe(2);
  });

  it.each([
    ['finds nothing', () => null],
    ['fails', () => Promise.reject(new Error('down'))],
  ])("G1: doesn't fail a caller because a read that began before its call %s", async (_, result) => {
    const { world, clock, state, get, a, b } = cache();
    await b.pawl.acquire('k');
    const read = vi.fn(() => state.value).mockImplementationOnce(() => sleep(clock, 100).then(result));
    void codeOf(get(a, { read }));
    await world.advance(50);
    state.value = 'stored';
    expect(await world.settle(get(a, { waitMs: 0 }))).toBe('stored');
  });

  it.each([
    ['read', 'throws', 'held', 'its error', 'failed'],
    ['read', 'returns', 'force-released', 'another try', 'held'],
    ['read', 'throws', 'expired', 'another try', 'held'],
    ['compute', 'returns', 'force-released', 'its value', 'lost'],
    ['compute', 'throws', 'force-released', 'another try', 'held'],
    ['compute', 'throws', 'expired', 'another try', 'held'],
  ])('G3: if %s %s under a lease that is %s, its caller gets %s', async (step, ends, how, _, result) => {
    const { world, clock, get, a, b } = cache();
    // The first read comes before the lock. The value is the state of the lease that it was computed under.
    const steps = { read: vi.fn().mockReturnValueOnce(null), compute: vi.fn((lease) => lease.state) };
    steps[step].mockImplementationOnce(async (lease) => {
      const [{ token }] = (await b.pawl.inspect('k')).holders;
      if (how === 'force-released') await b.pawl.breakLock('k', { token, reason: 'a test' });
      if (how === 'expired') a.clock.jumpWall(60_000);
      await sleep(clock, 100);
      if (ends === 'throws') throw new Error('failed');
      return lease?.state;
    });
    expect(await world.settle(codeOf(get(a, steps)))).toBe(result);
  });

  it('G2, G3: gives waiting callers a stored value while compute hangs, and its own caller its result', async () => {
    const { world, clock, state, get, a, b } = cache();
    const own = get(a, { compute: () => sleep(clock, 30_000).then(() => 'computed') });
    await world.advance(10);
    const others = [get(a), get(b)];
    await world.advance(5000);
    state.value = 'stored';
    expect(await world.settle(Promise.all(others), 2000)).toEqual(['stored', 'stored']);
    expect(await world.settle(own)).toBe('computed');
  });

  it('G2: gives a stored value to a new caller while a compute hangs that all callers have left', async () => {
    const { world, state, get, a } = cache();
    const stop = new AbortController();
    void codeOf(get(a, { compute: hang, signal: stop.signal }));
    await world.advance(10);
    stop.abort();
    state.value = 'stored';
    expect(await world.settle(get(a), 2000)).toBe('stored');
  });

  it("C8: leaves no listener on a caller's signal, and no timer for its waitMs", async () => {
    const { world, get, a } = cache();
    const { signal } = new AbortController();
    await world.settle(get(a, { signal, waitMs: 60_000 }).then(() => a.pawl.close()));
    expect([getEventListeners(signal, 'abort'), a.clock.pendingTimers]).toEqual([[], 0]);
  });

  it('computes anew for the other callers once the lock of a hung compute is broken', async () => {
    const { world, get, a, b } = cache();
    void get(a, { compute: hang });
    await world.advance(10);
    const other = get(a);
    const [{ token }] = (await world.settle(b.pawl.inspect('k'))).holders;
    await world.settle(b.pawl.breakLock('k', { token, reason: 'it hangs' }));
    expect(await world.settle(other, 1000)).toBe('load 1');
  });

  it.each([
    ['is silent', 'never'],
    ['refuses calls', 'refused'],
  ])('G4: runs the compute of a queued caller with failOpen once the store %s', async (_, kind) => {
    const { world, get, a, b } = cache();
    await world.settle(b.pawl.acquire('k'));
    void get(a, { ttlMs: 60_000, compute: () => 'computed without failOpen' });
    const call = get(a, { failOpen: true });
    await world.advance(5000);
    a.faults.onCall = () => ({ kind });
    expect(await world.settle(call, 2500)).toBe('load 1');
  });

  it('C8: a drain rejects the callers that wait for the lock, except inside a running callback', async () => {
    const { world, clock, get, timed, a, b } = cache();
    await b.pawl.acquire('k', { maxHoldMs: 500 });
    const calls = [get(a), a.pawl.withLock('outer', () => get(a))].map(timed);
    await world.advance(50);
    calls.push(timed(get(a, { read: () => sleep(clock, 100) })));
    await world.advance(50);
    await world.settle(a.pawl.close({ drainMs: 5000 }));
    expect(await Promise.all(calls)).toEqual([
      ['PAWL_CLOSED', 100],
      ['load 1', 600],
      ['PAWL_CLOSED', 150],
    ]);
  });

  it('C8: a drain lets all callers wait for a compute that has begun', async () => {
    const { world, get, a } = cache();
    const calls = [get(a), get(a)];
    await world.advance(50);
    await world.settle(a.pawl.close({ drainMs: 5000 }));
    expect(await Promise.all(calls)).toEqual(['load 1', 'load 1']);
  });

  it.each([
    ['compute has returned', {}],
    ['compute hangs', { compute: hang }],
    ['compute hangs, and a read ends after close()', { compute: hang }, 500],
  ])('C8: leaves no timer after close() if %s', async (_, more, readMs = 0) => {
    const { world, clock, get, a } = cache();
    void get(a, { ...more, failOpen: true });
    await world.advance(50);
    void get(a, { read: () => sleep(clock, readMs) });
    await world.advance(100);
    await world.settle(a.pawl.close());
    await world.advance(readMs);
    expect(a.clock.pendingTimers).toBe(0);
  });

  it.each([
    ['waits', undefined, 'shared'],
    ['has left', 500, 'its own'],
  ])(
    'H1: nests compute in its first caller’s lock only while that caller is waiting (the caller %s)',
    async (_, leaveMs, expected) => {
      const { world, clock, get, a } = cache();
      const stop = new AbortController();
      if (leaveMs) clock.setTimer(leaveMs, () => stop.abort());
      const outer = a.pawl.withLock('account', async ({ token }) => {
        const compute = async () => {
          await sleep(clock, 1000);
          return a.pawl.withLock('account', { reentrant: true }, (lease) =>
            lease.token === token ? 'shared' : 'its own',
          );
        };
        await codeOf(get(a, { compute, signal: stop.signal }));
        await sleep(clock, 2000);
      });
      await world.advance(100);
      expect((await world.settle(Promise.all([get(a), outer])))[0]).toBe(expected);
    },
  );

  it('returns the stored value to a call from inside compute, and rejects a call from inside read', async () => {
    const { world, settings, get, a } = cache();
    expect(await world.settle(codeOf(get(a, { read: () => get(a) })))).toBe('PAWL_REENTRANT_ACQUIRE');
    const compute = () => settings.compute().then(async () => `heard ${await get(a)}`);
    expect(await world.settle(get(a, { compute }))).toBe('heard load 1');
  });

  it('H1: rejects a call from a callback that holds its lock, unless the value is stored', async () => {
    const { world, get, a } = cache();
    const nested = (value) => world.settle(codeOf(a.pawl.withLock('k', () => get(a, { read: () => value }))));
    expect([await nested(undefined), await nested('stored')]).toEqual(['PAWL_REENTRANT_ACQUIRE', 'stored']);
  });

  it('C8: still reads for a caller that arrives just before close() while compute hangs', async () => {
    const { world, get, a } = cache();
    void get(a, { compute: hang, read: () => sleep(a.clock, 100) });
    await world.advance(1250);
    const late = get(a, { read: () => 'stored' });
    await world.settle(a.pawl.close());
    expect(await world.settle(late, 2000)).toBe('stored');
  });

  it('rejects a compute that would wait for itself, and invalid options', async () => {
    const { world, get, a } = cache();
    expect(await world.settle(codeOf(get(a, { compute: () => get(a) })))).toBe('PAWL_REENTRANT_ACQUIRE');
    for (const wrong of [
      { read: 1 },
      { compute: undefined },
      { failOpen: 1 },
      { waitMs: -1 },
      { singleUse: {} },
    ])
      expect(await codeOf(get(a, wrong))).toBe('PAWL_INVALID_ARGUMENT');
    expect(await codeOf(get(a, { mode: 'shared' }))).toBe('PAWL_UNKNOWN_OPTION');
  });
});

describe('a compute that outlasts its caller', () => {
  it.each(['waits already', 'comes later', 'comes after a pause'])(
    'H1: stays nested in the enclosing lock for a second caller that %s',
    async (when) => {
      const { world, settings } = cache();
      const { pawl, clock } = world.process();
      const compute = () =>
        settings.compute().then((value) => pawl.withLock('a', { reentrant: true }, () => value));
      const get = (signal?) => codeOf(pawl.singleFlight('x', { read: settings.read, compute, signal }));
      const leave = new AbortController();
      clock.setTimer(50, () => leave.abort());
      const both = async () => {
        const first = get(leave.signal);
        if (when !== 'waits already') await first;
        if (when === 'comes after a pause') await sleep(clock, 100);
        return Promise.all([first, get()]);
      };
      expect(await world.settle(pawl.withLock('a', both), 200)).toEqual(['PAWL_ACQUIRE_ABORTED', 'load 1']);
    },
  );

  it.each([0, 100])(
    'H1: is nested in a retry that comes %i ms later from a separate reentrant call',
    async (gapMs) => {
      const { world, settings } = cache();
      const { pawl, clock } = world.process();
      const nested = (work) => pawl.withLock('a', { reentrant: true }, work);
      const compute = () => settings.compute().then((value) => nested(() => value));
      const get = (signal?) =>
        codeOf(nested(() => pawl.singleFlight('x', { read: () => null, compute, signal })));
      const leave = new AbortController();
      clock.setTimer(50, () => leave.abort());
      const retry = () => get(leave.signal).then(() => sleep(clock, gapMs).then(() => get()));
      expect(await world.settle(pawl.withLock('a', retry), 200)).toBe('load 1');
    },
  );

  it('H1: also stays inside the only permit of a semaphore', async () => {
    const { world, settings } = cache();
    const { pawl, clock } = world.process();
    const semaphore = pawl.semaphore('a', 1);
    const compute = () =>
      settings.compute().then((value) => semaphore.withPermit({ reentrant: true }, () => value));
    const get = (signal?) => codeOf(pawl.singleFlight('x', { read: () => null, compute, signal }));
    const leave = new AbortController();
    clock.setTimer(50, () => leave.abort());
    const retry = () => get(leave.signal).then(() => sleep(clock, 100).then(() => get()));
    expect(await world.settle(semaphore.withPermit(retry), 200)).toBe('load 1');
  });

  it('G3: is not repeated if it obeys the signal of its maxHoldMs', async () => {
    const world = new World();
    const compute = vi.fn(
      ({ signal }) =>
        new Promise((_, reject) => signal.addEventListener('abort', () => reject(new Error('stopped')))),
    );
    const call = world.process().pawl.singleFlight('x', { read: () => null, compute, maxHoldMs: 100 });
    expect([await world.settle(codeOf(call)), compute.mock.calls.length]).toEqual(['PAWL_LEASE_LOST', 1]);
  });
});

import { describe, expect, it } from 'vitest';
import { connect } from '../../src/index.ts';
import { pause, sleep } from '../../src/runtime/clock.ts';
import { memoryEngine, SimulatedClock } from '../../src/testing/index.ts';
import { World } from './world.ts';

const codeOf = (call) => call.catch((error) => error.code);

/** A client with a callback that runs for `workMs`. */
async function busy(workMs = 20_000) {
  const world = new World();
  const entries = [];
  const { pawl, clock } = world.process({ log: (entry) => entries.push(entry) });
  const call = codeOf(pawl.withLock('order', () => sleep(clock, workMs).then(() => 'paid')));
  await world.advance(100);
  return { world, pawl, clock, entries, call };
}

describe('close() without options', () => {
  it.each([
    ['close()', (pawl) => pawl.close()],
    ['await using', (pawl) => pawl[Symbol.asyncDispose]()],
    ['a listener of SIGTERM', (pawl) => pawl.close('SIGTERM', 15)],
    [
      'a second close() during a drain',
      (pawl) => Promise.all([pawl.close({ drainMs: 60_000 }), pawl.close()]),
    ],
  ])('C8: %s lets a running callback finish', async (_, close) => {
    const { world, pawl, entries, call } = await busy();
    await world.settle(close(pawl));
    expect([await call, entries]).toEqual(['paid', []]);
  });

  it("C8: doesn't wait for a lease from acquire", async () => {
    const { world, pawl } = await busy(500);
    const lease = await world.settle(pawl.acquire('bare'));
    await world.settle(pawl.close(), 1000);
    expect(lease.held).toBe(false);
  });

  it('C8: cuts a callback off after 25 seconds, and names its lock', async () => {
    const { world, pawl, entries, call } = await busy(60_000);
    void pawl.close();
    await world.advance(24_900);
    expect(entries).toEqual([]);
    await world.advance(200);
    expect(entries).toMatchObject([{ event: 'drainTimedOut', locks: ['order'] }]);
    expect(await world.settle(call)).toBe('PAWL_LEASE_LOST');
  });

  it('is cut short by close({ drainMs: 0 })', async () => {
    const { world, pawl, call } = await busy();
    await world.settle(Promise.all([pawl.close(), pawl.close({ drainMs: 0 })]), 100);
    expect(await world.settle(call)).toBe('PAWL_LEASE_LOST');
  });

  it.each([
    ['nested callbacks', (pawl) => pawl.withLock('a', () => pawl.withLock('b', () => pawl.close()))],
    ['a compute', (pawl) => pawl.singleFlight('a', { read() {}, compute: () => pawl.close() })],
  ])('C8: only waits for the other callbacks if it is called from %s', async (_, close) => {
    const { world, pawl, entries, call } = await busy(500);
    await world.settle(
      codeOf(close(pawl)).then(() => pawl.close()),
      1000,
    );
    expect([await call, entries]).toEqual(['paid', []]);
  });

  it("C8: doesn't make a callback wait for itself if it calls close() during the drain", async () => {
    const { world, pawl, clock } = await busy(500);
    const call = pawl.withLock('a', () => sleep(clock, 300).then(() => pawl.close()));
    await world.advance(100);
    await world.settle(Promise.all([pawl.close(), call]), 1000);
  });

  it('stops a leader immediately, and gives a standby PAWL_CLOSED even if a callback is running', async () => {
    const { world, pawl, clock } = await busy(500);
    const leader = world.process().pawl;
    const lead = ({ signal }) => pause(clock, 1e9, signal).then(() => 'stepped down');
    const leading = leader.elect('leader', lead);
    await world.advance(100);
    const standby = codeOf(pawl.elect('leader', lead));
    await world.advance(100);
    await world.settle(pawl.close());
    await world.settle(leader.close(), 100);
    expect([await standby, await leading]).toEqual(['PAWL_CLOSED', 'stepped down']);
  });

  it('lets spread resolve on an instance that has no shard', async () => {
    const world = new World();
    const { pawl } = world.process();
    const spreading = pawl.spread('group', { shards: () => [] }, () => {});
    await world.advance(5000);
    await world.settle(Promise.all([pawl.close(), spreading]), 2000);
  });

  it("ends with the callback although the simulated clock doesn't move (docs/tasks/testing.md)", async () => {
    const clock = new SimulatedClock();
    const pawl = await connect(memoryEngine({ clock }), { clock });
    const [started, finished] = [Promise.withResolvers(), Promise.withResolvers()];
    const call = pawl.withLock('order', () => {
      started.resolve();
      return finished.promise;
    });
    await started.promise;
    const closing = pawl.close();
    setImmediate(() => finished.resolve('paid'));
    await closing;
    expect([await call, clock.pendingTimers]).toEqual(['paid', 0]);
  });
});

describe('the argument of close', () => {
  it.each([
    [60_000, 'paid'],
    [Number.POSITIVE_INFINITY, 'paid'],
    [1000.5, 'PAWL_LEASE_LOST'],
  ])('C8: means drainMs if it is the number %d', async (ms, result) => {
    const { world, pawl, call } = await busy(ms < 25_000 ? 5000 : 40_000);
    await world.settle(pawl.close(ms));
    expect(await world.settle(call)).toBe(result);
  });

  it('C8: means drainMs if it is a Temporal.Duration', async () => {
    const { world, pawl, call } = await busy(40_000);
    await world.settle(pawl.close(Temporal.Duration.from({ minutes: 1 })));
    expect(await world.settle(call)).toBe('paid');
  });

  it.each([25_000, 0, 'SIGTERM', null])(
    "doesn't keep the client from draining if it is %j",
    async (argument) => {
      const world = new World();
      const { pawl, clock } = world.process({ log: undefined });
      const call = pawl.withLock('x', () => sleep(clock, 500).then(() => 'paid'));
      await world.advance(100);
      expect(await world.settle(Promise.all([call, pawl.close(argument)]))).toEqual(['paid', undefined]);
    },
  );

  it.each([
    [{ drainMs: '5s' }, 'PAWL_INVALID_ARGUMENT', 'drainMs'],
    [{ drain: 5000 }, 'PAWL_UNKNOWN_OPTION', 'did you mean drainMs?'],
    [Temporal.Duration.from({ months: 1 }), 'PAWL_INVALID_ARGUMENT', 'Pass the time in ms'],
    [Temporal.Duration.from({ seconds: -1 }), 'PAWL_INVALID_ARGUMENT', 'drainMs'],
    [Temporal.Instant.fromEpochMilliseconds(0), 'PAWL_INVALID_ARGUMENT', 'Temporal.Instant'],
    [new Date(0), 'PAWL_INVALID_ARGUMENT', 'Date'],
  ])('is rejected if it is %j, and the client stays open', async (argument, code, advice) => {
    const { world, pawl } = await busy(500);
    await expect(pawl.close(argument)).rejects.toMatchObject({
      code,
      message: expect.stringContaining(advice),
    });
    expect(await world.settle(pawl.withLock('x', () => 1))).toBe(1);
  });
});

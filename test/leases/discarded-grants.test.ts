import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { World } from '../client/world.ts';

const timeOut = (pawl, name) => pawl.acquire(name, { waitMs: 100 });

/** Two clients, of which the waiter never hears of a grant, so that it gives up while it has the lock. */
function setup(options = {}) {
  const [world, entries] = [new World(), []];
  const [holder, waiter] = [
    world.process(),
    world.process({ log: (entry) => entries.push(entry), ...options }),
  ];
  holder.faults.onMessage = waiter.faults.onMessage = () => 0;
  const discardGrants = async (name, wait, usedInBetween = 0) => {
    for (let round = 0; round < 8; round += 1) {
      const [lease, stop] = [await world.settle(holder.pawl.acquire(name)), new AbortController()];
      const waiting = wait(waiter.pawl, name, stop.signal).catch((error) => error);
      await world.advance(10);
      await world.settle(lease.release());
      expect((await holder.pawl.inspect(name)).holders).toHaveLength(1);
      stop.abort();
      expect((await world.settle(waiting)).code).toMatch(/^PAWL_ACQUIRE_/);
      for (let i = 0; i < usedInBetween; i += 1) await world.settle(waiter.pawl.withLock(name, () => {}));
      await world.advance(2500);
    }
  };
  return { world, holder, waiter, entries, discardGrants };
}

describe('grants that keep being discarded', () => {
  it.each([
    ['timeouts', timeOut],
    ['aborts', (pawl, name, signal) => pawl.withLock(name, { signal }, () => {})],
  ])('after %s are logged with the name of the lock and the remedy', async (_, wait) => {
    const { entries, discardGrants } = setup();
    await discardGrants('x', wait);
    expect(entries).toMatchObject([
      {
        level: 'warn',
        event: 'lockOverloaded',
        locks: ['x'],
        message: expect.stringMatching(/"x".*maxWaiters/),
      },
    ]);
  });

  it('go to standard error without a log, with control characters escaped', async () => {
    const printed = vi.spyOn(console, 'error').mockImplementation(() => {});
    onTestFinished(() => printed.mockRestore());
    const { discardGrants } = setup({ log: undefined });
    await discardGrants('x\n\x1b\x9b', timeOut);
    expect(printed.mock.calls).toEqual([['pawl: %s', expect.stringMatching(/^The lock "x\\\P{Cc}+$/u)]]);
  });

  it.each([
    ['are logged if their cancels take seconds, and then succeed together', 4500, ['lockOverloaded']],
    ['are not logged if they come in one quick burst', 10, []],
  ])('%s', async (_, delayMs, events) => {
    const { world, holder, waiter, entries } = setup();
    const lease = await holder.pawl.acquire('x');
    for (let i = 0; i < 5; i += 1) waiter.pawl.acquire('x', { waitMs: 100 }).catch(() => {});
    await world.advance(10);
    waiter.faults.failNext('commit', { delayMs });
    await lease.release();
    await world.advance(6000);
    expect(entries.map(({ event }) => event)).toEqual(events);
  });

  it.each([
    ['are logged for a list whose turn has come', true, [{ locks: ['x'] }]],
    ['are not logged for a list behind a stuck holder', false, []],
  ])('%s', async (_, isReleased, expected) => {
    const { world, holder, waiter, entries } = setup();
    for (let round = 0; round < 8; round += 1) {
      const lease = await world.settle(holder.pawl.acquire('x'));
      const waiting = waiter.pawl.withLock([`account:${round}`, 'x'], { waitMs: 100 }, () => {});
      await world.advance(10);
      if (isReleased) await world.settle(lease.release());
      expect((await world.failure(waiting)).code).toBe('PAWL_ACQUIRE_TIMEOUT');
      if (!isReleased) await world.settle(lease.release());
      await world.advance(2500);
    }
    expect(entries).toMatchObject(expected);
  });

  it('are not logged while the lock serves most of its callers', async () => {
    const { entries, discardGrants } = setup();
    await discardGrants('healthy', timeOut, 10);
    await discardGrants('struggling', timeOut, 2);
    expect(entries).toMatchObject([{ locks: ['struggling'] }]);
  });

  it('are not logged for a flight, which has no maxWaiters', async () => {
    const { entries, discardGrants } = setup();
    await discardGrants('x', (pawl, name, signal) =>
      pawl.singleFlight(name, { signal, read: () => undefined, compute: () => 1 }),
    );
    expect(entries).toEqual([]);
  });

  it('are not logged if the lock was free, and the caller aborted before the response', async () => {
    const { world, waiter, entries } = setup();
    waiter.faults.onCall = (method) => (method === 'commit' ? { replyDelayMs: 20 } : undefined);
    for (let round = 0; round < 8; round += 1) {
      const stop = new AbortController();
      waiter.clock.setTimer(10, () => stop.abort());
      await world.failure(waiter.pawl.acquire('x', { signal: stop.signal }));
      await world.advance(2500);
    }
    expect(entries).toEqual([]);
  });
});

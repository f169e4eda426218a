import { describe, expect, it } from 'vitest';
import { World } from '../client/world.ts';
import { DistantStore, outcomeOf, times } from './distant-store.ts';

// With this TTL, no renewal tidies up what a call has left behind.
const [ttlMs, waitMs] = [600_000, 1000];

const lock = (pawl, options, work) => pawl.withLock('x', options, work);
const permit = (pawl, options, work) => pawl.semaphore('x', 1).withPermit(options, work);
const withOptions = (more) => (pawl, options, work) => lock(pawl, { ...options, ...more }, work);
const CALLS = {
  'a lock': lock,
  'a shared lock': withOptions({ mode: 'shared' }),
  'a request ID': withOptions({ requestId: 'r' }),
  'a list': (pawl, options, work) => pawl.withLock(['y', 'x'], options, work),
  'a permit': permit,
};

/**
 * Lets a call join behind `ahead` waiters, which then leave, so that it is next when the holder releases. Its client gets no
 * messages. Resolves 100 ms before the call's `waitMs` is over.
 */
async function nextInLine({ call = lock, ahead = 16, prepare = async (_) => {} } = {}) {
  const store = new DistantStore({ world: new World() });
  const { world } = store;
  const [other, client] = store.clients(2);
  const plain = call === permit ? permit : lock;
  await prepare({ world, other, client });
  const [held, leave, stop] = [Promise.withResolvers(), new AbortController(), new AbortController()];
  plain(other.pawl, { ttlMs }, () => held.promise).catch(() => {});
  times(ahead, () =>
    outcomeOf(plain(other.pawl, { ttlMs, signal: AbortSignal.any([leave.signal]) }, () => {})),
  );
  await world.advance(50);
  client.link.onMessage = () => {};
  const [endMs, runs] = [store.nowMs + waitMs, []];
  const outcome = outcomeOf(
    call(client.pawl, { ttlMs, waitMs, signal: stop.signal }, () => void runs.push(store.nowMs - endMs)),
  );
  await world.advance(50);
  leave.abort();
  /** Advances to this many ms after the end of `waitMs`. */
  const until = (ms) => world.advance(endMs + ms - store.nowMs);
  await until(-100);
  const release = async () => {
    held.resolve();
    await world.advance(20);
  };
  /** Asserts that the call has left neither a lock nor a waiter behind. */
  const expectNothingLeft = async () => {
    await release();
    await world.advance(50);
    expect(await world.settle(other.pawl.inspect('x'))).toMatchObject({ holders: [], waiting: 0 });
  };
  return { ...client, store, world, other, outcome, runs, stop, until, release, expectNothingLeft };
}

/** Delays the client's next commit. */
function delayNextCommit({ link, store }, delayMs: number): void {
  link.onCommit = (commit) => {
    link.onCommit = (next) => next();
    return store.sleep(delayMs).then(commit);
  };
}

describe('a call whose waitMs runs out behind a long queue', () => {
  it.each(Object.keys(CALLS))('runs its callback if its turn has come, with %s', async (kind) => {
    const call = await nextInLine({ call: CALLS[kind] });
    await call.release();
    expect(await call.world.settle(call.outcome)).toBe('ran');
    expect(call.runs).toHaveLength(1);
    expect(call.runs[0]).toBeLessThan(600);
    await call.expectNothingLeft();
  });

  it.each(Object.keys(CALLS))("S6: times out and leaves the queue if it hasn't, with %s", async (kind) => {
    const call = await nextInLine({ call: CALLS[kind] });
    expect(await call.world.settle(call.outcome, 150)).toBe('PAWL_ACQUIRE_TIMEOUT');
    await call.expectNothingLeft();
    expect(call.runs).toEqual([]);
  });

  it('names the holder in its error', async () => {
    let error;
    const keepError = (...given) => lock(...given).catch((thrown) => (error = thrown));
    const call = await nextInLine({ call: keepError });
    await call.world.settle(call.outcome);
    const { holders } = await call.world.settle(call.other.pawl.inspect('x'));
    expect(error.holders).toEqual(holders);
    expect(error.message).toContain(`token ${holders[0].token}`);
  });

  it('gives its grant back if it joined behind only 15 waiters', async () => {
    const call = await nextInLine({ ahead: 15 });
    await call.release();
    expect(await call.world.settle(call.outcome)).toBe('PAWL_ACQUIRE_TIMEOUT');
    await call.expectNothingLeft();
  });

  it.each([
    ['a job', (pawl, { signal: _, ...options }, work) => pawl.oncePer('x', { exactly: 1 }, work, options)],
    [
      'a flight',
      (pawl, options, compute) => pawl.singleFlight('x', { ...options, read: () => undefined, compute }),
    ],
  ])('gives its grant back if it is %s', async (_, recipe) => {
    const call = await nextInLine({ call: recipe });
    await call.release();
    await call.world.settle(call.outcome);
    await call.expectNothingLeft();
    expect(call.runs).toEqual([]);
  });

  it.each([
    ['its cancel is in flight', 20],
    ['it waits for the message about its grant', 0],
  ])('S6: never runs if it is aborted while %s', async (_, delayMs) => {
    const call = await nextInLine();
    await call.release();
    call.faults.failNext('read', { delayMs });
    await call.until(15);
    call.stop.abort();
    expect(await call.world.settle(call.outcome)).toBe('PAWL_ACQUIRE_ABORTED');
    await call.expectNothingLeft();
    expect(call.runs).toEqual([]);
  });

  it('S6: gives a grant back that it only learns of after the grace period', async () => {
    const call = await nextInLine();
    await call.release();
    call.faults.failNext('read', { replyDelayMs: 700 });
    expect(await call.world.settle(call.outcome)).toBe('PAWL_ACQUIRE_TIMEOUT');
    await call.expectNothingLeft();
    expect(call.runs).toEqual([]);
  });

  it('S6: cancels in the usual way if its first cancel fails', async () => {
    const call = await nextInLine();
    call.faults.failNext('commit', { kind: 'refused' });
    expect(await call.world.settle(call.outcome, 150)).toBe('PAWL_ACQUIRE_TIMEOUT');
    await call.expectNothingLeft();
  });

  it.each([0, 60])(
    'L5: fails within a second if the store is silent and timers are %i ms late',
    async (lagMs) => {
      const call = await nextInLine();
      const { setTimer } = call.clock;
      call.clock.setTimer = (ms, fire) => setTimer.call(call.clock, ms + lagMs, fire);
      call.faults.onCall = () => ({ kind: 'never' });
      expect(await call.world.settle(call.outcome, 1100)).toBe('PAWL_ACQUIRE_TIMEOUT');
    },
  );

  it('C8: leaves no timer behind if the client closes while it waits for the message', async () => {
    const call = await nextInLine();
    await call.release();
    await call.until(10);
    await call.world.settle(call.pawl.close());
    expect([await call.outcome, call.clock.pendingTimers]).toEqual(['PAWL_CLOSED', 0]);
    await call.expectNothingLeft();
  });

  it('S2: keeps the grant of a retry with the same request ID when its first cancel arrives late', async () => {
    const call = await nextInLine({ call: CALLS['a request ID'] });
    call.faults.failNext('commit', { kind: 'late', delayMs: 500 });
    expect(await call.world.settle(call.outcome)).toBe('PAWL_ACQUIRE_TIMEOUT');
    await call.release();
    const lease = await call.world.settle(call.pawl.acquire('x', { ttlMs, requestId: 'r' }));
    await call.until(1000);
    expect((await call.world.settle(call.other.pawl.inspect('x'))).holders).toMatchObject([
      { token: lease.token },
    ]);
  });

  it.each([
    ['in the same write as the cancel', 60, false],
    ['after the cancel', 0, false],
    ['after the cancel, and the response is lost', 0, true],
  ])('S6: cancels again if it has repeated its acquire %s', async (_, busyMs, isLost) => {
    let deliverStale;
    // An earlier call with the same ID is granted and aborted. The late message about that makes the next call ask again.
    const prepare = async ({ world, other, client }) => {
      const [lease, stop] = [await world.settle(other.pawl.acquire('x', { ttlMs })), new AbortController()];
      const aborted = outcomeOf(client.pawl.acquire('x', { ttlMs, requestId: 'r', signal: stop.signal }));
      client.link.onMessage = (deliver) => (deliverStale = deliver);
      await world.advance(50);
      await world.settle(lease.release());
      stop.abort();
      await world.settle(aborted);
    };
    const call = await nextInLine({ call: CALLS['a request ID'], prepare });
    await call.until(-10);
    if (busyMs > 0) {
      // The next commands pile up behind this one's commit, and share a write.
      delayNextCommit(call, busyMs);
      call.pawl.tryAcquire('x', { ttlMs }).catch(() => {});
    }
    await call.until(0);
    const joins = (writes) => writes.some(({ puts }) => puts.some(({ key }) => key.startsWith('wait/')));
    if (isLost)
      call.link.onCommit = (commit, writes) => {
        if (joins(writes)) call.faults.failNext('commit', { kind: 'lost' });
        return commit();
      };
    deliverStale();
    expect(await call.world.settle(call.outcome)).toBe('PAWL_ACQUIRE_TIMEOUT');
    await call.world.advance(100);
    expect((await call.world.settle(call.other.pawl.inspect('x'))).waiting).toBe(0);
  });
});

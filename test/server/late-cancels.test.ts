import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { EngineUnavailableError } from '../../src/errors/index.ts';
import { LockNode } from '../../src/node/lock-node.ts';
import { Network } from './network.ts';

const OPTIONS = { requestId: 'order-7', ttlMs: 60_000 };

/** A client whose messages the test can hold back, and another client, which holds the lock "x". */
async function setup() {
  const network = new Network();
  network.server('s');
  const [other, pawl] = [network.client('s'), network.client('s')];
  const held = await network.settle(other.acquire('x'));
  await network.settle(pawl.acquire('keeps the session open', { ttlMs: OPTIONS.ttlMs }));
  const advance = (ms) => network.time.advance(ms);
  const failure = (call) => network.settle(call.then(undefined, (error) => error));

  /** Holds back what `act` makes the client send, and moves the client to a new connection. @returns delivers the messages */
  const stallDuring = async (act) => {
    const { wire } = network;
    wire.holdRequests = true;
    await act();
    wire.drop();
    await advance(1);
    return async () => {
      wire.deliverLate();
      await advance(10);
    };
  };
  /** Lets an acquire time out in the queue. @returns delivers its cancel */
  const timeOut = async () => {
    const attempt = pawl.acquire('x', { ...OPTIONS, waitMs: 500 }).catch((error) => error);
    await advance(100);
    const deliver = await stallDuring(() => advance(450));
    expect(await network.settle(attempt)).toMatchObject({ code: 'PAWL_ACQUIRE_TIMEOUT' });
    return deliver;
  };
  return { network, other, pawl, held, advance, failure, stallDuring, timeOut };
}

describe('a retry with the same request ID, while the cancel of the first attempt has no response', () => {
  it('S2: keeps its lock when that cancel arrives', async () => {
    const { network, other, pawl, held, timeOut } = await setup();
    const deliverCancel = await timeOut();
    await network.settle(held.release());
    const lease = await network.settle(pawl.acquire('x', OPTIONS), 1000);
    await deliverCancel();
    expect(await network.settle(other.tryAcquire('x'))).toBeNull();
    await network.settle(lease.release());
  });

  it.each([0, 16])('L2: keeps its place behind %i waiters when that cancel arrives', async (ahead) => {
    const { network, other, pawl, held, advance, timeOut } = await setup();
    for (let i = 0; i < ahead; i += 1) void other.withLock('x', () => {});
    const deliverCancel = await timeOut();
    const retry = pawl.acquire('x', OPTIONS);
    await advance(500);
    await deliverCancel();
    expect(await network.settle(pawl.position('x', 'order-7'))).toBe(ahead);
    await network.settle(held.release());
    expect((await network.settle(retry, 100)).held).toBe(true);
  });

  it('S2: is safe too if the ID is one that Pawl had generated', async () => {
    const { network, other, pawl, held, advance, failure, stallDuring } = await setup();
    let requestId = '';
    pawl.on('queued', (event) => ({ requestId } = event));
    const attempt = pawl.acquire('x', { ttlMs: 60_000, waitMs: 500 }).catch((error) => error);
    await advance(100);
    const deliverCancel = await stallDuring(() => advance(450));
    await failure(attempt);
    await network.settle(held.release());
    const lease = await network.settle(pawl.acquire('x', { ttlMs: 60_000, requestId }));
    await deliverCancel();
    expect([lease.requestId, await network.settle(other.tryAcquire('x'))]).toEqual([requestId, null]);
  });

  it("S5: shows the user's ID everywhere, and returns the same lease when it is repeated", async () => {
    const { network, pawl, held, advance, failure, timeOut } = await setup();
    await timeOut();
    const queued = [];
    pawl.on('queued', ({ requestId }) => queued.push(requestId));
    const retry = pawl.acquire('x', OPTIONS);
    await advance(500);
    expect((await failure(pawl.acquire('x', OPTIONS))).message).toContain('"order-7"');
    await network.settle(held.release());
    const lease = await network.settle(retry);
    expect([queued, lease.requestId, lease.toJSON().requestId]).toEqual([['order-7'], 'order-7', 'order-7']);
    expect((await network.settle(pawl.acquire('x', OPTIONS))).token).toBe(lease.token);
    const mismatch = await failure(pawl.acquire('y', OPTIONS));
    expect(mismatch).toMatchObject({
      code: 'PAWL_REQUEST_MISMATCH',
      message: expect.stringContaining('"order-7"'),
    });
    await network.settle(lease.release());
    const finished = await failure(pawl.acquire('x', OPTIONS));
    expect([finished.code, finished.message]).toEqual([
      'PAWL_REQUEST_FINISHED',
      expect.stringContaining('"order-7"'),
    ]);
  });

  it("S6: is reported under the user's ID if it becomes an orphan", async () => {
    const { pawl, advance, timeOut } = await setup();
    await timeOut();
    await timeOut();
    const orphans = [];
    pawl.on('orphaned', (event) => orphans.push(event));
    await advance(20_000);
    expect(orphans).toEqual([{ names: ['x'], requestId: 'order-7' }]);
  });

  it.each([
    ['a notification', 1],
    ['a renewal', 0],
  ])('S5: is rejected if %s has reported a force-release', async (_, copies) => {
    const { network, other, pawl, advance, failure, stallDuring } = await setup();
    const lease = await network.settle(pawl.acquire('y', OPTIONS));
    network.faults.get('s').onMessage = () => copies;
    // Stall when the client hears of its loss, so that only its cancel is held back.
    const lost = new Promise((resolve) => pawl.on('lost', resolve));
    const stalled = lost.then(() => stallDuring(() => advance(10)));
    await network.settle(other.breakLock('y', { token: lease.token, reason: 'stuck' }));
    await network.settle(stalled);
    expect(await failure(pawl.acquire('y', OPTIONS))).toMatchObject({ code: 'PAWL_REQUEST_FINISHED' });
  });
});

describe('a job that gives up while its messages are delayed', () => {
  /** Starts the run of tick 1, which lasts until the returned function is called. */
  async function runPreviousTick({ network, other, advance }) {
    const { promise, resolve } = Promise.withResolvers();
    const running = other.oncePer('job', { exactly: 1 }, () => promise);
    await advance(10);
    return () => {
      resolve();
      return network.settle(running);
    };
  }

  // A client with another lease finds the request at a renewal, and an idle client closes its session.
  const CLIENTS = [
    ['has another lease', 60_000],
    ['is idle', 30_000],
  ];

  it.each(CLIENTS)('J2: reopens the tick if its cancel is lost and its client %s', async (_, ttlMs) => {
    const parts = await setup();
    const { network, other, pawl, advance, stallDuring } = parts;
    const finishPrevious = await runPreviousTick(parts);
    const call = pawl.oncePer('job', { exactly: 2 }, () => {}, { ttlMs, waitMs: 500 });
    await advance(100);
    await stallDuring(async () => {
      await advance(450);
      await finishPrevious();
    });
    expect(await network.settle(call)).toEqual({ ran: false, because: 'busy' });
    await advance(10_000);
    expect(await network.settle(other.oncePer('job', { exactly: 2 }, () => {}))).toMatchObject({ ran: true });
  });

  it('J2: reopens the tick if its idle client has to repeat the cancel several times', async () => {
    const parts = await setup();
    const { network, other, pawl, advance } = parts;
    const finishPrevious = await runPreviousTick(parts);
    const call = pawl.oncePer('job', { exactly: 2 }, () => {}, { ttlMs: 30_000, waitMs: 500 });
    await advance(100);
    // The server can do everything but cancel.
    const { begin } = LockNode.prototype;
    const failing = vi.spyOn(LockNode.prototype, 'begin').mockImplementation(function (asked, reply) {
      if (asked.method === 'cancel') reply.failed(new EngineUnavailableError('No response.', 'indefinite'));
      else begin.call(this, asked, reply);
    });
    onTestFinished(() => failing.mockRestore());
    expect(await network.settle(call)).toEqual({ ran: false, because: 'busy' });
    await finishPrevious();
    await advance(15_000);
    failing.mockRestore();
    await advance(5000);
    expect(await network.settle(other.oncePer('job', { exactly: 2 }, () => {}))).toMatchObject({ ran: true });
  });

  it("C1: doesn't close its idle session under a lease that begins while it repeats the cancel", async () => {
    const parts = await setup();
    const { network, pawl, advance, stallDuring } = parts;
    await runPreviousTick(parts);
    await network.settle(pawl.withLock('opens the session', { ttlMs: 30_000 }, () => {}));
    await stallDuring(() => {
      void pawl.oncePer('job', { exactly: 2 }, () => {}, { ttlMs: 30_000 });
      return advance(10);
    });
    await advance(5000);
    // The client's next message is the cancel that it sends before it closes the session.
    network.wire.holdReplies = true;
    await advance(3500);
    const acquiring = pawl.acquire('y', { ttlMs: 30_000 });
    await advance(10);
    network.wire.holdReplies = false;
    network.wire.deliverLate();
    const lease = await network.settle(acquiring);
    await advance(1000);
    expect(lease.state).toBe('held');
  });

  it('J2: reopens the tick if its cancel is lost and its client is then closed', async () => {
    const parts = await setup();
    const { network, other, pawl, advance, stallDuring } = parts;
    const finishPrevious = await runPreviousTick(parts);
    const call = pawl.oncePer('job', { exactly: 2 }, () => {}, { waitMs: 500 });
    await advance(100);
    await stallDuring(async () => {
      await advance(450);
      await finishPrevious();
    });
    await network.settle(call.then(() => pawl.close()));
    expect(await network.settle(other.oncePer('job', { exactly: 2 }, () => {}))).toMatchObject({ ran: true });
  });

  it.each(CLIENTS)('J2: reopens the tick if its acquire arrives late and its client %s', async (_, ttlMs) => {
    const parts = await setup();
    const { network, other, pawl, advance, stallDuring } = parts;
    const finishPrevious = await runPreviousTick(parts);
    await network.settle(pawl.withLock('opens the session', { ttlMs }, () => {}));
    const calls = [];
    const deliverAcquire = await stallDuring(() => {
      calls.push(pawl.oncePer('job', { exactly: 2 }, () => {}, { ttlMs }));
      return advance(10);
    });
    expect(await network.settle(calls[0])).toEqual({ ran: false, because: 'busy' });
    await finishPrevious();
    await deliverAcquire();
    expect((await network.settle(other.inspect('job'))).doneTickMs).toBe(2);
    await advance(25_000);
    expect(await network.settle(other.oncePer('job', { exactly: 2 }, () => {}))).toMatchObject({ ran: true });
  });
});

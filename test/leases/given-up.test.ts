import { describe, expect, it, onTestFinished } from 'vitest';
import { Pawl } from '../../src/client/pawl.ts';
import { InvalidArgumentError, ServerFaultError } from '../../src/errors/index.ts';
import { LockNode } from '../../src/node/lock-node.ts';
import type { Method } from '../../src/protocol/calls.ts';
import type { LockService, SignGrant } from '../../src/protocol/service.ts';
import { MemoryFaults, MemoryStore, memoryEngine, SimulatedTime } from '../../src/testing/index.ts';
import { majorCollection } from '../support/collections.ts';

/*
 * A client that gives up a lock must also release it in the store. The lock does not expire by itself, because other leases of
 * the client renew the same session.
 */

const TTL = 3000;

function setup(sign?: SignGrant) {
  const time = new SimulatedTime();
  const clock = time.clock();
  const faults = new MemoryFaults();
  const engine = memoryEngine({ store: new MemoryStore(), clock, faults });
  const node = new LockNode(engine, { clock, sign });
  /** The next call of each of these methods fails. The client does not retry after this error. */
  const failing = new Set<Method>();
  const service: LockService = {
    guarantees: node.guarantees,
    ask: (call) => (failing.delete(call.method) ? Promise.reject(new ServerFaultError()) : node.ask(call)),
    listen: (session, listener) => node.listen(session, listener),
    close: () => node.close(),
  };
  const [pawl, other] = [new Pawl(service, { clock }), new Pawl(new LockNode(engine, { clock }), { clock })];
  onTestFinished(async () => {
    const closing = Promise.all([pawl.close(), other.close()]);
    await time.advance(20_000);
    await closing;
    await engine.close();
  });
  return { time, faults, failing, service, pawl, other };
}

describe('a lock that the client gives up', () => {
  it('C5, S6: is released if the acquire throws after the store has granted it', async () => {
    const sign: SignGrant = ({ lock }) => {
      if (lock === 'x') throw new TypeError('This key signs nothing.');
      return 'signed';
    };
    const { time, pawl, other } = setup(sign);
    const kept = await pawl.acquire('y', { ttlMs: TTL });
    await expect(pawl.acquire('x', { ttlMs: TTL })).rejects.toThrow('signs nothing');
    await time.advance(100);
    expect((await other.inspect('x')).holders).toEqual([]);
    expect(kept.held).toBe(true);
  });

  it('C5, C6: is released if the node cannot sign a grant that came after a wait', async () => {
    const sign: SignGrant = () => {
      throw new TypeError('This key signs nothing.');
    };
    const { time, pawl, other } = setup(sign);
    const held = await other.acquire('x', { ttlMs: 10 * TTL });
    const waiting = pawl.acquire('x', { ttlMs: TTL }).catch((error: unknown) => error);
    await time.advance(100);
    expect((await other.inspect('x')).waiting).toBe(1);
    await held.release();
    await time.advance(TTL);
    expect(await waiting).toMatchObject({ message: 'This key signs nothing.' });
    expect((await other.inspect('x')).holders).toEqual([]);
  });

  it.each([0, 50])(
    'S6: is released if the acquire reaches the store after its cancel (commits take %i ms)',
    async (commitMs) => {
      const { time, faults, pawl, other } = setup();
      const kept = await pawl.acquire('y', { ttlMs: 60_000 });
      const abort = new AbortController();
      // For a lock-delay, the node first opens a second session. The cancel overtakes the acquire meanwhile.
      faults.failNext('openSession', { replyDelayMs: 20 });
      const settings = { ttlMs: 60_000, lockDelayMs: 1000, signal: abort.signal };
      const acquiring = pawl.acquire('x', settings).catch((error: unknown) => error);
      await time.advance(5);
      if (commitMs > 0) faults.failNext('commit', { replyDelayMs: commitMs });
      const busy = pawl.acquire('z', { ttlMs: 60_000 });
      await time.advance(5);
      abort.abort();
      await time.advance(500);
      expect(await acquiring).toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
      expect((await other.inspect('x')).holders).toEqual([]);
      expect([kept.held, (await busy).held]).toEqual([true, true]);
    },
  );

  it('S2: is not taken from a retry with the same request ID by the late response to an aborted acquire', async () => {
    const { time, faults, pawl, other } = setup();
    await pawl.acquire('y', { ttlMs: TTL });
    const [abort, settings] = [new AbortController(), { ttlMs: TTL, requestId: 'r' }];
    // The session of the lock-delay is slow to open, so the cancel and the retry both overtake the first acquire.
    faults.failNext('openSession', { replyDelayMs: 100 });
    const first = pawl.acquire('x', { ...settings, lockDelayMs: 1000, signal: abort.signal });
    await time.advance(5);
    abort.abort();
    await expect(first).rejects.toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
    const { token } = await pawl.acquire('x', settings);
    await time.advance(200);
    expect((await other.inspect('x')).holders).toMatchObject([{ token }]);
  });

  it('L1: is freed with its session if the release fails permanently', async () => {
    const { time, failing, pawl, other } = setup();
    const lease = await pawl.acquire('x', { ttlMs: TTL });
    failing.add('release');
    await expect(lease.release()).rejects.toMatchObject({ code: 'PAWL_OUTCOME_UNKNOWN' });
    expect(lease.held).toBe(false);
    await time.advance(2 * TTL);
    expect((await other.inspect('x')).holders).toEqual([]);
  });

  it.each([
    ['release', () => {}],
    ['cancel', () => new Promise(() => {})],
  ])("J1: doesn't reopen the tick of a job that has run if its %s fails", async (method, job) => {
    const { time, failing, pawl, other } = setup();
    await pawl.acquire('y', { ttlMs: TTL });
    failing.add(method);
    pawl.oncePer('job', { exactly: 1 }, job, { ttlMs: TTL, maxHoldMs: 100 }).catch(() => {});
    await time.advance(TTL);
    expect(await other.oncePer('job', { exactly: 1 }, () => {})).toEqual({ ran: false, because: 'done' });
  });

  it('L1: is released if an export fails permanently, while the session’s other leases stay held', async () => {
    const { time, failing, pawl, other } = setup();
    const [lease, kept] = [await pawl.acquire('x', { ttlMs: TTL }), await pawl.acquire('y', { ttlMs: TTL })];
    failing.add('transfer');
    await expect(lease.export()).rejects.toMatchObject({ code: 'PAWL_LEASE_LOST' });
    await time.advance(100);
    expect((await other.inspect('x')).holders).toEqual([]);
    expect(kept.held).toBe(true);
  });

  it('C4, S5: is not returned for the same request ID while its release is being retried', async () => {
    const { time, faults, pawl } = setup();
    const lease = await pawl.acquire('x', { ttlMs: TTL, requestId: 'r' });
    faults.failNext('commit', { kind: 'refused' });
    const releasing = lease.release();
    await time.advance(1);
    const again = pawl.acquire('x', { ttlMs: TTL, requestId: 'r' }).catch((error: unknown) => error);
    await time.advance(500);
    await releasing;
    expect(await again).toMatchObject({ code: 'PAWL_REQUEST_FINISHED' });
  });
});

it('C5: resume passes on an error that a retry would not fix', async () => {
  const { time, failing, pawl, other } = setup();
  const exported = await (await other.acquire('x', { ttlMs: TTL })).export();
  failing.add('transfer');
  const resuming = pawl.resume(exported).catch((error) => error);
  await time.advance(2 * TTL);
  expect(await resuming).toBeInstanceOf(ServerFaultError);
});

it('ended sessions are garbage-collected, even if each acquire has a different TTL', async () => {
  const { time, service, pawl } = setup();
  // The listener of a session stays in memory as long as the session.
  const listeners: WeakRef<object>[] = [];
  const { listen } = service;
  service.listen = (session, listener) => {
    listeners.push(new WeakRef(listener));
    return listen(session, listener);
  };
  for (let i = 0; i < 20; i += 1) await (await pawl.acquire('x', { ttlMs: TTL + i })).release();
  await time.advance(2 * TTL);
  // A new WeakRef keeps its object in memory until the event loop goes on.
  await new Promise((resolve) => setTimeout(resolve, 0));
  majorCollection();
  expect(listeners).toHaveLength(20);
  expect(listeners.filter((each) => each.deref() !== undefined).length).toBeLessThan(5);
});

it('elect rejects a missing callback before it acquires the lock', async () => {
  const { pawl, other } = setup();
  await expect(pawl.elect('x', {}, undefined as never)).rejects.toThrow(InvalidArgumentError);
  expect((await other.inspect('x')).holders).toEqual([]);
});

import { describe, expect, it } from 'vitest';
import { lockKey } from '../../src/core/names.ts';
import { connect } from '../../src/index.ts';
import { ANYBODY, Principal } from '../../src/server/principal.ts';
import { MemoryFaults, memoryEngine, SimulatedClock } from '../../src/testing/index.ts';
import { World } from '../client/world.ts';
import { DistantStore, outcomeOf, times } from './distant-store.ts';

const ttlMs = 60_000;

describe('hundreds of waiters that time out together', () => {
  it.each([
    ['one lock', () => 'busy'],
    ['different locks', (i) => `busy:${i}`],
  ])('on %s leave the connections to other calls, and each error names its holder', async (_, nameOf) => {
    const store = new DistantStore({ world: new World(), roundTripMs: 10 });
    const [{ world }, holder, { pawl, link }] = [store, store.client(), store.client()];
    const names = [...new Set(times(500, nameOf))];
    await world.settle(
      Promise.all(names.map((name) => holder.pawl.acquire(name, { ttlMs, owner: { name } }))),
    );
    const errors = times(500, (i) =>
      pawl.acquire(nameOf(i), { ttlMs, waitMs: 1000 }).catch((error) => error),
    );
    await world.advance(1100);
    expect(await world.settle(outcomeOf(pawl.withLock('free', { ttlMs, waitMs: 100 }, () => {})))).toBe(
      'ran',
    );
    for (const [i, error] of (await world.settle(Promise.all(errors))).entries())
      expect(error).toMatchObject({
        code: 'PAWL_ACQUIRE_TIMEOUT',
        holders: [{ owner: { name: nameOf(i) } }],
      });
    expect(link.maxBacklog).toBeLessThan(3);
  });
});

describe('callers that share a read of a lock, as all callers of a lock server do', () => {
  async function setup() {
    const store = new DistantStore({ world: new World(), roundTripMs: 10 });
    const [holder, reader] = [store.client(), store.client({ principal: ANYBODY })];
    const lease = await store.world.settle(holder.pawl.acquire('x', { ttlMs }));
    return { world: store.world, store, holder, reader, lease };
  }

  it('each get holders of their own, which they can change', async () => {
    const { world, store } = await setup();
    const reader = store.client();
    const timeOut = () => reader.pawl.acquire('x', { ttlMs, waitMs: 100 }).catch((error) => error);
    const [one, other] = await world.settle(Promise.all([timeOut(), timeOut()]));
    one.holders[0].owner.pid = 'redacted';
    one.holders.pop();
    expect(other.holders).toMatchObject([{ owner: { pid: String(process.pid) } }]);
  });

  it('never get a state from before their call', async () => {
    const { world, reader, lease } = await setup();
    reader.faults.failNext('read', { replyDelayMs: 100 });
    const early = reader.pawl.inspect('x');
    await world.advance(20);
    await world.settle(lease.release());
    const states = await world.settle(Promise.all([early, reader.pawl.inspect('x')]));
    expect(states.map(({ holders }) => holders.length)).toEqual([1, 0]);
  });

  it("don't wait for an earlier read that hangs", async () => {
    const { world, reader } = await setup();
    reader.faults.failNext('read', { kind: 'never' });
    reader.pawl.inspect('x').catch(() => {});
    await world.advance(20);
    expect((await world.settle(reader.pawl.inspect('x'), 500)).holders).toHaveLength(1);
  });

  it('only fail if their own lock has a corrupt record', async () => {
    const { world, reader } = await setup();
    const puts = [{ key: lockKey('corrupt'), value: '{' }];
    const engine = memoryEngine({ store: world.store, clock: world.time.clock() });
    await engine.commit([{ conditions: [], alive: [], puts, deletes: [], messages: [] }]);
    await engine.close();
    const reads = ['x', 'corrupt', 'free'].map((name) => outcomeOf(reader.pawl.inspect(name)));
    expect(await world.settle(Promise.all(reads))).toEqual(['ran', 'PAWL_STORE_CORRUPT', 'ran']);
  });

  it('see no holder without the read permission', async () => {
    const { world, store } = await setup();
    const principal = new Principal({ name: 'worker', permissions: [{ prefix: '', rights: ['acquire'] }] });
    const error = await world.failure(store.client({ principal }).pawl.acquire('x', { waitMs: 100 }));
    expect(error).toMatchObject({ code: 'PAWL_ACQUIRE_TIMEOUT', holders: [] });
  });
});

it("U1: the application's own calls of inspect don't depend on each other", async () => {
  const clock = new SimulatedClock();
  const faults = new MemoryFaults();
  await using pawl = await connect(memoryEngine({ clock, faults }), { clock });
  faults.failNext('read', { kind: 'never' });
  pawl.inspect('a').catch(() => {});
  expect((await pawl.inspect('b')).holders).toEqual([]);
});

import { describe, expect, it } from 'vitest';
import { memoryOnceStore } from '../../src/once/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from './world.ts';

const defaults = { ttlMs: 3000, waitMs: 200, maxHoldMs: 1000, owner: { zone: 'east', role: 'web' } };
const codeOf = (call) => call.catch((error) => error.code);

function setup() {
  const world = new World();
  const [{ pawl, clock }, other] = [world.process({ defaults }), world.process().pawl];
  return { world, pawl, other, slow: () => sleep(clock, 5000).then(() => 'done') };
}

describe('defaults', () => {
  it('C9: fill in what a call leaves out, and Infinity lifts a limit', async () => {
    const { world, pawl, slow } = setup();
    const cut = codeOf(pawl.withLock('x', { owner: { role: 'job' }, maxHoldMs: undefined }, slow));
    await world.advance(0);
    const { holders } = await world.settle(pawl.inspect('x'));
    expect(holders).toMatchObject([
      { ttlMs: 3000, owner: { zone: 'east', role: 'job', pid: String(process.pid) } },
    ]);
    const calls = [
      cut,
      codeOf(pawl.acquire('x')),
      pawl.withLock('x', { waitMs: Infinity, maxHoldMs: Infinity }, slow),
    ];
    expect(await world.settle(Promise.all(calls))).toEqual([
      'PAWL_LEASE_LOST',
      'PAWL_ACQUIRE_TIMEOUT',
      'done',
    ]);
  });

  it('C9: do not limit a leader, a shard, or a leader’s lease that a nested call shares', async () => {
    const { world, pawl, other, slow } = setup();
    void other.withLock('x', slow);
    await world.advance(0);
    const leading = pawl.elect('x', () => pawl.withLock('x', { reentrant: true }, slow));
    const stop = new AbortController();
    const states = [];
    const work = (lease) => slow().then(() => states.push(lease.state) && stop.abort());
    const spreading = pawl.spread('g', { shards: ['a'], signal: stop.signal }, work);
    expect([await world.settle(leading), await world.settle(spreading), states]).toEqual([
      'done',
      undefined,
      ['held'],
    ]);
  });

  it.each([
    ['waits for it', {}, 'done'],
    ["cuts it off at the call's own limit", { maxHoldMs: 1000 }, 'PAWL_LEASE_LOST'],
  ])('C9: do not limit a compute with singleUse, so a shutdown %s', async (_, limit, result) => {
    const { world, pawl, slow } = setup();
    const singleUse = { store: memoryOnceStore(), input: () => 'refresh token' };
    const call = codeOf(pawl.singleFlight('x', { read() {}, compute: slow, singleUse, ...limit }));
    await world.advance(100);
    await world.settle(pawl.close());
    expect(await world.settle(call)).toBe(result);
  });

  it('C9: do not make tryAcquire, tryWithLock or oncePer wait, and do not limit the wait of a job with takeOver', async () => {
    const { world, pawl, other, slow } = setup();
    void other.withLock('x', slow);
    await world.advance(0);
    const skipping = [
      pawl.tryAcquire('x'),
      pawl.tryWithLock('x', slow),
      pawl.oncePer('x', { exactly: 1 }, slow),
    ];
    expect(await world.settle(Promise.all(skipping), 50)).toMatchObject([
      null,
      { ran: false },
      { because: 'busy' },
    ]);
    expect(await world.settle(pawl.oncePer('x', { exactly: 1 }, () => {}, { takeOver: true }))).toMatchObject(
      {
        ran: true,
      },
    );
  });

  it.each([
    [{ maxHoldMs: 0 }, 'defaults.maxHoldMs'],
    [{ ttlMs: Infinity }, 'defaults.ttlMs'],
    [{ lockDelayMs: 1 }, 'lockDelayMs'],
    [5000, 'defaults'],
  ])('are validated when the client is created: %j is rejected', (wrong, parameter) => {
    expect(() => new World().process({ defaults: wrong })).toThrow(expect.objectContaining({ parameter }));
  });
});

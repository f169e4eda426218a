import { describe, expect, it } from 'vitest';
import type { Lease } from '../../src/leases/lease.ts';
import { World } from '../client/world.ts';

function stopped({ signal }: Lease): Promise<void> {
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve()));
}

describe('an election', () => {
  it('has one leader at a time, and goes on after a loss with a higher token', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const reigns: [string, bigint][] = [];
    const stop = new AbortController();
    const lead = (who: string) => async (lease: Lease) => {
      reigns.push([who, lease.token]);
      await new Promise<void>((resolve) => lease.signal.addEventListener('abort', () => resolve()));
      lease.signal.throwIfAborted();
    };
    const campaigns = [
      world.failure(a.pawl.elect('leader', { ttlMs: 600, signal: stop.signal }, lead('a'))),
      world.failure(b.pawl.elect('leader', { ttlMs: 600, signal: stop.signal }, lead('b'))),
    ];
    await world.advance(100);
    expect(reigns.map(([who]) => who)).toEqual(['a']);
    a.faults.unreachable = true;
    await world.advance(1000);
    a.faults.unreachable = false;
    await world.advance(1000);
    expect(reigns.map(([who]) => who)).toEqual(['a', 'b']);
    b.faults.unreachable = true;
    await world.advance(1000);
    b.faults.unreachable = false;
    await world.advance(1000);
    expect(reigns.map(([who]) => who)).toEqual(['a', 'b', 'a']);
    const tokens = reigns.map(([, token]) => token);
    expect(tokens).toEqual([...tokens].sort((x, y) => (x < y ? -1 : 1)));
    stop.abort();
    await world.settle(a.pawl.close());
    for (const campaign of campaigns) expect((await campaign).code).toMatch(/ABORTED|CLOSED/);
  });

  it('ends with what the leader returns or throws', async () => {
    const world = new World();
    const { pawl } = world.process();
    expect(await pawl.elect('leader', {}, () => 7)).toBe(7);
    await expect(pawl.elect('leader', {}, () => Promise.reject(new Error('mine')))).rejects.toThrow('mine');
    expect(world.store.size).toBe(0);
  });

  it('reports each change of leader through observe', async () => {
    const world = new World();
    const { pawl } = world.process();
    const seen: (bigint | null)[] = [];
    const stop = new AbortController();
    const observing = (async () => {
      for await (const leader of pawl.observe('leader', { signal: stop.signal }))
        seen.push(leader?.token ?? null);
    })();
    await world.advance(300);
    const first = await pawl.acquire('leader');
    await world.advance(300);
    await first.release();
    await world.advance(300);
    stop.abort();
    await world.settle(observing);
    expect(seen).toEqual([null, first.token, null]);
  });

  it('S3: reports no leader through observe during the lock-delay of a leader that has crashed', async () => {
    const world = new World();
    const [leader, observer] = [world.process(), world.process()];
    const { token } = await leader.pawl.acquire('leader', { ttlMs: 3000, lockDelayMs: 60_000 });
    const leaders = observer.pawl.observe('leader');
    expect((await leaders.next()).value).toMatchObject({ token });
    leader.faults.unreachable = true;
    const next = leaders.next();
    await world.advance(10_000);
    const newcomer = observer.pawl.observe('leader');
    expect((await newcomer.next()).value).toBeNull();
    expect((await world.settle(next, 10_000)).value).toBeNull();
    expect(await observer.pawl.tryAcquire('leader')).toBeNull();
    await Promise.all([leaders.return(), newcomer.return()]);
  });

  it.each([
    ['has room for it', 100, {}, 'true'],
    ['has exactly enough room for it', 1001, {}, 'true'],
    ['is one byte too large for it', 1002, {}, undefined],
    ['is as large as allowed', 1024, {}, undefined],
    ['has that label already', 100, { 'pawl.election': 'mine' }, 'mine'],
  ])('U1: hides its own label from observe, and keeps an owner that %s', async (_, bytes, labels, stored) => {
    const world = new World();
    const base = { host: 'größe', pid: '1', ...labels, text: '' };
    const { text, ...defaults } = base;
    const owner = { text: 'x'.repeat(bytes - Buffer.byteLength(JSON.stringify(base))) };
    const { pawl } = world.process({ defaults: { owner: defaults } });
    const leading = pawl.elect('leader', { owner }, async () => {
      const [holder] = (await pawl.inspect('leader')).holders;
      for await (const leader of pawl.observe('leader')) return [holder.owner['pawl.election'], leader.owner];
    });
    expect(await world.settle(leading)).toEqual([stored, { ...defaults, ...owner }]);
  });

  it.each([{ mode: 'shared' }, { waitMs: 0 }, { requestId: 'one' }])('S2: rejects %j', async (settings) => {
    const world = new World();
    const error = await world.failure(world.process().pawl.elect('leader', settings, () => {}));
    expect(error).toMatchObject({ code: 'PAWL_INVALID_ARGUMENT', parameter: Object.keys(settings)[0] });
  });

  it('L1: a leader whose own signal aborts hands over at once, however long its TTL', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    const stop = new AbortController();
    const first = a.pawl.elect('leader', { ttlMs: 60_000, signal: stop.signal }, async (lease) => {
      await stopped(lease);
      expect(lease.signal.reason).toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED', cause: 'enough' });
      expect(lease.held).toBe(true);
      return 'handed over';
    });
    await world.advance(100);
    const second = b.pawl.elect('leader', { ttlMs: 60_000 }, () => b.clock.monotonicMs());
    await world.advance(100);
    const abortedMs = b.clock.monotonicMs();
    stop.abort('enough');
    expect(await world.settle(first)).toBe('handed over');
    expect((await world.settle(second)) - abortedMs).toBeLessThan(50);
  });

  it('L1: a candidate whose signal aborts in the moment of its election does not lead, and leaves nothing', async () => {
    const world = new World();
    const { pawl } = world.process();
    const stop = new AbortController();
    pawl.on('acquired', () => stop.abort());
    const elected = pawl.elect('leader', { signal: stop.signal }, () => 'led');
    expect(await world.failure(elected)).toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
    expect((await pawl.inspect('leader')).holders).toEqual([]);
  });

  it.each([
    ['returns', () => 'stopped'],
    ['throws the reason', (lease: Lease) => lease.signal.throwIfAborted()],
    // `setTimeout` of `node:timers/promises` throws such an error when its signal aborts.
    [
      'throws an error of its own',
      (lease: Lease) => Promise.reject(new Error('x', { cause: lease.signal.reason })),
    ],
  ])('makes a leader a candidate again if it %s after its lease was briefly at risk', async (_how, end) => {
    const world = new World();
    const { pawl, faults } = world.process();
    const reigns: bigint[] = [];
    const campaign = pawl.elect('leader', { ttlMs: 6000 }, async (lease): Promise<unknown> => {
      reigns.push(lease.token);
      if (reigns.length === 2) return 'done';
      await stopped(lease);
      expect(lease.state).toBe('atRisk');
      faults.unreachable = false;
      return end(lease);
    });
    await world.advance(100);
    faults.unreachable = true;
    expect(await world.settle(campaign)).toBe('done');
    expect(reigns[1]).toBeGreaterThan(reigns[0] ?? 0n);
  });

  it('makes a leader a candidate again if it throws before its client knows of the loss', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    a.faults.onMessage = () => 0;
    const failures: unknown[] = [];
    a.pawl.on('campaignFailed', ({ error }) => failures.push(error));
    const stale = new Error('stale token');
    let reigns = 0;
    const campaign = a.pawl.elect('leader', {}, async (lease) => {
      reigns += 1;
      if (reigns === 2) return 'done';
      await b.pawl.breakLock('leader', { token: lease.token, reason: 'test' });
      throw stale;
    });
    expect(await world.settle(campaign)).toBe('done');
    expect(failures).toEqual([stale]);
  });

  it('keeps a candidate running through an outage, a full queue, an expired session and a missed forced release', async () => {
    const world = new World();
    const [a, b, c] = [world.process(), world.process({ maxWaiters: 1 }), world.process()];
    const codes = new Set<unknown>();
    b.pawl.on('campaignFailed', ({ error }) => codes.add((error as { code?: string }).code));
    const held = await a.pawl.acquire('leader');
    const giveUp = new AbortController();
    const other = world.failure(c.pawl.acquire('leader', { signal: giveUp.signal }));
    await world.advance(50);
    const campaign = b.pawl.elect('leader', { ttlMs: 3000 }, ({ token }) => token);
    await world.advance(1000);
    giveUp.abort();
    await other;
    await world.advance(1500);
    b.faults.unreachable = true;
    await world.advance(10_000);
    b.faults.unreachable = false;
    await world.advance(2000);
    expect((await a.pawl.inspect('leader')).waiting).toBe(1);
    // The candidate is not told that it got the lock. Another client breaks the lock before the candidate finds out.
    b.faults.onMessage = () => 0;
    await held.release();
    const [granted] = (await a.pawl.inspect('leader')).holders;
    await a.pawl.breakLock('leader', { token: granted?.token ?? 0n, reason: 'test' });
    b.faults.onMessage = undefined;
    expect(await world.settle(campaign)).toBeGreaterThan(granted?.token ?? 0n);
    expect([...codes].sort()).toEqual([
      'PAWL_ENGINE_UNAVAILABLE',
      'PAWL_QUEUE_FULL',
      'PAWL_REQUEST_FINISHED',
      'PAWL_SESSION_ENDED',
    ]);
  });

  it('ends immediately if a candidate’s signal aborts during its retry backoff', async () => {
    const world = new World();
    const { pawl, faults, clock } = world.process();
    faults.unreachable = true;
    const stop = new AbortController();
    const campaign = world.failure(pawl.elect('leader', { signal: stop.signal }, () => 'led'));
    await world.advance(100);
    const abortedMs = clock.monotonicMs();
    stop.abort();
    expect(await campaign).toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
    expect(clock.monotonicMs() - abortedMs).toBeLessThan(50);
  });

  it('keeps an observer running through an outage, unless its first read fails', async () => {
    const world = new World();
    const [a, b] = [world.process(), world.process()];
    a.faults.unreachable = true;
    expect(await world.failure(a.pawl.observe('leader').next())).toMatchObject({
      code: 'PAWL_ENGINE_UNAVAILABLE',
    });
    a.faults.unreachable = false;
    const leaders = a.pawl.observe('leader');
    expect((await leaders.next()).value).toBeNull();
    const next = leaders.next();
    a.faults.unreachable = true;
    await world.advance(3000);
    const { token } = await b.pawl.acquire('leader');
    a.faults.unreachable = false;
    expect((await world.settle(next)).value).toMatchObject({ token });
    await leaders.return();
  });
});

import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { sleep } from '../../src/runtime/clock.ts';
import { World } from '../client/world.ts';

const OUTAGE = { code: 'PAWL_ENGINE_UNAVAILABLE' };
const span = { spanContext: () => ({ traceId: 'c'.repeat(32), spanId: 'd'.repeat(16), traceFlags: 1 }) };
const tracer = { startSpan: () => span };

describe('oncePer in an outage of the store', () => {
  it.each([{ takeOver: true }, { waitMs: 50_000 }])(
    'J2: with %j, waits out a 40 s outage and runs the tick once',
    async (settings) => {
      const world = new World();
      const replicas = [world.process(), world.process()];
      await world.settle(replicas[0].pawl.withLock('warm', () => {}));
      for (const { faults } of replicas) faults.unreachable = true;
      const calls = replicas.map(({ pawl }) => pawl.oncePer('job', { exactly: 1 }, () => {}, settings));
      await world.advance(40_000);
      for (const { faults } of replicas) faults.unreachable = false;
      expect((await world.settle(Promise.all(calls), 2000)).map(({ ran }) => ran).sort()).toEqual([
        false,
        true,
      ]);
    },
  );

  it('J2: runs the tick after an outage of 40 seconds with default settings', async () => {
    const world = new World();
    const { pawl, faults, clock } = world.process();
    faults.unreachable = true;
    clock.setTimer(40_000, () => Object.assign(faults, { unreachable: false }));
    expect(await world.settle(pawl.oncePer('job', { exactly: 1 }, () => 7))).toEqual({ ran: true, value: 7 });
  });

  it.each([
    [{}, 60],
    [{ waitMs: 0 }, 0],
    [{ takeOver: true, waitMs: 0 }, 0],
    [{ waitMs: 3000 }, 3],
    [{ takeOver: true }, 60],
  ])('J2, L5: with %j, fails after %i s', async (settings, seconds) => {
    const world = new World();
    const { pawl, faults } = world.process();
    faults.unreachable = true;
    expect(await world.failure(pawl.oncePer('job', { exactly: 1 }, () => {}, settings))).toMatchObject(
      OUTAGE,
    );
    expect(Math.floor(world.time.nowMs / 1000)).toBe(seconds);
  });

  it.each([
    ['while its session lives', 600_000, 0, 60_000],
    ['once its session has expired in the queue, however long it had waited', 1000, 70_000, 131_000],
  ])('J2: retries for a minute %s', async (_, ttlMs, downAtMs, endsAtMs) => {
    const world = new World();
    const { pawl, faults, clock } = world.process();
    await world.process().pawl.acquire('job', { ttlMs: 600_000 });
    await pawl.acquire('opens the session', { ttlMs });
    clock.setTimer(downAtMs, () => Object.assign(faults, { unreachable: true }));
    await world.advance(0);
    let error: unknown;
    pawl
      .oncePer('job', { exactly: 1 }, () => {}, { takeOver: true, ttlMs })
      .catch((thrown) => (error = thrown));
    await world.advance(endsAtMs - 1000);
    expect(error).toBeUndefined();
    await world.advance(2000);
    expect(error).toMatchObject(OUTAGE);
  });

  it.each([2000, 6000, 10_000, 60_000])(
    'J2: with waitMs: 0, fails within 20 s if sessions open but acquires get no response, with a TTL of %i ms',
    async (ttlMs) => {
      const world = new World();
      const { pawl, faults } = world.process();
      faults.onCall = (method) => (method === 'openSession' ? undefined : { delayMs: 30_000 });
      const error = await world.failure(
        pawl.oncePer('job', { exactly: 1 }, () => {}, { ttlMs, waitMs: 0 }),
        20_000,
      );
      expect(error.outcome).toBe('indefinite');
      faults.onCall = undefined;
      await world.advance(60_000);
    },
  );

  it("C5: doesn't call an outage definite if an earlier attempt may have been granted the tick", async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    faults.onCall = (method) => {
      if (method !== 'commit') return undefined;
      Object.assign(faults, { onCall: undefined, unreachable: true });
      return { replyDelayMs: 4000 };
    };
    const error = await world.failure(pawl.oncePer('job', { exactly: 1 }, () => {}, { ttlMs: 2000 }));
    expect(error).toMatchObject({ ...OUTAGE, outcome: 'indefinite' });
  });

  it('C5: calls an outage definite if no attempt has reached the store', async () => {
    const world = new World();
    const { pawl, faults } = world.process();
    faults.unreachable = true;
    expect(await world.failure(pawl.oncePer('job', { exactly: 1 }, () => {}, { waitMs: 0 }))).toMatchObject({
      ...OUTAGE,
      outcome: 'definite',
    });
  });

  it('J2: stops retrying when its signal aborts', async () => {
    const world = new World();
    const { pawl, faults, clock } = world.process();
    const stop = new AbortController();
    clock.setTimer(5000, () => stop.abort());
    faults.unreachable = true;
    const call = pawl.oncePer('job', { exactly: 1 }, () => {}, { takeOver: true, signal: stop.signal });
    expect(await world.failure(call, 5100)).toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
  });

  it.each([
    [5000, { ran: true }],
    [20_000, { code: 'PAWL_OUTCOME_UNKNOWN' }],
  ])(
    'J1: does not report a tick as done if it missed its own grant in an outage of %i ms',
    async (outageMs, result) => {
      const world = new World();
      const { pawl, faults } = world.process();
      faults.onCall = (method) => {
        if (method !== 'commit') return undefined;
        Object.assign(faults, { onCall: undefined, unreachable: true });
        return { kind: 'lost' };
      };
      const call = pawl.oncePer('job', { exactly: 1 }, () => {}, { waitMs: 50_000 }).catch((error) => error);
      await world.advance(outageMs);
      faults.unreachable = false;
      expect(await world.settle(call)).toMatchObject(result);
    },
  );

  it.each([
    ['without a tracer', undefined],
    ['with a tracer', tracer],
  ])(
    'J2: runs the tick after a missed grant whose session lasts longer in the store than in the client, %s',
    async (_, tracer) => {
      const world = new World();
      const { pawl, faults } = world.process({ tracer });
      await world.settle(pawl.withLock('warm', () => {}));
      faults.onCall = (method) => {
        if (method === 'commit')
          faults.onCall = (next) => (next === 'endSession' ? { kind: 'refused' } : { kind: 'lost' });
        return method === 'commit' ? { kind: 'lost' } : undefined;
      };
      const call = pawl.oncePer('job', { exactly: 1 }, () => {}, { waitMs: 50_000 }).catch((error) => error);
      await world.advance(10_500);
      faults.onCall = undefined;
      expect(await world.settle(call)).toMatchObject({ ran: true });
    },
  );

  it.each([
    ['has finished', 0, undefined],
    ['still runs', 60_000, undefined],
    ['still runs, with tracers', 60_000, tracer],
  ])(
    'J2: after an outage, reports a tick as done that another instance took and %s',
    async (_, runMs, tracer) => {
      const world = new World();
      const [loser, winner] = [world.process({ tracer }), world.process({ tracer })];
      await world.settle(loser.pawl.withLock('warm', () => {}));
      // The loser can't tell whether its requests reached the store.
      loser.faults.unreachable = true;
      const call = loser.pawl.oncePer('job', { exactly: 1 }, () => {}, {
        waitMs: 50_000,
        owner: { name: 'loser' },
      });
      void winner.pawl.oncePer('job', { exactly: 1 }, () => sleep(winner.clock, runMs), {
        owner: { name: 'winner' },
      });
      await world.advance(20_000);
      loser.faults.unreachable = false;
      expect(await world.settle(call, 2000)).toEqual({ ran: false, because: 'done' });
      await world.advance(runMs);
    },
  );
});

describe.each([{}, { waitMs: 5000 }])('oncePer with %j and a signal', (settings) => {
  it("S6: doesn't use up the tick if the signal has already aborted", async () => {
    const world = new World();
    const { pawl } = world.process();
    const call = (signal) => pawl.oncePer('job', { exactly: 1 }, () => {}, { ...settings, signal });
    expect(await world.failure(call(AbortSignal.abort()))).toMatchObject({ code: 'PAWL_ACQUIRE_ABORTED' });
    expect(await world.settle(call(undefined))).toMatchObject({ ran: true });
  });

  it('C8: leaves no listener on the signal, and no timer after close()', async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    const { signal } = new AbortController();
    await world.settle(pawl.oncePer('job', { exactly: 1 }, () => {}, { ...settings, signal }));
    await world.settle(pawl.close());
    expect([getEventListeners(signal, 'abort'), clock.pendingTimers]).toEqual([[], 0]);
  });
});

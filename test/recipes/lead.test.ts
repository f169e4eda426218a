import { describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/index.ts';
import { PawlModule } from '../../src/nest/index.ts';
import { pause } from '../../src/runtime/clock.ts';
import { memoryEngine } from '../../src/testing/index.ts';
import { World } from '../client/world.ts';
import { fail, MINUTE } from './schedule-scene.ts';

const hang = () => new Promise(() => {});
/** Simulated hours are quick with few renewals. */
const LONG_TTL = { ttlMs: 5 * MINUTE };

/** Starts instances, one after another, that all lead "outbox" with this step. */
async function start(count: number, step, settings = {}, options = {}) {
  const world = new World();
  const clock = world.time.clock();
  const zeroMs = clock.monotonicMs();
  const scene = { world, starts: [], entries: [], instances: [], maxRunning: 0 };
  const wait = (ms: number) => pause(clock, ms, undefined);
  let running = 0;
  for (let instance = 0; instance < count; instance += 1) {
    const process = world.process({ log: (entry) => scene.entries.push(entry), ...options });
    scene.instances.push(process);
    const counted = async (lease) => {
      const nth = scene.starts.push({ instance, atMs: clock.monotonicMs() - zeroMs, lease });
      running += 1;
      scene.maxRunning = Math.max(scene.maxRunning, running);
      try {
        return await step({ lease, nth, instance, wait });
      } finally {
        running -= 1;
      }
    };
    process.pawl.lead('outbox', counted, settings);
    await world.advance(10);
  }
  return scene;
}

const leadersOf = ({ starts }) => [...new Set(starts.map(({ instance }) => instance))];
const eventsOf = ({ entries }) => entries.map(({ event }) => event);

describe('the steps of a leader', () => {
  it('E1: run on one instance, once a second, and log nothing', async () => {
    const scene = await start(3, () => {});
    await scene.world.advance(10_000);
    expect([scene.starts.length, leadersOf(scene), scene.entries]).toEqual([11, [0], []]);
  });

  it.each([
    [{ more: true }, 20],
    [true, 1],
    [{ more: 1 }, 1],
    [null, 1],
  ])('only follow each other without a pause for { more: true }, here for %j', async (result, count) => {
    const scene = await start(1, ({ nth }) => (nth < 20 ? result : undefined));
    expect(scene.starts).toHaveLength(count);
  });

  it('E1: never overlap if they take 20 minutes, but each is logged after five', async () => {
    const scene = await start(2, ({ wait }) => wait(20 * MINUTE), LONG_TTL);
    await scene.world.advance(5 * MINUTE - 1000);
    expect(scene.entries).toEqual([]);
    await scene.world.advance(30 * MINUTE);
    expect([scene.maxRunning, leadersOf(scene), eventsOf(scene)]).toEqual([
      1,
      [0],
      ['stepFailed', 'stepFailed'],
    ]);
    expect(scene.entries[0].message).toMatch(/"outbox" has been in one step for 300000 ms.*maxHoldMs/);
    expect(scene.starts[0].lease.finishRequested.aborted).toBe(false);
  });

  it('keep their pause, and the election continues, if they release the lease themselves', async () => {
    const scene = await start(1, ({ lease }) => lease.release());
    await scene.world.advance(5500);
    expect([scene.starts.length, scene.entries]).toEqual([6, []]);
  });

  it('do not share the lease of a callback that starts them', async () => {
    const world = new World();
    const { pawl } = world.process();
    const order = [];
    const step = () => pawl.withLock('outer', () => order.push('step'));
    await world.settle(
      pawl.withLock('outer', async () => {
        pawl.lead('outbox', step);
        await pause(world.time.clock(), 100, undefined);
        order.push('callback');
      }),
    );
    await world.advance(100);
    expect(order).toEqual(['callback', 'step']);
  });
});

describe('a step that fails', () => {
  it('E2: is logged with its stack, and the lead settles on an instance that works', async () => {
    const scene = await start(3, ({ instance }) => instance !== 2 && fail());
    await scene.world.advance(10_000);
    expect(scene.starts.map(({ instance }) => instance).join('')).toMatch(/^012{8,}$/);
    expect(scene.entries[0]).toMatchObject({
      level: 'error',
      event: 'stepFailed',
      message: expect.stringContaining('The provider is down.'),
      stack: expect.stringContaining('schedule-scene.ts'),
    });
  });

  it('E2: is tried once a second in all if every instance fails, and they all remain candidates', async () => {
    const scene = await start(10, fail, { pauseMs: 10 });
    await scene.world.advance(20_000);
    expect([scene.starts.length, leadersOf(scene).length]).toEqual([21, 10]);
  });

  it('E2: is followed by another after an outage of the store', async () => {
    const scene = await start(2, ({ wait }) => wait(300));
    for (const { faults } of scene.instances) faults.unreachable = true;
    await scene.world.advance(2 * MINUTE);
    const before = scene.starts.length;
    for (const { faults } of scene.instances) faults.unreachable = false;
    await scene.world.advance(20_000);
    expect(scene.starts.length).toBeGreaterThan(before);
    expect(scene.maxRunning).toBe(1);
  });

  it('E2: does not end the election if the name is in use for a semaphore for a while', async () => {
    const world = new World();
    const permit = await world.settle(world.process().pawl.semaphore('outbox', 2).acquire());
    const [entries, steps] = [[], []];
    world.process({ log: (entry) => entries.push(entry) }).pawl.lead('outbox', () => steps.push(1));
    await world.advance(5000);
    await world.settle(permit.release());
    await world.advance(1500);
    expect([entries[0].event, steps.length > 0]).toEqual(['campaignFailed', true]);
  });
});

describe('a step that hangs', () => {
  it.each([
    ['its own maxHoldMs', { maxHoldMs: MINUTE }, {}],
    ["the client's default", {}, { defaults: { maxHoldMs: MINUTE, waitMs: 1000 } }],
  ])('E2: is asked to finish after half of %s, and cut off at its end', async (_, settings, options) => {
    const scene = await start(2, ({ nth }) => nth === 1 && hang(), settings, options);
    await scene.world.advance(MINUTE / 2);
    expect([scene.starts.length, scene.starts[0].lease.finishRequested.aborted]).toEqual([1, true]);
    await scene.world.advance(MINUTE / 2 + 100);
    expect([leadersOf(scene), eventsOf(scene)]).toEqual([
      [0, 1],
      ['stepFailed', 'leaseLost'],
    ]);
    expect(scene.entries[1].message).toContain('its maxHoldMs of 60000 ms');
  });

  const extendNested = (pawl) =>
    pawl.withLock('outbox', { reentrant: true }, (inner) => inner.extendHold(MINUTE));
  it.each([
    ['with a limit', { maxHoldMs: MINUTE }, (lease) => lease.extendHold(MINUTE)],
    ['without one', {}, (lease) => lease.extendHold(MINUTE)],
    ['from a nested call', { maxHoldMs: MINUTE }, (_, pawl) => extendNested(pawl)],
  ])('H4: is only asked to finish once it stops calling extendHold %s', async (_, settings, extend) => {
    const step = async ({ lease, wait }) => {
      for (let item = 0; item < 20; item += 1)
        await wait(20_000).then(() => extend(lease, scene.instances[0].pawl));
      await hang();
    };
    const scene = await start(1, step, { ...LONG_TTL, ...settings });
    const { finishRequested } = scene.starts[0].lease;
    await scene.world.advance(20 * 20_000 + 25_000);
    expect([finishRequested.aborted, scene.entries]).toEqual([false, []]);
    await scene.world.advance(10_000);
    expect([finishRequested.aborted, eventsOf(scene)]).toEqual([true, ['stepFailed']]);
  });

  it('C9: is the only thing that maxHoldMs limits, unlike a long term or a long pause', async () => {
    const scene = await start(2, ({ wait }) => wait(400), { maxHoldMs: 1000, pauseMs: 5000 });
    await scene.world.advance(MINUTE);
    expect([leadersOf(scene), scene.entries]).toEqual([[0], []]);
  });

  it.each([
    ['itself', hang],
    ['in waitUntil', (lease) => lease.waitUntil(hang())],
  ])(
    'E2: %s, keeps the only instance from leading for five minutes if it has lost its lease',
    async (_, stall) => {
      const scene = await start(1, ({ nth, lease }) => nth === 1 && stall(lease));
      const [{ faults }] = scene.instances;
      faults.unreachable = true;
      await scene.world.advance(20_000);
      faults.unreachable = false;
      await scene.world.advance(4 * MINUTE);
      expect([scene.starts.length, scene.starts[0].lease.finishRequested.aborted]).toEqual([1, true]);
      await scene.world.advance(MINUTE);
      expect(scene.starts.length).toBeGreaterThan(1);
    },
  );
});

describe('a leader that stops', () => {
  const slowStep = ({ lease, wait }) => wait(5000).then(() => lease.assertHeld());

  it.each([
    ['close()', (pawl) => pawl.close()],
    ["Nest's shutdown", (pawl) => new PawlModule(pawl).beforeApplicationShutdown()],
  ])('C8: finishes its step during %s, and the next instance follows immediately', async (_, stop) => {
    const scene = await start(2, slowStep);
    const stopped = stop(scene.instances[0].pawl);
    expect(scene.starts[0].lease.finishRequested.aborted).toBe(true);
    await scene.world.settle(stopped);
    expect(scene.starts[0].lease.state).toBe('released');
    await scene.world.advance(100);
    expect([scene.maxRunning, scene.starts[1].instance, scene.entries]).toEqual([1, 1, []]);
    expect(scene.starts[1].atMs).toBeLessThan(5100);
  });

  it('C8: finishes a step that has lost its lease before close() returns', async () => {
    let isDone = false;
    const scene = await start(1, ({ wait }) => wait(5000).then(() => (isDone = true)));
    const [{ pawl }] = scene.instances;
    await scene.world.settle(
      pawl.breakLock('outbox', { token: scene.starts[0].lease.token, reason: 'test' }),
    );
    await scene.world.advance(100);
    await scene.world.settle(pawl.close());
    expect(isDone).toBe(true);
  });

  it('does not log the abort that a shutdown has caused in its step', async () => {
    const scene = await start(1, ({ lease, wait }) => wait(500).then(() => lease.signal.throwIfAborted()));
    await scene.world.settle(scene.instances[0].pawl.close());
    expect(scene.entries).toEqual([]);
  });

  it('steps down during its pause when it is asked to, and remains a candidate', async () => {
    const scene = await start(2, () => {}, { pauseMs: MINUTE });
    for (const _ of [1, 2]) {
      await scene.world.settle(scene.instances[0].pawl.requestFinish('outbox'));
      await scene.world.advance(100);
    }
    expect(scene.starts.map(({ instance }) => instance)).toEqual([0, 1, 0]);
  });

  it('leaves the election when its signal aborts, which frees the name', async () => {
    const stop = new AbortController();
    const scene = await start(1, () => {}, { signal: stop.signal });
    const [{ pawl }] = scene.instances;
    expect(() => pawl.lead('outbox', fail)).toThrow('already has a schedule or a leader named "outbox"');
    stop.abort();
    await scene.world.advance(5000);
    expect([scene.starts.length, scene.entries, scene.world.store.size]).toEqual([1, [], 0]);
    pawl.lead('outbox', () => {});
  });
});

it.each([
  [['a'], 'lead is missing its callback'],
  [['a', { pauseMs: 5 }, fail], 'Call it as lead(name, step) or lead(name, step, options)'],
  [['a', fail, 300], '{ pauseMs: 300 }'],
  [['a', fail, { pauseMs: -1 }], 'pauseMs'],
  [['a', fail, { maxHoldMs: 0 }], 'maxHoldMs'],
  [['a', fail, { waitMs: 1 }], 'waitMs'],
  [['job-undefined', fail], 'undefined'],
])('lead rejects the arguments %j immediately', (args, message) => {
  const { pawl } = new World().process();
  expect(() => pawl.lead(...args)).toThrow(message);
});

describe('with a blocked event loop', () => {
  async function realClient() {
    const entries = [];
    const pawl = await connect(memoryEngine(), { log: (entry) => entries.push(entry) });
    onTestFinished(() => pawl.close());
    return { pawl, entries };
  }

  it.each([
    ['lead', (pawl, work) => pawl.lead('outbox', work, { ttlMs: 500 })],
    [
      'spread',
      (pawl, work) => void pawl.spread('group', { shards: ['a'], ttlMs: 500 }, work).catch(() => {}),
    ],
  ])('C3: finishRequested of %s has aborted before the next item, like signal', async (_, begin) => {
    const { pawl } = await realClient();
    const seen = Promise.withResolvers();
    let isFirst = true;
    begin(pawl, ({ finishRequested }) => {
      if (isFirst) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 600);
      isFirst = false;
      seen.resolve(finishRequested.aborted);
    });
    expect(await seen.promise).toBe(true);
  });

  it('steps that always have more, and never wait for I/O, let timers fire', async () => {
    const { pawl } = await realClient();
    const fired = Promise.withResolvers();
    let [isSet, hasFired] = [false, false];
    const endMs = Date.now() + 4000;
    pawl.lead('outbox', () => {
      if (!isSet) setTimeout(() => (hasFired = true), 1);
      isSet = true;
      if (!hasFired && Date.now() < endMs) return { more: true };
      fired.resolve(hasFired);
    });
    expect(await fired.promise).toBe(true);
  });
});

describe('what a step starts', () => {
  it('E1: ends before the next step, if it is passed to waitUntil', async () => {
    const scene = await start(1, ({ lease, wait }) => lease.waitUntil(wait(4000)));
    await scene.world.advance(9000);
    expect(scene.starts).toHaveLength(2);
  });

  it('E2: is told to stop if the step throws, and the instances still pause between their attempts', async () => {
    const scene = await start(2, ({ lease }) => {
      lease.waitUntil(new Promise((resolve) => lease.signal.addEventListener('abort', resolve)));
      return fail();
    });
    await scene.world.advance(2500);
    expect(scene.starts.map(({ instance }) => instance)).toEqual([0, 1, 0]);
    expect(scene.entries[0].message).toContain('The provider is down');
  });

  it("E2: counts towards the step's maxHoldMs", async () => {
    const step = ({ lease, instance }) => instance === 0 && lease.waitUntil(hang());
    const scene = await start(2, step, { maxHoldMs: 20_000 });
    await scene.world.advance(MINUTE);
    expect(leadersOf(scene)).toEqual([0, 1]);
  });

  it("C8: is asked to finish by Nest's hook, if it holds another lock", async () => {
    const world = new World();
    const { pawl, clock } = world.process();
    pawl.lead('outbox', () =>
      pawl.withLock('ledger', (lease) => pause(clock, MINUTE, lease.finishRequested)),
    );
    await world.advance(100);
    const sinceMs = clock.monotonicMs();
    await world.settle(new PawlModule(pawl).beforeApplicationShutdown());
    expect(clock.monotonicMs() - sinceMs).toBeLessThan(1000);
  });
});

it('E2: a step that returns a 503 response is logged, and hands the lead on', async () => {
  const scene = await start(2, ({ instance }) => new Response('', { status: instance === 0 ? 503 : 200 }));
  await scene.world.advance(5000);
  expect([leadersOf(scene), eventsOf(scene)]).toEqual([[0, 1], ['stepFailed']]);
  expect(scene.entries[0].message).toContain('the status 503');
});

it.each(['signal', 'finishRequested'])(
  'C8: the listeners that a step leaves on %s are dropped, while those of the current step are called',
  async (name) => {
    const called = [];
    const scene = await start(1, ({ lease, nth, wait }) => {
      lease[name].addEventListener('abort', () => called.push(nth));
      return nth < 50 ? { more: true } : wait(1000);
    });
    await scene.world.settle(scene.instances[0].pawl.close());
    expect(called).toEqual([50]);
  },
);

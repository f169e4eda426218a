import { randomUUID } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryFaults, memoryEngine } from '../../src/engines/memory/index.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { ask, running, until } from './setup.ts';

async function setup(options = {}) {
  const [clock, faults] = [new SimulatedClock(), new MemoryFaults()];
  const engine = memoryEngine({ clock, faults });
  onTestFinished(() => engine.close());
  const { server, entries } = await running({ engine, clock, ...options });
  const acquire = (body = {}) => ask(server.url, 'POST', '/v1/locks/x/acquire', { ttlMs: 60_000, ...body });
  const release = ({ body }) => ask(server.url, 'POST', '/v1/locks/x/release', body);
  const hasWaiter = async () => (await ask(server.url, 'GET', '/v1/locks/x')).body.waiting === 1;
  /** Lets a waiter time out, without hearing that it has been granted the lock. */
  const timeOutWithGrant = async (body = {}) => {
    faults.onMessage = () => 0;
    const holder = await acquire();
    const waiting = acquire({ waitMs: 100, ...body });
    await until(hasWaiter);
    await release(holder);
    await clock.advance(2500);
    expect((await waiting).body.code).toBe('PAWL_ACQUIRE_TIMEOUT');
  };
  const overloads = () => entries.filter(({ event }) => event === 'lockOverloaded');
  return { clock, faults, acquire, release, hasWaiter, timeOutWithGrant, overloads };
}

describe('L6: maxWaiters over HTTP', () => {
  it.each([
    ["the call's", 1, 9],
    ["the server's", 9, 1],
  ])(
    'responds with 429 at %s limit, but not to a retry of the queued request',
    async (_, maxWaiters, waitersPerLock) => {
      const { acquire, release, hasWaiter, faults } = await setup({ limits: { waitersPerLock } });
      const holder = await acquire();
      const body = { waitMs: 5000, maxWaiters, request: randomUUID() };
      const first = acquire(body);
      await until(hasWaiter);
      expect(await acquire({ ...body, request: randomUUID() })).toMatchObject({
        status: 429,
        body: { code: 'PAWL_QUEUE_FULL', limit: 1 },
      });
      faults.calls.clear();
      const retry = acquire(body);
      await until(() => faults.calls.has('commit'));
      await release(holder);
      expect(await Promise.all([first, retry])).toMatchObject([{ status: 200 }, { status: 200 }]);
    },
  );

  it.each([
    { maxWaiters: 0 },
    { maxWaiters: 1.5 },
    { maxWaiters: '5' },
    { maxWaiters: 5, tick: { atMs: 1 } },
  ])('responds with 400 to %j', async (body) => {
    expect(await (await setup()).acquire(body)).toMatchObject({
      status: 400,
      body: { parameter: 'maxWaiters' },
    });
  });
});

it.each([
  ['logs lockOverloaded once if HTTP callers keep timing out just after their grant', true],
  ['logs nothing if HTTP callers keep timing out behind a stuck holder', false],
])('the server %s', async (_, isGranted) => {
  const { acquire, release, hasWaiter, clock, faults, overloads } = await setup();
  faults.onMessage = () => 0;
  for (let round = 0; round < 8; round += 1) {
    const holder = await acquire();
    const waiting = acquire({ waitMs: 100 });
    await until(hasWaiter);
    if (isGranted) await release(holder);
    await clock.advance(2500);
    expect((await waiting).body.code).toBe('PAWL_ACQUIRE_TIMEOUT');
    await release(holder);
  }
  const entry = { level: 'warn', locks: ['x'], message: expect.stringContaining('maxWaiters') };
  expect(overloads()).toMatchObject(isGranted ? [entry] : []);
});

it('the server counts from the start after ten grants in a row were used', async () => {
  const { acquire, release, timeOutWithGrant, overloads } = await setup();
  for (let round = 0; round < 8; round += 1) {
    await timeOutWithGrant();
    for (let i = 0; i < 10; i += 1) await release(await acquire());
  }
  expect(overloads()).toEqual([]);
});

it("the server doesn't count the discarded grants of jobs, which have no maxWaiters", async () => {
  const { timeOutWithGrant, overloads } = await setup();
  for (let round = 1; round <= 8; round += 1) await timeOutWithGrant({ tick: { atMs: round } });
  expect(overloads()).toEqual([]);
});

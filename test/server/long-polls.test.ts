import { randomUUID } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryFaults, memoryEngine, SimulatedClock } from '../../src/testing/index.ts';
import { joinAndHangUp } from './hang-up.ts';
import { ask, running, until } from './setup.ts';

/** A server in simulated time, whose lock "x" is held, and the IDs for an acquire with a session. */
async function setup(holderFields = {}) {
  const [clock, faults] = [new SimulatedClock(), new MemoryFaults()];
  const engine = memoryEngine({ clock, faults });
  onTestFinished(() => engine.close());
  const { url } = (await running({ engine, clock })).server;
  await clock.advance(5000);
  const post = async (path, body) => (await ask(url, 'POST', `/v1/${path}`, body)).body;
  const acquire = (body, name = 'x') => post(`locks/${name}/acquire`, body);
  const state = async (name = 'x') => (await ask(url, 'GET', `/v1/locks/${name}`)).body;
  const queued = (name = 'x') => until(async () => (await state(name)).waiting === 1);
  const holder = await acquire({ ttlMs: 60_000, ...holderFields });
  const release = (more = {}) => post('locks/x/release', { ...holder, ...more });
  const openSession = async () => (await post('sessions', { ttlMs: 60_000 })).session;
  const hangUp = (body) => joinAndHangUp(url, clock, body);
  const ids = { session: await openSession(), request: 'r' };
  return { url, clock, faults, ids, post, acquire, state, queued, release, openSession, hangUp };
}

describe('an HTTP acquire that waits', () => {
  it.each([
    ['its session is slow to open', 'openSession', 500, 1000],
    ['the store only queues it after that', 'commit', 1200, 1200],
  ])(
    'L5, S6: times out after its waitMs and leaves the queue, even if %s',
    async (_, method, delayMs, ms) => {
      const { clock, faults, acquire, state } = await setup();
      faults.calls.clear();
      faults.failNext(method, { delayMs });
      const waiting = acquire({ ttlMs: 60_000, waitMs: 1000 });
      await until(() => faults.calls.has(method));
      await clock.advance(ms);
      expect(await waiting).toMatchObject({ code: 'PAWL_ACQUIRE_TIMEOUT', lock: 'x', holders: [{}] });
      expect((await state()).waiting).toBe(0);
    },
  );

  it('L2, S6: is ended by its retry, which takes over its place until its own waitMs is over', async () => {
    const { clock, ids, acquire, state, queued } = await setup();
    let latest = acquire({ ...ids, waitMs: 30_000 });
    await queued();
    for (const waitMs of [30_000, 1000]) {
      const earlier = latest;
      latest = acquire({ ...ids, waitMs });
      expect([(await earlier).code, (await state()).waiting]).toEqual(['PAWL_OUTCOME_UNKNOWN', 1]);
    }
    await clock.advance(1000);
    expect([(await latest).code, (await state()).waiting]).toEqual(['PAWL_ACQUIRE_TIMEOUT', 0]);
  });

  it("C5: has an unknown outcome if the server can't confirm the notification of its grant", async () => {
    const { faults, ids, acquire, queued, release } = await setup();
    const waiting = acquire({ ...ids, waitMs: 30_000 });
    await queued();
    faults.onMessage = () => {
      faults.failNext('read', { kind: 'refused' });
      return 1;
    };
    await release();
    expect((await waiting).code).toBe('PAWL_OUTCOME_UNKNOWN');
  });

  it("J1: hears that its tick is done, while its session's other acquire keeps waiting", async () => {
    const tick = { atMs: 1, takeOver: true };
    const { ids, post, acquire, queued, release } = await setup({ tick });
    const holder = await acquire({ ttlMs: 60_000 }, 'y');
    const job = acquire({ ...ids, tick, waitMs: 30_000 });
    const other = acquire({ ...ids, request: 'other', waitMs: 30_000 }, 'y');
    await Promise.all([queued(), queued('y')]);
    await release({ doneTickMs: 1 });
    expect((await job).code).toBe('PAWL_TICK_DONE');
    await post('locks/y/release', holder);
    expect(await other).toMatchObject({ name: 'y', request: 'other' });
  });
});

it('an HTTP acquire that does not wait gets a free lock from a slow store', async () => {
  const { clock, faults, ids, acquire } = await setup();
  faults.calls.clear();
  faults.failNext('commit', { delayMs: 3000 });
  const acquiring = acquire(ids, 'free');
  await until(() => faults.calls.has('commit'));
  await clock.advance(3000);
  expect(await acquiring).toMatchObject({ name: 'free' });
});

describe('a job whose HTTP caller has hung up', () => {
  const job = { tick: { atMs: 1 }, waitMs: 30_000 };

  it('S2, J1: keeps the grant that its retry has received', async () => {
    const { clock, acquire, state, release, hangUp } = await setup();
    const body = { ...job, ttlMs: 60_000, request: randomUUID() };
    await hangUp(body);
    await release();
    const { token } = await acquire(body);
    await clock.advance(5000);
    expect((await state()).holders).toMatchObject([{ token }]);
  });

  it('L2: keeps its place when another session is closed', async () => {
    const { url, ids, state, openSession, hangUp } = await setup();
    await hangUp({ ...job, ...ids });
    await ask(url, 'DELETE', `/v1/sessions/${await openSession()}`);
    expect((await state()).waiting).toBe(1);
  });
});

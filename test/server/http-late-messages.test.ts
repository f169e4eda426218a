import { describe, expect, it, onTestFinished } from 'vitest';
import { changesNothing } from '../../src/engines/engine.ts';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { sleep } from '../../src/runtime/clock.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { ask, running, until } from './setup.ts';

/** Two servers on one store, in simulated time. */
async function setup() {
  const [store, clock] = [new MemoryStore(), new SimulatedClock()];
  const start = async () => {
    const faults = new MemoryFaults();
    const engine = memoryEngine({ store, clock, faults });
    onTestFinished(() => engine.close());
    /** How long each of the next writes takes. Commits that only check sessions aren't delayed. */
    const delaysMs = [];
    const commit = engine.commit.bind(engine);
    engine.commit = async (writes) => {
      if (delaysMs.length > 0 && !writes.every(changesNothing)) await sleep(clock, delaysMs.shift());
      return commit(writes);
    };
    const { url } = (await running({ engine, clock })).server;
    const post = async (path, body) => (await ask(url, 'POST', `/v1/${path}`, body)).body;
    return {
      faults,
      delaysMs,
      acquire: (body) => post('locks/x/acquire', body),
      release: (lease) => post('locks/x/release', lease),
      openSession: async (ttlMs = 60_000) => ({
        session: (await post('sessions', { ttlMs })).session,
        request: 'r',
      }),
      state: async () => (await ask(url, 'GET', '/v1/locks/x')).body,
      /** Resolves when the server has read the requests that were sent before. */
      catchUp: async () => {
        for (let i = 0; i < 3; i += 1) await ask(url, 'GET', '/livez');
      },
    };
  };
  return { clock, start, server: await start() };
}

describe('an HTTP acquire that is repeated while the store stalls during a handover', () => {
  it('S2: does not get the grant that its own cancel is about to pass on, and hears of its real one', async () => {
    const { clock, server } = await setup();
    const first = await server.acquire({ ttlMs: 60_000 });
    const ids = await server.openSession();
    const attempt = server.acquire({ ...ids, waitMs: 1000 });
    await until(async () => (await server.state()).waiting === 1);
    const next = server.acquire({ ttlMs: 60_000, waitMs: 30_000 });
    await until(async () => (await server.state()).waiting === 2);

    // The handover takes 2 s, and the cancel that has queued up behind it takes another 100 ms.
    server.delaysMs.push(2000, 100);
    const releasing = server.release(first);
    await until(() => server.delaysMs.length === 1);
    await clock.advance(1900);
    expect((await attempt).code).toBe('PAWL_OUTCOME_UNKNOWN');
    const retry = server.acquire({ ...ids, waitMs: 30_000 });
    await server.catchUp();
    await clock.advance(300);
    await releasing;

    const lease = await next;
    await server.release(lease);
    // No more time passes, so no poll can find this grant.
    expect(BigInt((await retry).token)).toBeGreaterThan(BigInt(lease.token));
  });
});

describe('an HTTP acquire for a tick that is done', () => {
  const tick = { atMs: 1 };

  it('J2: says that its session has ended if the lost run may be its own', async () => {
    const { clock, server, start } = await setup();
    const ids = await server.openSession(2000);
    await server.acquire({ ...ids, tick });
    await clock.advance(10_000);
    // The first server has cleaned up after the session, so a new one doesn't know of it.
    const restarted = await start();
    expect((await restarted.acquire({ ...ids, tick })).code).toBe('PAWL_SESSION_ENDED');
    const loser = await restarted.openSession();
    expect((await restarted.acquire({ ...loser, tick })).code).toBe('PAWL_TICK_DONE');
  });

  it('costs an ordinary loser one read and no write', async () => {
    const { server } = await setup();
    await server.acquire({ ttlMs: 60_000, tick });
    const ids = await server.openSession();
    server.faults.calls.clear();
    expect((await server.acquire({ ...ids, tick })).code).toBe('PAWL_TICK_DONE');
    expect([...server.faults.calls]).toEqual([['read', 1]]);
  });
});

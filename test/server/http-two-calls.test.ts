import { randomUUID } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { MemoryFaults, memoryEngine } from '../../src/engines/memory/index.ts';
import type { ServeOptions } from '../../src/server/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { ask, client, type HttpResponse, running, until } from './setup.ts';

/** Starts a server. `opened` and `alive` show which sessions the server has opened, and which of them are alive. */
async function server(options: Partial<ServeOptions> = {}) {
  const engine = options.engine ?? memoryEngine();
  const opened = vi.spyOn(engine, 'openSession');
  const { url } = (await running({ ...options, engine })).server;
  return {
    url,
    acquire: (body: object): Promise<HttpResponse> => ask(url, 'POST', '/v1/locks/x/acquire', body),
    release: (body: object): Promise<HttpResponse> => ask(url, 'POST', '/v1/locks/x/release', body),
    holders: async () => (await ask(url, 'GET', '/v1/locks/x')).body.holders,
    opened,
    alive: async () => [...((await engine.timesLeft?.(opened.mock.calls.map(([id]) => id))) ?? []).keys()],
  };
}

/** Sends an acquire of lock `x` that the test can abort. */
function abortableAcquire(url: string, waitMs = 0) {
  const abort = new AbortController();
  const gone = fetch(`${url}/v1/locks/x/acquire`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ ttlMs: 60_000, waitMs }),
    signal: abort.signal,
  });
  return { abort, gone };
}

/** After these requests, the server has noticed that an earlier client is gone. */
async function untilNoticed(url: string) {
  for (let i = 0; i < 3; i += 1) await ask(url, 'GET', '/livez');
}

describe('a sessionless HTTP acquire', () => {
  it("C1: reports no later end than the store's, even if the store responds slowly", async () => {
    const clock = new SimulatedClock();
    const engine = memoryEngine({ clock });
    const keepAlive = engine.keepAlive.bind(engine);
    vi.spyOn(engine, 'keepAlive').mockImplementation((ids) =>
      keepAlive(ids).finally(() => clock.advance(500)),
    );
    const { session, endsAtMs } = (await (await server({ clock, engine })).acquire({ ttlMs: 60_000 })).body;
    expect(endsAtMs).toBeLessThanOrEqual(clock.wallMs() + (await engine.timesLeft([session])).get(session));
  });

  it('S1, S4, S5: is released idempotently by posting its response back, which also ends its session', async () => {
    const clock = new SimulatedClock();
    const { acquire, release, holders, alive } = await server({ clock });
    const first = await acquire({ ttlMs: 60_000, owner: { job: '7' } });
    expect(first).toMatchObject({
      status: 200,
      body: { name: 'x', token: expect.stringMatching(/^\d+$/), endsAtMs: clock.wallMs() + 60_000 },
    });
    expect(await holders()).toMatchObject([{ token: first.body.token, owner: { job: '7' } }]);
    expect(await acquire({ ttlMs: 60_000 })).toMatchObject({ status: 409, body: { code: 'PAWL_HELD' } });
    for (const _ of [1, 2])
      expect(await release(first.body)).toMatchObject({ status: 200, body: { released: true } });
    const second = await acquire({ ttlMs: 60_000 });
    expect(BigInt(String(second.body.token))).toBeGreaterThan(BigInt(String(first.body.token)));
    await clock.advance(10_001);
    await until(async () => (await alive()).length === 1);
    expect(await release(first.body)).toMatchObject({ status: 409, body: { code: 'PAWL_NOT_HELD' } });
    expect(await holders()).toMatchObject([{ token: second.body.token }]);
  });

  it('S6: leaves no session behind if it is rejected, times out or its client disconnects', async () => {
    const { url, acquire, opened, alive } = await server();
    const pawl = await client(url);
    await pawl.acquire('x');
    const [holder] = await alive();
    const onlyHolder = () => until(async () => (await alive()).join() === holder);
    expect((await acquire({ ttlMs: 60_000 })).body.code).toBe('PAWL_HELD');
    await onlyHolder();
    expect((await acquire({ ttlMs: 60_000, waitMs: 20 })).body.code).toBe('PAWL_ACQUIRE_TIMEOUT');
    await onlyHolder();
    const { abort, gone } = abortableAcquire(url, 60_000);
    await until(async () => (await pawl.inspect('x')).waiting === 1);
    abort.abort();
    await expect(gone).rejects.toThrow();
    await onlyHolder();
    expect((await pawl.inspect('x')).waiting).toBe(0);
    expect(opened).toHaveBeenCalledTimes(4);
  });

  it('S6: releases the lock if the client disconnects before the response', async () => {
    const clock = new SimulatedClock();
    const faults = new MemoryFaults();
    const { url, holders, alive } = await server({ clock, engine: memoryEngine({ clock, faults }) });
    faults.failNext('keepAlive', { replyDelayMs: 500 });
    const { abort, gone } = abortableAcquire(url);
    await until(async () => ((await holders()) as unknown[]).length === 1);
    abort.abort();
    await expect(gone).rejects.toThrow();
    await untilNoticed(url);
    await clock.advance(500);
    await until(async () => (await alive()).length === 0);
    expect(await holders()).toEqual([]);
  });

  it('S6: leaves the queue immediately if the client disconnected before it was queued', async () => {
    const clock = new SimulatedClock();
    const faults = new MemoryFaults();
    const { url, holders, opened } = await server({ clock, engine: memoryEngine({ clock, faults }) });
    const pawl = await client(url);
    const held = await pawl.acquire('x', { ttlMs: 600_000 });
    faults.failNext('openSession', { delayMs: 100 });
    const { abort, gone } = abortableAcquire(url, 60_000);
    await until(() => opened.mock.calls.length === 2);
    abort.abort();
    await expect(gone).rejects.toThrow();
    await untilNoticed(url);
    await clock.advance(100);
    expect((await pawl.inspect('x')).waiting).toBe(0);
    await held.release();
    await clock.advance(2000);
    expect(await holders()).toEqual([]);
  });

  it('S2, S5: can be retried at any server after its response was lost', async () => {
    const engine = memoryEngine();
    const [one, other] = [await server({ engine }), await server({ engine })];
    const body = { ttlMs: 60_000, request: randomUUID() };
    const lost = await one.acquire(body);
    const again = await other.acquire(body);
    expect(again.status).toBe(200);
    expect(again.body).toMatchObject({ token: lost.body.token, session: lost.body.session });
    expect(await one.holders()).toMatchObject([{ token: again.body.token }]);
    expect((await one.release(again.body)).status).toBe(200);
    expect(await other.holders()).toEqual([]);
    await engine.close();
  });

  it('L1: gets a lease that lasts ttlMs from the grant, however long it waited', async () => {
    const clock = new SimulatedClock();
    const { url, acquire, holders } = await server({ clock, engine: memoryEngine({ clock }) });
    const pawl = await client(url);
    const held = await pawl.acquire('x', { ttlMs: 600_000 });
    const waiting = acquire({ ttlMs: 3000, waitMs: 60_000 });
    await until(async () => (await pawl.inspect('x')).waiting === 1);
    for (let i = 0; i < 10; i += 1) {
      await clock.advance(1000);
      await ask(url, 'GET', '/readyz');
    }
    await held.release();
    const { body } = await waiting;
    expect(body.endsAtMs).toBe(clock.wallMs() + 3000);
    await clock.advance(2900);
    expect(await holders()).toMatchObject([{ token: body.token }]);
    await clock.advance(1000);
    await until(async () => ((await holders()) as unknown[]).length === 0);
  });

  it.each([
    [{}, 'ttlMs'],
    [{ ttlMs: 1000, request: 'deploy-1' }, 'UUID'],
    [{ ttlMs: 1000, session: 's', request: 'r' }, 'the session has its own'],
    [{ session: 's' }, 'request'],
    [{ ttl: 1000 }, 'did you mean ttlMs?'],
  ])('rejects the body %j', async (body, reason) => {
    const { acquire, opened } = await server();
    expect(await acquire(body)).toMatchObject({
      status: 400,
      body: { detail: expect.stringContaining(reason) },
    });
    expect(opened).not.toHaveBeenCalled();
  });

  it('counts toward the sessions limit', async () => {
    const { acquire, release } = await server({ limits: { sessions: 1 } });
    const { body } = await acquire({ ttlMs: 60_000 });
    expect(await acquire({ ttlMs: 60_000 })).toMatchObject({ status: 429, body: { code: 'PAWL_LIMIT' } });
    expect((await release(body)).status).toBe(200);
  });

  it('opens no session for a client that may not acquire the lock', async () => {
    const permissions = [{ prefix: 'y', rights: ['acquire'] }] as const;
    const { url, opened } = await server({
      auth: [{ name: 'ci', sha256: hashToken('secret'), permissions }],
    });
    const authorization = { authorization: 'Bearer secret' };
    const refused = await ask(url, 'POST', '/v1/locks/x/acquire', { ttlMs: 60_000 }, authorization);
    expect(refused).toMatchObject({ status: 403, body: { code: 'PAWL_FORBIDDEN' } });
    expect(opened).not.toHaveBeenCalled();
  });
});

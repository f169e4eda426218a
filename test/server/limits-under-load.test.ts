import { describe, expect, it } from 'vitest';
import { HolderSamples } from '../../src/leases/requests/holder-samples.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { acquireMessage, ask, client, greeted, running } from './setup.ts';

const times = <T>(count: number, make: (i: number) => T) => Array.from({ length: count }, (_, i) => make(i));

describe("a server's limits", () => {
  it('sessions holds for calls that arrive together', async () => {
    const raw = await greeted((await running({ limits: { sessions: 20 } })).server.url);
    raw.send(...times(100, (id) => ({ id, method: 'openSession', params: { ttlMs: 60_000 } })));
    const responses = await Promise.all(times(100, (id) => raw.answer(id)));
    expect(responses.filter(({ result }) => result !== undefined)).toHaveLength(20);
  });

  it("a session that fails to open doesn't count toward sessions", async () => {
    const { server, engine } = await running({ limits: { sessions: 1 } });
    const { openSession } = engine;
    engine.openSession = () => Promise.reject(new Error('down'));
    expect((await ask(server.url, 'POST', '/v1/sessions', { ttlMs: 60_000 })).body.session).toBeUndefined();
    engine.openSession = openSession;
    expect((await ask(server.url, 'POST', '/v1/sessions', { ttlMs: 60_000 })).body.session).toBeDefined();
  });

  it("a rejection doesn't reset requestsPerSession", async () => {
    const { url } = (await running({ limits: { requestsPerSession: 5 } })).server;
    const post = async (path: string, body: object) => (await ask(url, 'POST', `/v1/${path}`, body)).body;
    await post('locks/busy/acquire', { ttlMs: 600_000 });
    const { session } = await post('sessions', { ttlMs: 600_000 });
    let granted = 0;
    for (let i = 0; i < 20; i += 1) {
      await post('locks/busy/acquire', { session, request: `try-${i}` });
      const lease = await post('locks/a/acquire', { session, request: `request-${i}` });
      if (lease.token !== undefined && (await post('locks/a/release', lease))) granted += 1;
    }
    expect(granted).toBe(5);
  });
});

describe("a server's errors stay small", () => {
  it('for a lock with many holders', async () => {
    const { url } = (await running()).server;
    const pawl = await client(url);
    await Promise.all(times(50, () => pawl.acquire('x', { mode: 'shared' })));
    const raw = await greeted(url);
    raw.send({ id: 1, method: 'openSession', params: { ttlMs: 60_000 } });
    raw.send(acquireMessage(2, (await raw.answer(1)).result, 'x'));
    const overHttp = (waitMs: number) => ask(url, 'POST', '/v1/locks/x/acquire', { ttlMs: 60_000, waitMs });
    for (const rejection of [
      (await raw.answer(2)).result,
      (await overHttp(0)).body,
      (await overHttp(20)).body,
    ])
      expect([rejection.holders.length, rejection.moreHolders]).toEqual([10, 40]);
  });

  const long = 'x'.repeat(15_000);
  it.each([
    ['an unknown field', '/v1/locks/x/acquire', { [long]: 1 }],
    ['a field in the wrong place', `/v1/locks/x/acquire?${long}=1`, {}],
    ['an unknown path', `/v1/${long}`, {}],
    ['a long label', '/v1/locks/x/acquire', { ttlMs: 1000, owner: { [long]: 1 } }],
  ])('for %s', async (_, path, body) => {
    const response = await ask((await running()).server.url, 'POST', path, body);
    expect(response.status).toBeGreaterThanOrEqual(400);
    expect(JSON.stringify(response.body).length).toBeLessThan(5000);
  });
});

it('timeouts share one read of a long list of holders for a second, but never reuse a short one', async () => {
  const pawl = await client((await running()).server.url);
  await Promise.all([pawl.acquire('one'), ...times(11, () => pawl.acquire('many', { mode: 'shared' }))]);
  const [clock, reads] = [new SimulatedClock(), []];
  const samples = new HolderSamples({ ask: ({ name }) => reads.push(name) && pawl.inspect(name) }, clock);
  for (const waitMs of [0, 999, 1]) {
    await clock.advance(waitMs);
    await Promise.all(['one', 'one', 'many', 'many'].map((name) => samples.of(name)));
  }
  expect(reads).toEqual(['one', 'many', 'one', 'one', 'many']);
});

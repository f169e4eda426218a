import { randomUUID } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { PREVIOUS } from '../releases/release.ts';
import { ask, running, until } from './setup.ts';

function routes(url: string) {
  return {
    url,
    acquire: (body: object, headers = {}) => ask(url, 'POST', '/v1/locks/x/acquire', body, headers),
    release: (body: object) => ask(url, 'POST', '/v1/locks/x/release', body),
    state: async () => (await ask(url, 'GET', '/v1/locks/x')).body,
  };
}

/** Two servers on one store, in simulated time, and the body of an acquire that can be repeated. */
async function setup(options = {}) {
  const [store, clock] = [new MemoryStore(), new SimulatedClock()];
  const start = async () => {
    const faults = new MemoryFaults();
    const engine = memoryEngine({ store, clock, faults });
    onTestFinished(() => engine.close());
    const { url } = (await running({ engine, clock, ...options })).server;
    const waits = async () =>
      Number(/^pawl_queue_depth (\d+)/m.exec((await ask(url, 'GET', '/metrics')).body.text)[1]);
    return { ...routes(url), engine, faults, waits };
  };
  const [one, two] = [await start(), await start()];
  return { store, clock, one, two, body: { ttlMs: 60_000, request: randomUUID() } };
}

describe('S5: retries of a sessionless HTTP acquire with the same request ID', () => {
  it('get the same grant when they reach two servers concurrently', async () => {
    const { one, two, body } = await setup();
    const answers = await Promise.all([one, two, one, two].map((server) => server.acquire(body)));
    expect(answers[0].status).toBe(200);
    for (const answer of answers) expect(answer).toEqual(answers[0]);
  });

  it('S2: keep their grant when the abandoned first attempt finishes late (docs/reference/http.md)', async () => {
    const { clock, one, two, body } = await setup();
    one.faults.failNext('openSession', { delayMs: 600 });
    const abort = new AbortController();
    const headers = { 'content-type': 'application/json' };
    const init = { method: 'POST', headers, body: JSON.stringify(body), signal: abort.signal };
    const first = fetch(`${one.url}/v1/locks/x/acquire`, init).catch(() => {});
    await until(() => one.faults.calls.has('openSession'));
    abort.abort();
    await first;
    const lease = await two.acquire(body);
    await clock.advance(20_000);
    expect((await one.state()).holders).toMatchObject([{ token: lease.body.token }]);
    expect((await one.release(lease.body)).status).toBe(200);
  });

  it.each(['one', 'two'])(
    'share one place in the queue and one grant, with the retry at server %s',
    async (at) => {
      const { clock, body, ...servers } = await setup();
      const { one } = servers;
      const holder = await one.acquire({ ttlMs: 60_000 });
      const first = one.acquire({ ...body, waitMs: 30_000 });
      await until(async () => (await one.state()).waiting === 1);
      const renewals = servers[at].faults.calls.get('keepAlive');
      const second = servers[at].acquire({ ...body, waitMs: 30_000 });
      await until(() => servers[at].faults.calls.get('keepAlive') !== renewals);
      expect((await one.state()).waiting).toBe(1);
      await one.release(holder.body);
      const { status, body: lease } = await second;
      await clock.advance(1000);
      expect(status).toBe(200);
      expect((await first).body).toMatchObject({ token: lease.token, session: lease.session });
    },
  );

  it('keep waiting when one of them times out', async () => {
    const { clock, one, two, body } = await setup();
    const holder = await one.acquire({ ttlMs: 60_000 });
    const patient = one.acquire({ ...body, waitMs: 30_000 });
    await until(async () => (await one.waits()) === 1);
    const hasty = two.acquire({ ...body, waitMs: 100 });
    await until(async () => (await two.waits()) === 1);
    await clock.advance(100);
    expect((await hasty).status).toBe(409);
    await one.release(holder.body);
    await clock.advance(1000);
    expect((await patient).status).toBe(200);
  });

  it('L2: keep their place in the queue when one of them times out at the same server', async () => {
    const { clock, one, body } = await setup();
    const holder = await one.acquire({ ttlMs: 60_000 });
    const hasty = one.acquire({ ...body, waitMs: 100 });
    await until(async () => (await one.waits()) === 1);
    const renewals = one.faults.calls.get('keepAlive');
    const patient = one.acquire({ ...body, waitMs: 30_000 });
    await until(() => one.faults.calls.get('keepAlive') !== renewals);
    await clock.advance(100);
    expect([(await hasty).body.code, (await one.state()).waiting]).toEqual(['PAWL_OUTCOME_UNKNOWN', 1]);
    await one.release(holder.body);
    expect((await patient).status).toBe(200);
  });

  it('keep a grant that one has reported when the wait of another runs out', async () => {
    const { clock, one, two, body } = await setup();
    const holder = await one.acquire({ ttlMs: 60_000 });
    const first = one.acquire({ ...body, waitMs: 500 });
    await until(async () => (await one.waits()) === 1);
    const second = two.acquire({ ...body, waitMs: 30_000 });
    await until(async () => (await two.waits()) === 1);
    await one.release(holder.body);
    const { token } = (await second).body;
    await clock.advance(500);
    expect((await first).body.token).toBe(token);
    expect((await one.state()).holders).toMatchObject([{ token }]);
  });

  it('get no new grant after the release', async () => {
    const { clock, one, two, body } = await setup();
    await one.release((await one.acquire(body)).body);
    await clock.advance(30_000);
    expect((await two.acquire(body)).body.code).toBe('PAWL_REQUEST_FINISHED');
    expect((await one.state()).holders).toEqual([]);
  });

  it('can succeed after PAWL_HELD, even past the TTL, and leave nothing in the store', async () => {
    const { store, clock, one, two, body } = await setup();
    const holder = await one.acquire({ ttlMs: 600_000 });
    for (const pauseMs of [0, 61_000]) {
      expect((await one.acquire(body)).body.code).toBe('PAWL_HELD');
      await clock.advance(pauseMs);
    }
    await one.release(holder.body);
    const lease = await two.acquire(body);
    expect(await one.acquire({ ...body, ttlMs: 600_000 })).toMatchObject({ body: { parameter: 'ttlMs' } });
    expect((await two.release(lease.body)).status).toBe(200);
    await clock.advance(200_000);
    expect(store.size).toBe(0);
  });

  it('U3: work when a server of the previous release handles the first attempt or the retry', async () => {
    const { clock, one } = await setup();
    const server = await (await PREVIOUS.load('pawl/server')).serve({
      engine: one.engine,
      port: 0,
      graceMs: 0,
    });
    onTestFinished(() => server.close());
    const old = routes(server.url);
    for (const [first, second] of [
      [old, one],
      [one, old],
    ]) {
      const body = { ttlMs: 60_000, request: randomUUID() };
      await first.acquire(body);
      await clock.advance(1000);
      expect((await first.release((await second.acquire(body)).body)).status).toBe(200);
    }
  });

  it('are separate requests if they come from different clients', async () => {
    const permissions = [{ prefix: '', rights: ['admin'] }];
    const auth = ['a', 'b'].map((name) => ({ name, sha256: hashToken(name), permissions }));
    const { one, body } = await setup({ auth });
    expect((await one.acquire(body, { authorization: 'Bearer a' })).status).toBe(200);
    expect((await one.acquire(body, { authorization: 'Bearer b' })).body.code).toBe('PAWL_HELD');
  });
});

it("a release doesn't close the client's own session, even if its request ID starts with fixed:", async () => {
  const { clock, one } = await setup();
  const { session } = (await ask(one.url, 'POST', '/v1/sessions', { ttlMs: 60_000 })).body;
  await one.release((await one.acquire({ session, request: `fixed:${randomUUID()}` })).body);
  await clock.advance(20_000);
  expect((await ask(one.url, 'POST', `/v1/sessions/${session}/keepalive`, {})).status).toBe(200);
});

it.each(['openSession', 'commit'])('L5, S6: waitMs bounds an acquire by HTTP if %s hangs', async (method) => {
  const { clock, one, two } = await setup();
  one.faults.failNext(method, { delayMs: 10_000 });
  const answer = one.acquire({ ttlMs: 60_000, waitMs: 1000 });
  await until(() => one.faults.calls.has(method));
  await clock.advance(2000);
  expect(await answer).toMatchObject({ status: 503, body: { code: 'PAWL_OUTCOME_UNKNOWN' } });
  await clock.advance(10_000);
  expect((await two.state()).holders).toEqual([]);
});

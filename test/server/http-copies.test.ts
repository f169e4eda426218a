import { randomUUID } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { MemoryFaults, MemoryStore, memoryEngine } from '../../src/engines/memory/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { SimulatedClock } from '../../src/testing/index.ts';
import { SECOND } from '../releases/release.ts';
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

describe('S5: all copies of a two-call acquire are one request', () => {
  it('if they arrive at two servers at once', async () => {
    const { one, two, body } = await setup();
    const answers = await Promise.all([one, two, one, two].map((server) => server.acquire(body)));
    expect(answers[0].status).toBe(200);
    for (const answer of answers) expect(answer).toEqual(answers[0]);
  });

  it('S2: if the first is slower than its repeat, and its client is gone', async () => {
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
    'if they wait, the second at server %s: one place, and both hear of the grant',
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

  it('if one gives up while another still waits', async () => {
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

  it('a copy whose time is up does not take back the grant that another has reported', async () => {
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

  it('a copy that comes after the release gets no grant', async () => {
    const { clock, one, two, body } = await setup();
    await one.release((await one.acquire(body)).body);
    await clock.advance(30_000);
    expect((await two.acquire(body)).body.code).toBe('PAWL_REQUEST_FINISHED');
    expect((await one.state()).holders).toEqual([]);
  });

  it('a refused acquire can be tried again, also after its TTL; in the end nothing is left in the store', async () => {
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

  it('U3: also if a server of e9f8702 has granted the first, or gets the repeat', async () => {
    const { clock, one } = await setup();
    const server = await (await SECOND.load('pawl/server')).serve({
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

  it('but the same UUID of another client is another request', async () => {
    const permissions = [{ prefix: '', rights: ['admin'] }];
    const auth = ['a', 'b'].map((name) => ({ name, sha256: hashToken(name), permissions }));
    const { one, body } = await setup({ auth });
    expect((await one.acquire(body, { authorization: 'Bearer a' })).status).toBe(200);
    expect((await one.acquire(body, { authorization: 'Bearer b' })).body.code).toBe('PAWL_HELD');
  });
});

it('no request id makes a release end the session of a client', async () => {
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

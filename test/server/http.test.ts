import { request } from 'node:http';
import { describe, expect, it } from 'vitest';
import { labelled, labelOf } from '../support/labels.ts';
import { ask, client, greeted, plain, running, until } from './setup.ts';

async function session(url: string, ttlMs = 10_000): Promise<string> {
  return String((await ask(url, 'POST', '/v1/sessions', { ttlMs })).body.session);
}

describe('the HTTP lock API', () => {
  it('S1, S4, S5: opens a session, acquires, renews, releases and closes, with idempotent retries', async () => {
    const { server } = await running();
    const url = server.url;
    const id = { session: await session(url), request: 'one' };
    const keepAlive = (body?: object) => ask(url, 'POST', `/v1/sessions/${id.session}/keepalive`, body);
    expect((await keepAlive()).body).toEqual({ alive: true, requests: [], returned: [] });
    const granted = await ask(url, 'POST', '/v1/locks/x/acquire', { ...id, owner: { job: '7' } });
    expect(granted).toMatchObject({ status: 200, body: { name: 'x', mode: 'exclusive', slot: 0 } });
    const { token } = granted.body;
    expect(token).toMatch(/^[1-9]\d*$/);
    expect((await ask(url, 'POST', '/v1/locks/x/acquire', id)).body.token).toBe(token);
    expect((await ask(url, 'GET', '/metrics')).body.text).toContain('\npawl_grants_total 1\n');
    const held = [{ request: 'one', state: 'held', locks: ['x'], token }];
    for (const requests of [[], ['one'], []])
      expect((await keepAlive({ requests })).body).toEqual({ alive: true, requests: held, returned: [] });
    expect(await ask(url, 'GET', '/v1/locks/x')).toMatchObject({
      status: 200,
      body: { holders: [{ token, owner: { job: '7' } }], waiting: 0, lastBreak: null },
    });
    const other = { session: await session(url), request: 'two' };
    expect(await ask(url, 'POST', '/v1/locks/x/acquire', other)).toMatchObject({
      status: 409,
      type: 'application/problem+json',
      body: {
        code: 'PAWL_HELD',
        status: 409,
        retryable: true,
        lock: 'x',
        holders: [{ token, owner: { job: '7' }, sinceMs: expect.any(Number), ttlMs: expect.any(Number) }],
        detail: expect.stringContaining(`job=7 (token ${token}, since `),
      },
    });
    const wrong = await ask(url, 'POST', '/v1/locks/x/release', { ...other, token });
    expect(wrong).toMatchObject({ status: 409, body: { code: 'PAWL_NOT_HELD' } });
    for (const _ of [1, 2])
      expect(await ask(url, 'POST', '/v1/locks/x/release', { ...id, token })).toMatchObject({ status: 200 });
    expect(await ask(url, 'POST', '/v1/locks/x/acquire', id)).toMatchObject({
      status: 409,
      body: { code: 'PAWL_REQUEST_FINISHED' },
    });
    const next = await ask(url, 'POST', '/v1/locks/x/acquire', { ...other, request: 'three' });
    expect(BigInt(String(next.body.token))).toBeGreaterThan(BigInt(String(token)));
    expect(await ask(url, 'DELETE', `/v1/sessions/${other.session}`)).toMatchObject({ status: 200 });
    expect((await ask(url, 'GET', '/v1/locks/x')).body.holders).toEqual([]);
    expect(await ask(url, 'POST', `/v1/sessions/${other.session}/keepalive`)).toMatchObject({
      status: 410,
      body: { code: 'PAWL_SESSION_ENDED' },
    });
    const gone = await ask(url, 'POST', '/v1/locks/x/acquire', { ...other, request: 'four' });
    expect(gone).toMatchObject({ status: 410, body: { code: 'PAWL_SESSION_ENDED' } });
  });

  it('S6: releases a grant that two keepalives in a row omit, and counts it as an orphan', async () => {
    const { server } = await running();
    const url = server.url;
    const id = { session: await session(url), request: 'forgotten' };
    await ask(url, 'POST', '/v1/locks/x/acquire', id);
    await ask(url, 'POST', '/v1/locks/y/acquire', { ...id, request: 'kept' });
    const keepAlive = () =>
      ask(url, 'POST', `/v1/sessions/${id.session}/keepalive`, { requests: ['kept', 'under way'] });
    expect((await keepAlive()).body.returned).toEqual([]);
    expect((await keepAlive()).body.returned).toEqual(['forgotten']);
    expect((await keepAlive()).body.requests).toMatchObject([
      { request: 'kept', state: 'held', locks: ['y'] },
    ]);
    expect((await ask(url, 'GET', '/v1/locks/x')).body.holders).toEqual([]);
    expect(await (await fetch(`${url}/metrics`)).text()).toContain('pawl_orphans_total 1');
  });

  it('L2: HTTP and WebSocket waiters share one queue', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const held = await pawl.acquire('x');
    const overHttp = async () => {
      const id = { session: await session(server.url, 60_000), request: 'r' };
      const { token } = (await ask(server.url, 'POST', '/v1/locks/x/acquire', { ...id, waitMs: 30_000 }))
        .body;
      await ask(server.url, 'POST', '/v1/locks/x/release', { ...id, token });
      return BigInt(token);
    };
    const overWebSocket = () => pawl.withLock('x', ({ token }) => token);
    const waiters = [];
    for (const acquire of [overHttp, overWebSocket, overHttp]) {
      waiters.push(acquire());
      await until(async () => (await pawl.inspect('x')).waiting === waiters.length);
    }
    await held.release();
    const [first, second, third] = await Promise.all(waiters);
    expect(second).toBeGreaterThan(first);
    expect(third).toBeGreaterThan(second);
  });

  it('S6: removes a waiter from the queue when its wait times out', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    await pawl.acquire('x');
    const id = { session: await session(server.url), request: 'r' };
    expect(await ask(server.url, 'POST', '/v1/locks/x/acquire', { ...id, waitMs: 50 })).toMatchObject({
      status: 409,
      body: { code: 'PAWL_ACQUIRE_TIMEOUT', waitedMs: 50 },
    });
    expect((await pawl.inspect('x')).waiting).toBe(0);
  });

  it("S5: keeps a waiter's place in the queue when it retries after a disconnect", async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const held = await pawl.acquire('x');
    const id = { session: await session(server.url), request: 'r' };
    const body = JSON.stringify({ ...id, waitMs: 10_000 });
    const headers = { 'content-type': 'application/json' };
    const broken = request(`${server.url}/v1/locks/x/acquire`, { method: 'POST', headers }).end(body);
    broken.on('error', () => {});
    await until(async () => (await pawl.inspect('x')).waiting === 1);
    const behind = pawl.acquire('x');
    await until(async () => (await pawl.inspect('x')).waiting === 2);
    broken.destroy();
    await held.release();
    const again = await ask(server.url, 'POST', '/v1/locks/x/acquire', { ...id, waitMs: 10_000 });
    expect(again.status).toBe(200);
    await ask(server.url, 'POST', '/v1/locks/x/release', { ...id, token: again.body.token });
    expect((await behind).token).toBeGreaterThan(BigInt(String(again.body.token)));
  });

  it('S6: releases a lock that was granted to a waiter who has disconnected', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const held = await pawl.acquire('x');
    const id = { session: await session(server.url, 60_000), request: 'r' };
    const abort = new AbortController();
    const broken = fetch(`${server.url}/v1/locks/x/acquire`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ ...id, waitMs: 60_000 }),
      signal: abort.signal,
    });
    await until(async () => (await pawl.inspect('x')).waiting === 1);
    abort.abort();
    await expect(broken).rejects.toThrow();
    // After these requests, the server has noticed that the client is gone.
    for (let i = 0; i < 3; i += 1) await ask(server.url, 'GET', '/livez');
    await held.release();
    await until(async () => (await pawl.inspect('x')).holders.length === 0);
    const keepAlive = await ask(server.url, 'POST', `/v1/sessions/${id.session}/keepalive`);
    expect(keepAlive.body).toMatchObject({ alive: true, requests: [] });
  });

  it.each(['closed', 'expired'])(
    'S3: responds with 410 to a waiter whose session was %s, without waiting for the lock',
    async (how) => {
      const { server, engine } = await running();
      const pawl = await client(server.url);
      await pawl.acquire('x');
      const id = { session: await session(server.url, 60_000), request: 'r' };
      const waiting = ask(server.url, 'POST', '/v1/locks/x/acquire', { ...id, waitMs: 60_000 });
      await until(async () => (await pawl.inspect('x')).waiting === 1);
      if (how === 'closed') await ask(server.url, 'DELETE', `/v1/sessions/${id.session}`);
      else await engine.endSession(id.session);
      expect(await waiting).toMatchObject({ status: 410, body: { code: 'PAWL_SESSION_ENDED' } });
    },
  );

  it("breaks a lock only with the holder's token, and notifies the holder", async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const lease = await pawl.acquire('x');
    const path = '/v1/locks/x/break';
    const wrong = await ask(server.url, 'POST', path, { token: String(lease.token + 1n), reason: 'stuck' });
    expect(wrong).toMatchObject({ status: 409, body: { code: 'PAWL_NOT_HELD' } });
    const right = await ask(server.url, 'POST', path, { token: String(lease.token), reason: 'stuck' });
    expect(right.status).toBe(200);
    await until(() => lease.signal.aborted);
    expect(String(lease.signal.reason)).toContain('stuck');
  });

  it('grants semaphore permits and shared locks', async () => {
    const { server } = await running();
    const id = await session(server.url);
    const acquire = (name: string, more: object) =>
      ask(server.url, 'POST', `/v1/locks/${name}/acquire`, { session: id, ...more });
    const slots = [
      await acquire('s', { request: 'a', permits: 2 }),
      await acquire('s', { request: 'b', permits: 2 }),
    ];
    expect(slots.map(({ body }) => body.slot)).toEqual([0, 1]);
    expect((await acquire('s', { request: 'c', permits: 2 })).status).toBe(409);
    expect((await acquire('s', { request: 'd', permits: 3 })).body.slot).toBe(2);
    expect((await acquire('s', { request: 'lock' })).body.code).toBe('PAWL_LOCK_SHAPE');
    const readers = [
      await acquire('r', { request: 'e', mode: 'shared' }),
      await acquire('r', { request: 'f', mode: 'shared' }),
    ];
    expect(readers[0]?.body.token).toBe(readers[1]?.body.token);
  });

  it.each(['a/b/c', '..', '.', '<script>alert(1)</script>', 'é\u0000\n', '%2e%2e', '__proto__', "'; DROP"])(
    'accepts the lock name %j',
    async (name) => {
      const { server } = await running();
      const id = { session: await session(server.url), request: 'r' };
      // Send the path as it is. URL parsers read the name `..` as the parent folder, even if it is encoded.
      const path = `/v1/locks/${encodeURIComponent(name)}`;
      const answer = await plain(server.port, 'POST', `${path}/acquire`, JSON.stringify(id));
      expect(answer).toMatch(/^HTTP\/1.1 200/);
      expect(answer).not.toMatch(/text\/html/);
      const { body } = await ask(server.url, 'GET', `/v1/locks?prefix=${encodeURIComponent(name)}`);
      expect(body.locks).toMatchObject([{ name }]);
    },
  );

  it('paginates the list of locks', async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    for (const name of ['a1', 'a2', 'a3', 'b']) await pawl.acquire(name);
    const first = await ask(server.url, 'GET', '/v1/locks?prefix=a&limit=2');
    expect(first.body).toMatchObject({ locks: [{ name: 'a1' }, { name: 'a2' }], next: 'a2' });
    const second = await ask(server.url, 'GET', '/v1/locks?prefix=a&limit=2&after=a2');
    expect(second.body).toMatchObject({ locks: [{ name: 'a3' }], next: null });
  });

  it("streams a lock's changes as server-sent events", async () => {
    const { server } = await running();
    const pawl = await client(server.url);
    const abort = new AbortController();
    const response = await fetch(`${server.url}/v1/locks/x/watch`, { signal: abort.signal });
    expect(response.headers.get('content-type')).toBe('text/event-stream');
    // This header tells the proxy nginx not to buffer the events.
    expect(response.headers.get('x-accel-buffering')).toBe('no');
    let text = '';
    const reading = (async () => {
      for await (const chunk of response.body ?? []) text += Buffer.from(chunk).toString();
    })().catch(() => {});
    await until(() => text.includes('"holders":[]'));
    const lease = await pawl.acquire('x');
    await until(() => text.includes(`"token":"${lease.token}"`));
    abort.abort();
    await reading;
  });
});

describe('the HTTP API rejects', () => {
  it.each(
    labelled(
      ([method, path, body]) => `${method} ${path.slice(0, 40)}${body ? ` with ${labelOf(body)}` : ''}`,
      [
        ['GET', '/v1/nothing', undefined, 404],
        ['PUT', '/v1/locks/x', {}, 405],
        ['PUT', '/v1/locks/x/nothing', {}, 404],
        ['GET', '/v1/locks/%ff', undefined, 400],
        ['GET', `/v1/locks/${'x'.repeat(513)}`, undefined, 400],
        ['GET', '/v1/locks?limit=x', undefined, 400],
        ['GET', '/v1/locks?limit=1&limit=2', undefined, 400],
        ['POST', '/v1/sessions', { ttlMs: -1 }, 400],
        ['POST', '/v1/sessions', [], 400],
        ['POST', '/v1/locks/x/acquire', { session: '../../etc', request: 'r' }, 400],
        ['POST', '/v1/locks/x/acquire', { session: 's', request: 'r', waitMs: 10 ** 9 }, 400],
        ['POST', '/v1/locks/x/acquire', { session: 's', request: 'r', owner: { x: 'y'.repeat(2000) } }, 400],
        ['POST', '/v1/locks/x/acquire', { session: 's', request: 'r', permits: 10 ** 6 }, 400],
        ['POST', '/v1/locks/x/release', { session: 's', request: 'r', token: 5 }, 400],
        ['POST', '/v1/sessions', { ttlMs: 1000, x: 'x'.repeat(70_000) }, 413],
        ['POST', '/livez', {}, 405],
      ],
    ),
  )('%s', async (_, method, path, body, status) => {
    const { server, entries } = await running();
    const answer = await ask(server.url, method, path, body);
    expect(answer).toMatchObject({ status, type: 'application/problem+json' });
    expect(answer.body.code).toMatch(/^PAWL_/);
    expect(entries.filter(({ level }) => level === 'error')).toEqual([]);
  });

  it.each([
    ['PUT', '/v1/locks/x', 'GET'],
    ['GET', '/v1/locks/x/acquire', 'POST'],
    ['POST', '/v1/locks/a%2Fb/watch', 'GET'],
    ['GET', '/v1/sessions/s', 'DELETE'],
    ['DELETE', '/livez', 'GET, HEAD'],
    ['PATCH', '/', 'GET, HEAD'],
  ])('%s %s with 405 and an Allow header', async (method, path, allow) => {
    const { server } = await running();
    const answer = await fetch(`${server.url}${path}`, { method });
    expect([answer.status, answer.headers.get('allow')]).toEqual([405, allow]);
  });

  it('invalid JSON, a wrong Content-Type, and cross-site browser requests', async () => {
    const { server } = await running();
    const post = (body: string, headers: Record<string, string>) =>
      fetch(`${server.url}/v1/sessions`, { method: 'POST', body, headers });
    expect((await post('{', { 'content-type': 'application/json' })).status).toBe(400);
    expect((await post('{"ttlMs":1000}', { 'content-type': 'text/plain' })).status).toBe(415);
    const evil = await plain(server.port, 'POST', '/v1/sessions', '{}', 'Origin: https://evil.example');
    expect(evil).toMatch(/^HTTP\/1.1 403/);
    const rebound = 'Origin: http://evil.example:7\r\nHost: evil.example:7';
    expect(await plain(server.port, 'POST', '/v1/sessions', '{}', rebound)).toMatch(/^HTTP\/1.1 403/);
    // If a page reads from its own server, the browser sends no `Origin` header.
    const reading = (host: string) =>
      plain(server.port, 'GET', '/v1/locks', '', `Sec-Fetch-Site: same-origin\r\nHost: ${host}`);
    expect(await reading('evil.example:7')).toMatch(/^HTTP\/1.1 403/);
    for (const host of ['localhost:7', '127.0.0.1:7', '[::1]:7', '192.0.2.1:7'])
      expect(await reading(host)).toMatch(/^HTTP\/1.1 200/);
    const page = greeted(server.url, { origin: 'https://evil.example' });
    await expect(page).rejects.toThrow('closed');
  });
});

import { describe, expect, it, onTestFinished } from 'vitest';
import { memoryEngine } from '../../src/engines/memory/index.ts';
import { hashToken } from '../../src/server/index.ts';
import { PREVIOUS } from '../releases/release.ts';
import { ask, client, greeted, running, until } from './setup.ts';

const authEntry = (name: string, rights: string[], token = name) => ({
  name,
  sha256: hashToken(token),
  permissions: [{ prefix: '', rights }],
});
const auth = [
  authEntry('a', ['acquire', 'read']),
  authEntry('a', ['acquire', 'read'], 'a-next'),
  authEntry('b', ['admin']),
  authEntry('reader', ['read']),
  authEntry('none', []),
];
const as = (token: string) => ({ authorization: `Bearer ${token}` });

/** Two servers on one store. */
async function servers(limits = {}) {
  const engine = memoryEngine();
  onTestFinished(() => engine.close());
  const start = async () => (await running({ engine, auth, limits })).server.url;
  return { engine, one: await start(), two: await start() };
}

async function hold(url: string, token: string) {
  const { session } = (await ask(url, 'POST', '/v1/sessions', { ttlMs: 60_000 }, as(token))).body;
  return (await ask(url, 'POST', '/v1/locks/x/acquire', { session, request: 'r' }, as(token))).body;
}

describe('session ownership', () => {
  it("S4: even an admin who knows the IDs can't use another client's session through another server", async () => {
    const { one, two } = await servers();
    const lease = await hold(one, 'a');
    const { session, request, token } = lease;
    const raw = await greeted(two, as('b'));
    const own = await raw.session();
    const grants = [{ name: 'x', token }];
    const calls = [
      ['keepAlive', { session }],
      ['closeSession', { session }],
      ['listen', { session }],
      ['cancel', { session, request, names: ['y'] }],
      ['release', { session, request, grants }],
      ['position', { session, request, name: 'x' }],
      ['acquire', { session, request, locks: [{ name: 'x' }] }],
      ['transfer', { session: own, request, grants, to: { session, request } }],
    ];
    raw.send(...calls.map(([method, params], id) => ({ id, method, params })));
    for (const [id, [method]] of calls.entries())
      expect(await raw.answer(id), method).toMatchObject({ error: { code: 'PAWL_FORBIDDEN' } });
    raw.send({
      id: 20,
      method: 'transfer',
      params: { session, request, grants, to: { session: own, request } },
    });
    expect((await raw.answer(20)).result).toEqual({ kind: 'notHeld' });
    for (const [method, path, body] of [
      ['POST', `/v1/sessions/${session}/keepalive`, {}],
      ['DELETE', `/v1/sessions/${session}`],
      ['POST', '/v1/locks/x/acquire', { session, request }],
      ['POST', '/v1/locks/x/release', lease],
    ])
      expect((await ask(two, method, path, body, as('b'))).status, path).toBe(403);
    // The owner has changed its access token meanwhile.
    expect((await ask(two, 'POST', '/v1/locks/x/release', lease, as('a-next'))).status).toBe(200);
  });

  it.each([
    ['this release', client],
    ['the previous release', async (url, options) => (await PREVIOUS.load('pawl')).connect(url, options)],
  ])('another client resumes a lease that a client of %s has exported, once', async (_, connect) => {
    const { engine, one, two } = await servers();
    const [a, b] = [await connect(one, { token: 'a' }), await connect(two, { token: 'b' })];
    onTestFinished(() => Promise.all([a.close(), b.close()]));
    const exported = await (await a.acquire('x', { ttlMs: 60_000 })).export();
    const { session } = JSON.parse(Buffer.from(exported.slice('pawl1.'.length), 'base64url').toString());
    expect((await ask(two, 'DELETE', `/v1/sessions/${session}`, undefined, as('b'))).status).toBe(403);
    const lease = await b.resume(exported);
    await until(async () => (await engine.timesLeft([session])).size === 0);
    await expect(a.resume(exported)).rejects.toMatchObject({ code: 'PAWL_NOT_HELD' });
    await (await a.resume(await lease.export())).release();
  });
});

describe("a client's share of the server's limits", () => {
  const acquire = (url: string, token: string, name: string, waitMs = 1000) =>
    ask(url, 'POST', `/v1/locks/${name}/acquire`, { ttlMs: 60_000, waitMs }, as(token));
  const overShare = {
    status: 429,
    body: { detail: expect.stringContaining('"a" is using, because it has used its share') },
  };

  it('caps its sessions across all its access tokens, including invented IDs, until it closes one', async () => {
    const { one } = await servers({ sessions: 10 });
    const open = (token: string) => ask(one, 'POST', '/v1/sessions', { ttlMs: 60_000 }, as(token));
    const opened = [];
    for (let i = 0; i < 5; i += 1) opened.push((await open('a')).body.session);
    expect(await open('a-next')).toMatchObject(overShare);
    const raw = await greeted(one, as('a'));
    raw.send({ id: 1, method: 'listen', params: { session: 'invented' } });
    expect(await raw.answer(1)).toMatchObject({ error: { code: 'PAWL_LIMIT' } });
    await ask(one, 'DELETE', `/v1/sessions/${opened[0]}`, undefined, as('a'));
    expect((await open('a')).status).toBe(200);
    expect((await acquire(one, 'b', 'x')).status).toBe(200);
    expect((await (await client(one, { token: 'b' })).acquire('y')).held).toBe(true);
  });

  it('caps its HTTP long polls', async () => {
    const { one } = await servers({ longPolls: 4 });
    const b = await client(one, { token: 'b' });
    const held = await b.acquire('x');
    const waits = [1, 2].map(() => acquire(one, 'a', 'x', 60_000));
    await until(async () => (await b.inspect('x')).waiting === 2);
    expect(await acquire(one, 'a', 'x')).toMatchObject(overShare);
    expect((await acquire(one, 'b', 'y')).status).toBe(200);
    await held.release();
    await Promise.race(waits);
    expect((await acquire(one, 'a', 'z')).status).toBe(200);
    for (const wait of waits) wait.catch(() => {});
  });

  it('caps its watches', async () => {
    const { one } = await servers({ watches: 4 });
    const watch = (token: string) => fetch(`${one}/v1/locks/x/watch`, { headers: as(token) });
    const open = [await watch('a'), await watch('a'), await watch('a'), await watch('b')];
    expect(open.map(({ status }) => status)).toEqual([200, 200, 429, 200]);
    for (const each of open) await each.body.cancel();
    await until(async () => (await watch('a')).status === 200);
  });

  it('includes no session without acquire permission, and no connection without any permission', async () => {
    const { one } = await servers();
    for (const token of ['reader', 'none'])
      expect((await ask(one, 'POST', '/v1/sessions', {}, as(token))).status).toBe(403);
    const raw = await greeted(one, as('reader'));
    raw.send({ id: 1, method: 'listen', params: { session: 'invented' } });
    expect(await raw.answer(1)).toMatchObject({ error: { code: 'PAWL_FORBIDDEN' } });
    await expect(client(one, { token: 'none' })).rejects.toMatchObject({ code: 'PAWL_FORBIDDEN' });
    for (const path of ['/v1/overview', '/v1/activity', '/v1/locks/x/watch'])
      expect((await ask(one, 'GET', path, undefined, as('none'))).status).toBe(403);
    expect((await ask(one, 'GET', '/metrics', undefined, as('none'))).body.text).toMatch(
      /^pawl_sessions 0$/m,
    );
  });
});

import { gzipSync } from 'node:zlib';
import { expect, it } from 'vitest';
import { ask, plain, running } from './setup.ts';

const ACQUIRE = '/v1/locks/x/acquire';

async function post(url: string, path: string, body: string | Buffer, headers = {}) {
  const all = { 'content-type': 'application/json', ...headers };
  const response = await fetch(url + path, { method: 'POST', headers: all, body });
  return { status: response.status, ...(await response.json()) };
}

it.each([
  [ACQUIRE, '{"ttlMs":60000,"tick":{"atMs":1,"takeover":true}}', /In tick: .*did you mean takeOver/],
  [ACQUIRE, '{"ttlMs":60000,"tick":{"atMs":"1"}}', /^tick\.atMs must be/],
  [ACQUIRE, '{"ttlMs":60000,"ttlMs":1000}', /ttlMs.*twice|twice.*ttlMs/],
  [ACQUIRE, '{"ttlMs":60000,"owner":{"host":"a","host":"b"}}', /owner\.host/],
  [ACQUIRE, '{"ttlMs":60000,"name":"/x"}', /^name must be the same in the JSON body as in the path/],
  [ACQUIRE, '{"ttlMs":60000,"__proto__":{}}', /no option "__proto__"/],
  [ACQUIRE, '{"ttlMs":60000,}', /line 1, column 1[56]/],
  [ACQUIRE, Buffer.from('{"ttlMs":60000,"owner":{"host":"Müller"}}', 'latin1'), /not UTF-8 at line 1/],
  [`${ACQUIRE}?mode=shared`, '{"ttlMs":60000}', /^mode must be in the JSON body of a POST/],
  ['/v1/sessions?ttlMs=60000', '', /^ttlMs must be in the JSON body/],
])('rejects POST %s %s, says where the error is, and acquires nothing', async (path, body, detail) => {
  const { url } = (await running()).server;
  expect(await post(url, path, body)).toMatchObject({ status: 400, detail: expect.stringMatching(detail) });
  expect((await ask(url, 'GET', '/v1/locks')).body.locks).toEqual([]);
});

it.each([
  ['/v1/locks?prefix=M%FCller', '', 'query must be percent-encoded UTF-8'],
  ['/v1/locks?limit=', '', 'limit must be a whole number'],
  ['/v1/locks?limit=ten', '', 'ten'],
  ['/v1/locks/x?name=y', '', 'name must be the same in the query as in the path'],
  ['/v1/locks', '{"prefix":"a"}', 'prefix must be in the query of a GET'],
])('rejects GET %s %s', async (path, body, detail) => {
  const answer = await plain((await running()).server.port, 'GET', path, body);
  expect(answer).toMatch(/^HTTP\/1.1 400/);
  expect(answer).toContain(detail);
});

it('reads a body with a BOM', async () => {
  const { url } = (await running()).server;
  const body = Buffer.from('\ufeff{"ttlMs":60000,"owner":{"host":"Müller"}}\r\n');
  expect((await post(url, ACQUIRE, body)).status).toBe(200);
  expect((await ask(url, 'GET', '/v1/locks/x')).body.holders).toMatchObject([{ owner: { host: 'Müller' } }]);
});

it('rejects a body in UTF-16, and asks for UTF-8', async () => {
  const { url } = (await running()).server;
  const answer = await post(url, ACQUIRE, Buffer.from('\ufeff{"ttlMs":60000}', 'utf16le'));
  expect(answer).toMatchObject({ status: 400, detail: expect.stringContaining('as UTF-8') });
});

it('rejects a compressed body with 415', async () => {
  const { url } = (await running()).server;
  const answer = await post(url, ACQUIRE, gzipSync('{"ttlMs":60000}'), { 'content-encoding': 'gzip' });
  expect(answer).toMatchObject({ status: 415, parameter: 'Content-Encoding' });
});

it.each(['.', '..', '/a', 'a//b/', '%2F', 'a b+c?#'])(
  'addresses the lock %j by a name in the body or query instead of the path (docs/reference/http.md)',
  async (name) => {
    const { url } = (await running()).server;
    const holders = async () =>
      (await ask(url, 'GET', `/v1/lock?${new URLSearchParams({ name })}`)).body.holders;
    const acquire = async () => (await ask(url, 'POST', '/v1/lock/acquire', { name, ttlMs: 60_000 })).body;
    const lease = await acquire();
    expect(lease.name).toBe(name);
    expect(await holders()).toMatchObject([{ token: lease.token }]);
    expect((await ask(url, 'POST', '/v1/lock/release', lease)).status).toBe(200);
    const { token } = await acquire();
    expect((await ask(url, 'POST', '/v1/lock/break', { name, token, reason: 'test' })).status).toBe(200);
    expect(await holders()).toEqual([]);
  },
);

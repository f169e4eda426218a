import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished } from 'vitest';
import { httpResource, updateIfUnchanged } from '../../../src/fences/conditional/index.ts';

const UNKNOWN = { code: 'PAWL_WRITE_UNKNOWN', outcome: 'indefinite' };
const plain = (save) => [save() ? 204 : 412];

/** An account with a balance of 0. `onPut` gets a function that saves if the ETag matches, and returns the status and location. */
async function account(onPut) {
  const state = { body: '{"balance":0}', version: 1, puts: 0 };
  const server = createServer(async (request, response) => {
    const body = await text(request);
    if (request.url === '/login') return response.end('Please sign in');
    if (request.method === 'GET') return response.setHeader('etag', `"${state.version}"`).end(state.body);
    state.puts += 1;
    const save = () =>
      request.headers['if-match'] === `"${state.version}"` &&
      Object.assign(state, { body, version: state.version + 1 });
    const [status, location] = onPut(save, request, state);
    response.writeHead(status, location && { location }).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const url = `http://127.0.0.1:${server.address().port}/account`;
  const deposit = (options = {}, more = () => ({})) =>
    updateIfUnchanged(
      httpResource(url, options),
      ({ body }) => ({
        body: JSON.stringify({ balance: JSON.parse(body).balance + 50, ...more() }),
        type: 'application/json',
      }),
      { attempts: 20 },
    );
  return { state, deposit, balance: () => JSON.parse(state.body).balance };
}

describe("C5: httpResource doesn't misreport a write", () => {
  const movesTo =
    (then) =>
    (save, { url }) =>
      url === '/account' ? [307, '/account/'] : then(save);
  it.each([
    ['a proxy repeats the PUT', (save) => save() && plain(save), 50],
    ['the server saves and then sends a 302', (save) => (save() ? [302, '/account'] : [412]), 50],
    ['the server saves and then sends a 307', (save) => (save() ? [307, '/account'] : [412]), 50],
    ['a 302 leads to a login page', () => [302, '/login'], 0],
    ['a 307 leads to a login page', () => [307, '/login'], 0],
    ['a 307 and then a 303 lead to a login page', movesTo(() => [303, '/login']), 0],
  ])('throws PAWL_WRITE_UNKNOWN if %s', async (_, onPut, expected) => {
    const { deposit, balance } = await account(onPut);
    await expect(deposit()).rejects.toMatchObject(UNKNOWN);
    expect(balance()).toBe(expected);
  });

  it.each([
    ['a 307 to its real address', movesTo(plain)],
    ['one 409, as from S3', (save, _, { puts }) => (puts === 1 ? [409] : plain(save))],
    ['one 404, as from S3', (save, _, { puts }) => (puts === 1 ? [404] : plain(save))],
  ])('succeeds after %s', async (_, onPut) => {
    const { deposit, balance } = await account(onPut);
    await deposit();
    expect(balance()).toBe(50);
  });

  it("doesn't blame another writer for a lasting 409", async () => {
    const { deposit } = await account(() => [409]);
    await expect(deposit()).rejects.toMatchObject({ code: 'PAWL_UNEXPECTED_RESPONSE', status: 409 });
  });

  it.each([
    ['a unique field', {}, () => ({ writeId: crypto.randomUUID() })],
    ['noProxyRetries', { noProxyRetries: true }, undefined],
  ])(
    'applies each of 10 concurrent deposits with %s (examples/conditional-writes.md)',
    async (_, options, more) => {
      const { deposit, balance } = await account(plain);
      await Promise.all(Array.from({ length: 10 }, () => deposit(options, more)));
      expect(balance()).toBe(500);
    },
  );

  it.each(['content-type', 'Content-Type'])(
    'sends one media type if the headers have %s too',
    async (name) => {
      const { deposit, balance } = await account((save, { headers }) =>
        headers['content-type'] === 'application/json' ? plain(save) : [415],
      );
      await deposit({ headers: { [name]: 'application/json' } });
      expect(balance()).toBe(50);
    },
  );
});

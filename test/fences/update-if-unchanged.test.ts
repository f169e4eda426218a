import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it, onTestFinished } from 'vitest';
import { httpResource, sqliteRunner, sqlRow, updateIfUnchanged } from '../../src/fences/conditional/index.ts';

/**
 * A row in SQLite.
 *
 * @param conflicts how many times another program changes the row between a read and the next write
 */
function row(conflicts = 0) {
  const db = new DatabaseSync(':memory:');
  onTestFinished(() => db.close());
  db.exec('CREATE TABLE stock (id INTEGER, version INTEGER, n INTEGER); INSERT INTO stock VALUES (1, 1, 10)');
  const present = () => db.prepare('SELECT version, n FROM stock').get();
  let left = conflicts;
  const take = ({ n }: { n: number }) => {
    if (left > 0) db.exec('UPDATE stock SET n = n - 1, version = version + 1');
    left -= 1;
    return { n: n - 5 };
  };
  const versioned = sqlRow<{ n: number }>(sqliteRunner(db), { table: 'stock', key: { id: 1 } });
  return { versioned, take, present };
}

describe('updateIfUnchanged', () => {
  it('recomputes the change after a conflict, and returns what it read and wrote', async () => {
    const { versioned, take, present } = row(2);
    expect(await updateIfUnchanged(versioned, take)).toEqual({
      value: { id: 1, version: 3, n: 8 },
      change: { n: 3 },
      attempts: 3,
    });
    expect(present()).toEqual({ version: 4, n: 3 });
  });

  it('writes nothing if the callback returns undefined', async () => {
    const { versioned, present } = row();
    const decided = await updateIfUnchanged(versioned, () => undefined);
    expect(decided).toMatchObject({ change: undefined, attempts: 1, value: { n: 10 } });
    expect(present()).toEqual({ version: 1, n: 10 });
  });

  it('throws PAWL_CONTENTION after the last attempt, having written nothing', async () => {
    const { versioned, take, present } = row(99);
    await expect(updateIfUnchanged(versioned, take, { attempts: 3 })).rejects.toMatchObject({
      code: 'PAWL_CONTENTION',
      resource: 'stock(1)',
      attempts: 3,
    });
    expect(present()).toEqual({ version: 4, n: 7 });
    const always = { read: async () => ({ value: 1, version: 1 }), writeIf: async () => false };
    await expect(updateIfUnchanged(always, () => 2)).rejects.toMatchObject({
      resource: 'the resource',
      attempts: 10,
    });
  });

  it('backs off exponentially with jitter, up to 5 seconds', async () => {
    const always = { read: async () => ({ value: 1, version: 1 }), writeIf: async () => false };
    const waits = async (options: { backoffMs?: number; random?: () => number }) => {
      const waited: number[] = [];
      const wait = async (ms: number) => void waited.push(ms);
      await updateIfUnchanged(always, () => 2, { attempts: 5, wait, ...options }).catch(() => {});
      return waited;
    };
    expect(await waits({ random: () => 0.5 })).toEqual([5, 10, 20, 40]);
    expect(await waits({ random: () => 1, backoffMs: 1500 })).toEqual([1500, 3000, 5000, 5000]);
    expect(await waits({ backoffMs: 0 })).toEqual([0, 0, 0, 0]);
  });

  it('stops between attempts when its signal aborts', async () => {
    const { versioned, take } = row(99);
    const abort = new AbortController();
    const wait = async () => abort.abort(new Error('enough'));
    await expect(updateIfUnchanged(versioned, take, { signal: abort.signal, wait })).rejects.toThrow(
      'enough',
    );
  });

  it.each([{ attempts: 0 }, { attempts: 1.5 }, { backoffMs: -1 }, { backoffMs: Number.NaN }])(
    'rejects the option %j before reading',
    async (options) => {
      const versioned = { read: () => Promise.reject(new Error('was read')), writeIf: async () => true };
      await expect(updateIfUnchanged(versioned, () => 1, options)).rejects.toMatchObject({
        code: 'PAWL_FENCE_USAGE',
        message: expect.stringContaining('attempts'),
      });
    },
  );
});

describe('httpResource', () => {
  /** A server with one resource. The test can also choose the answers of the server. */
  async function server() {
    const state = {
      body: undefined as string | undefined,
      etag: 0,
      answer: undefined as number | undefined,
      weak: '',
    };
    const asked: (string | undefined)[] = [];
    const types: (string | undefined)[] = [];
    const listening = createServer(async (request, response) => {
      let body = '';
      for await (const piece of request) body += piece;
      const { 'if-match': match, 'if-none-match': none, 'x-own': own } = request.headers;
      types.push(request.headers['content-type']);
      asked.push(`${request.method} ${match ?? none ?? ''} ${own ?? ''}`.trim());
      const status =
        state.answer ??
        (request.method === 'GET'
          ? state.body === undefined
            ? 404
            : 200
          : (none === '*' ? state.body === undefined : match === `"${state.etag}"`)
            ? 204
            : 412);
      if (status === 204) Object.assign(state, { body, etag: state.etag + 1 });
      if (state.weak !== 'none') response.setHeader('ETag', `${state.weak}"${state.etag}"`);
      response
        .writeHead(status, { 'Content-Type': 'text/x-own' })
        .end(status === 200 ? state.body : undefined);
    });
    await new Promise<void>((resolve) => listening.listen(0, '127.0.0.1', resolve));
    onTestFinished(() => {
      listening.closeAllConnections();
      listening.close();
    });
    const url = `http://127.0.0.1:${(listening.address() as AddressInfo).port}/it`;
    return { state, asked, types, url, resource: httpResource(url, { headers: { 'X-Own': 'me' } }) };
  }

  it('reads a 404 as undefined, sends the given Content-Type, and names the method in errors', async () => {
    const { resource, state, types } = await server();
    expect(await resource.read()).toEqual({ value: undefined, version: undefined });
    await resource.writeIf({ body: 'x' }, undefined);
    await resource.writeIf({ body: 'y', type: 'text/x-new' }, '"1"');
    expect(types).toEqual([undefined, 'text/plain;charset=UTF-8', 'text/x-new']);
    state.answer = 500;
    await expect(resource.writeIf({ body: 'z' }, '"2"')).rejects.toThrow('PUT of');
    await expect(resource.read()).rejects.toThrow('GET of');
  });

  it('creates a missing resource with If-None-Match, and updates it with If-Match', async () => {
    const { resource, asked, state, url } = await server();
    expect(resource.name).toBe(url);
    const append = (present: { body: string } | undefined) => ({ body: `${present?.body ?? ''}+` });
    for (const attempts of [1, 1])
      expect(await updateIfUnchanged(resource, append, { attempts })).toMatchObject({ attempts });
    expect(state.body).toBe('++');
    expect(asked).toEqual(['GET  me', 'PUT * me', 'GET  me', 'PUT "1" me']);
    expect(await resource.read()).toEqual({ value: { body: '++', type: 'text/x-own' }, version: '"2"' });
    expect(await httpResource(`${url}/`).read()).toMatchObject({ version: '"2"' });
    expect(await resource.writeIf({ body: 'late' }, '"1"')).toBe(false);
    expect(await resource.writeIf({ body: 'late' }, undefined)).toBe(false);
    expect(state.body).toBe('++');
  });

  it('throws on a weak or missing ETag, and on an unexpected status', async () => {
    const { resource, state, url } = await server();
    Object.assign(state, { body: 'x', weak: 'W/' });
    await expect(resource.read()).rejects.toMatchObject({
      code: 'PAWL_FENCE_USAGE',
      message: expect.stringContaining('only the weak ETag W/"0"'),
    });
    state.weak = 'none';
    await expect(resource.read()).rejects.toThrow('no ETag');
    for (const [answer, reading, writing] of [
      [403, 'definite', 'definite'],
      [503, 'definite', 'indefinite'],
    ] as const) {
      state.answer = answer;
      const expected = { code: 'PAWL_UNEXPECTED_RESPONSE', status: answer, resource: url };
      await expect(resource.read()).rejects.toMatchObject({ ...expected, outcome: reading });
      await expect(resource.writeIf({ body: '' }, '"0"')).rejects.toMatchObject({
        ...expected,
        outcome: writing,
      });
    }
  });
});

describe('a value of the wrong shape', () => {
  const USAGE = { code: 'PAWL_FENCE_USAGE' };

  it.each([[undefined], [{ changes: 0 }]])('fails the call if writeIf returns %j', async (result) => {
    const versioned = { read: async () => ({ value: 1, version: 1 }), writeIf: async () => result };
    await expect(updateIfUnchanged(versioned, () => 2)).rejects.toMatchObject({
      ...USAGE,
      outcome: 'indefinite',
    });
  });

  it.each([
    { n: undefined },
    { n: Number.NaN },
    { n: Promise.resolve(1) },
    { n: new Date('x') },
    new Map([['n', 1]]),
  ])("isn't written by sqlRow: %o", async (change) => {
    const { versioned, present } = row();
    await expect(updateIfUnchanged(versioned, () => change)).rejects.toMatchObject(USAGE);
    expect(present()).toEqual({ version: 1, n: 10 });
  });

  it.each([
    { body: { n: 1 } },
    { body: [1] },
    { body: undefined },
    { body: Promise.resolve('') },
    { n: 1 },
    new Map(),
  ])("isn't sent by httpResource: %o", async (change) => {
    const resource = httpResource('http://127.0.0.1/a', { fetch: () => expect.unreachable() });
    await expect(resource.writeIf(change, undefined)).rejects.toMatchObject(USAGE);
  });
});
